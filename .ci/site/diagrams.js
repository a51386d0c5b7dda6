// Draws the blocks of Mermaid, as a code host does.

const { mermaid } = /** @type {any} */ (globalThis);
for (const code of document.querySelectorAll("code.language-mermaid")) {
  const diagram = Object.assign(document.createElement("div"), { className: "diagram", textContent: code.textContent });
  code.parentElement?.replaceWith(diagram);
}
// Narrow lanes keep the text readable on a phone.
const sequence = { mirrorActors: false, diagramMarginX: 4, actorMargin: 16, width: 100, height: 40 };
mermaid.initialize({ startOnLoad: false, theme: "neutral", sequence });
mermaid.run({ querySelector: ".diagram" });
