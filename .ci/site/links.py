#!/usr/bin/env python3
"""Checks that each link within a built site leads to a file, and to an id in that file.

.ci/site/links.py FOLDER
"""

import sys
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    """The ids and the links of one HTML file."""

    def __init__(self, file: Path) -> None:
        super().__init__()
        self.ids: set[str] = set()
        self.links: list[str] = []
        self.feed(file.read_text())

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if value and name == "id":
                self.ids.add(value)
            elif value and name in ("href", "src") and tag != "base":
                self.links.append(value)


def main() -> int:
    site = Path(sys.argv[1]).resolve()
    pages = {file: Page(file) for file in site.rglob("*.html")}
    count, broken = 0, []
    for file, page in pages.items():
        for link in map(urlsplit, page.links):
            if link.scheme:
                continue
            count += 1
            target = (file.parent / unquote(link.path)).resolve() if link.path else file
            anchor = unquote(link.fragment)
            if not target.exists() or (anchor and target in pages and anchor not in pages[target].ids):
                broken.append(f"{file.relative_to(site)}: {link.geturl()} leads nowhere")
    print(*broken, f"{len(pages)} pages, {count} links, {len(broken)} broken", sep="\n")
    return 1 if broken or count == 0 else 0


if __name__ == "__main__":
    sys.exit(main())
