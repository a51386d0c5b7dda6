// Draws the blocks of Mermaid, as a code host does.

const { mermaid } = /** @type {any} */ (globalThis);
for (const code of document.querySelectorAll("code.language-mermaid")) {
  const diagram = Object.assign(document.createElement("div"), { className: "diagram", textContent: code.textContent });
  code.parentElement?.replaceWith(diagram);
}
mermaid.initialize({ startOnLoad: false, theme: "neutral", sequence: { mirrorActors: false } });
mermaid.run({ querySelector: ".diagram" });
