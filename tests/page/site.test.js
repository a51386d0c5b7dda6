// The manual's site, as .ci/site/build has left it in target/site.

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { after, test } from "node:test";
import { pathToFileURL } from "node:url";
import { browser, root } from "./browser.js";

const site = pathToFileURL(`${root}/target/site`).href;
const pages = readdirSync(`${root}/docs`).filter((name) => name.endsWith(".md") && name !== "SUMMARY.md");

after(() => browser.close());

test("each page draws its diagrams, and fits on a phone", async () => {
  const page = await browser.newPage({ viewport: { width: 360, height: 800 }, offline: true });
  /** @type {string[]} */
  const problems = [];
  page.on("pageerror", (error) => problems.push(`${page.url()}: ${error.message}`));
  let drawn = 0;
  for (const name of pages) {
    await page.goto(`${site}/docs/${name.replace(/md$/, "html")}`);
    for (const diagram of await page.locator(".diagram").all()) {
      await diagram.locator("> svg").waitFor();
      assert.doesNotMatch(await diagram.innerText(), /Syntax error/, name);
      drawn += 1;
    }
    const excess = await page.locator("main").evaluate((main) => main.scrollWidth - main.clientWidth);
    if (excess > 0) problems.push(`${name} is ${excess} pixels too wide`);
  }
  assert.deepEqual(problems, []);
  assert.ok(drawn >= 5, `only ${drawn} diagrams were found`);
});

test("the search finds the section about a reason", async () => {
  const page = await browser.newPage({ offline: true });
  await page.goto(`${site}/index.html?search=payload_mismatch`);
  await page.locator('a[href*="outcomes.html"][href$="#payload_mismatch"]').waitFor();
});
