// The page as a visitor uses it.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { address, browser, visit } from "./browser.js";
import { flaws } from "./layout.js";

/** @typedef {import("playwright-core").Page} Page */

const OPENING = "#table/first-write/crash-after";

after(() => browser.close());

/** Asserts the link and the three balances. @param {Page} page @param {string} hash @param {string} balances */
async function shows(page, hash, balances) {
  assert.equal(await page.evaluate(() => location.hash), hash);
  assert.equal((await page.locator(".sum b").allTextContents()).join(" "), balances);
}

/** Follows a link within the page. @param {Page} page @param {string} hash */
function follow(page, hash) {
  return page.evaluate((hash) => {
    location.hash = hash;
    return new Promise((done) => addEventListener("hashchange", () => done(null), { once: true }));
  }, hash);
}

// 1100 px has the narrowest three columns.
for (const width of [360, 768, 1100, 1920]) {
  test(`every fault fits into ${width} px`, () =>
    visit(width, async (page) => {
      const found = [];
      for (const [scene, faults] of Object.entries({ table: 14, provider: 22 })) {
        await follow(page, `#${scene}`);
        const links = await page.locator("#card-0 .strip i").evaluateAll((all) => all.map((one) => one.dataset.link));
        assert.equal(new Set(links).size, faults);
        for (const link of links) {
          for (const tab of width < 1100 ? [1, 3, 2] : [2]) {
            await follow(page, `${link}/${tab}`);
            found.push(...(await page.evaluate(flaws)).map((flaw) => `${link}/${tab}: ${flaw}`));
          }
        }
      }
      assert.deepEqual(found, []);
    }));
}

test("overlap and overflow are noticed", () =>
  visit(360, async (page) => {
    await page.addStyleTag({ content: ".label { font-size: 50px }" });
    const found = (await page.evaluate(flaws)).join();
    for (const flaw of [/overlaps/, /overflows/, /sideways/]) assert.match(found, flaw);
  }));

test("it opens with the crash between the writes, and clicks choose other faults", () =>
  visit(1440, async (page) => {
    await shows(page, "", "$0 $80 $40");
    assert.match(await page.locator("h1").innerText(), /crashes between the two writes/);
    assert.match((await page.locator(".tally").allInnerTexts()).join(), /^5 of 14.*,6 of 14.*,0 of 14/);
    // The names are those that a screen reader reads.
    for (const [name, hash, balances] of [
      ["Function to Balance: pay $40", "#table/second-write/crash-after", "$40 $40 $40"],
      ["Reply lost", "#table/second-write/reply-lost", "$80 $40 $40"],
      ["Function to Record: done already?", "#table/check/reply-lost", "$40 $40 $40"],
      ["Queue to Function: message", "#table/message/twice", "$80 $80 $40"],
      ["Overtaken", "#table/first-write/overtaken", "$80 $80 $40"],
      ["Function to Queue: ack", "#table/ack/ack-lost", "$40 $40 $40"],
      ["Function to Record and Balance: write both", OPENING, "$0 $80 $40"],
      ["Card at a provider", "#provider/mark/crash-before", "$80 $40 $40"],
    ]) {
      await page.getByRole("button", { name }).first().click();
      await shows(page, hash, balances);
    }
    await page.locator(".strip i").last().click();
    await shows(page, "#provider/ack/ack-lost", "$40 $40 $40");
    assert.match(await page.getByRole("status").innerText(), /ack is lost\? Call without a key: \$40, paid once/);
  }));

test("an arrow after the fault picks its place too", () =>
  visit(1440, async (page) => {
    for (const [from, hasText, to, balances] of [
      [OPENING, "mark done", "#table/second-write/crash-after", "$40 $40 $40"],
      ["#table/message", "not done", "#table/ack/ack-lost", "$40 $40 $40"],
      ["#provider/charge/reply-lost", "release claim", "#provider/mark/reply-lost", "$40 $40 $40"],
      ["#provider", "charge + key", "#provider/charge/crash-before", "$40 $40 $40"],
    ]) {
      await follow(page, from);
      await page.locator("li", { hasText }).click();
      await shows(page, to, balances);
    }
  }));

test("a repeated transaction shows one payment, and has its own takeaway", () =>
  visit(1440, async (page) => {
    await follow(page, "#table/first-write/reply-lost");
    assert.deepEqual(await page.locator(".both .pill").allInnerTexts(), ["done", "$40", "repeat ignored"]);
    assert.match(await page.locator("#lesson").innerText(), /repeated transaction/);
  }));

test("the first tap picks a tab, and a resize replaces and replays nothing", () =>
  visit(
    360,
    async (page) => {
      await page.locator("#card-0").tap();
      await page.waitForURL(/\/1$/);
      const card = await page.locator("#card-0").elementHandle();
      await page.addStyleTag({ content: "* { animation-play-state: paused !important }" });
      await page.setViewportSize({ width: 1440, height: 900 });
      await page.locator("#diagram-2").waitFor();
      assert.deepEqual(await card?.evaluate((card) => [card.isConnected, card.role]), [true, null]);
      assert.equal(await page.evaluate(() => document.getAnimations().length), 0);
    },
    { hasTouch: true, isMobile: true, reducedMotion: "no-preference" },
  ));

test("keys reach the faults, the tabs and the arrows", () =>
  visit(360, async (page) => {
    for (const [keys, hash, balances] of [
      ["ArrowRight", "#table/first-write/reply-lost", "$40 $80 $40"],
      ["Tab Tab Tab Tab Enter Control+ArrowRight", OPENING, "$0 $80 $40"],
      ["Tab Tab Tab ArrowRight", `${OPENING}/3`, "$0 $80 $40"],
      ["ArrowRight", `${OPENING}/1`, "$0 $80 $40"],
      ["Tab Space", "#table/message/twice/1", "$80 $80 $40"],
      ["ArrowLeft", "#table/ack/ack-lost/1", "$40 $40 $40"],
      ["ArrowRight", "#table/message/twice/1", "$80 $80 $40"],
    ]) {
      for (const key of keys.split(" ")) await page.keyboard.press(key);
      await shows(page, hash, balances);
    }
  }));

test("a link restores its state, and a broken one gives the opening", () =>
  visit(360, async (page) => {
    await page.goto(`${address}#provider/mark/crash-before`);
    await page.getByRole("tab", { name: "Step" }).click();
    await page.reload();
    await shows(page, "#provider/mark/crash-before/3", "$80 $40 $40");
    assert.match(await page.getByRole("tabpanel").innerText(), /no, but paid/);
    assert.deepEqual(await page.locator(".sum small").allInnerTexts(), ["in 2 calls", "in 2 calls", "in 1 call"]);
    await follow(page, "#no/such/%/9");
    await shows(page, OPENING, "$0 $80 $40");
  }));

test("motion and colors follow the visitor's settings", () =>
  visit(1440, async (page) => {
    const look = () =>
      page.locator("li .arrow").first().evaluate((arrow) => {
        return [getComputedStyle(arrow).animationName, getComputedStyle(document.body).backgroundColor];
      });
    assert.deepEqual(await look(), ["none", "rgb(255, 255, 255)"]);
    await page.emulateMedia({ reducedMotion: "no-preference", colorScheme: "dark" });
    assert.deepEqual(await look(), ["draw", "rgb(15, 19, 24)"]);
  }));
