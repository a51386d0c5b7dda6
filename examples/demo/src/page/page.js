// Draws the recorded runs. The types are those of mod.rs, script.rs and event.rs.

/**
 * @typedef {"check" | "name" | "charge" | "keep" | "mark" | "release" | "both"} Role
 * @typedef {{ kind: "request", who: number, role: Role, accepted: boolean, answered: boolean,
 *   balance: number, result: string }} Sent
 * @typedef {Sent | { kind: "deliver", who: number, minutes: number } | { kind: "respond", who: number, done: boolean }
 *   | { kind: "crash" | "stall" | "resume" | "ack-lost" }} Fact
 * @typedef {{ why: string, verdict: string, balance: number, calls: number, events: Fact[] }} Run
 * @typedef {{ title: string, library: boolean, keyed: boolean, plan: { role: Role | null, places: string[] }[],
 *   runs: Run[] }} Column
 * @typedef {{ place: string, kind: keyof typeof KINDS, question: string }} Fault
 * @typedef {{ id: string, name: string, lane: string, opening: string[], note: string, faults: Fault[],
 *   lessons: string[], columns: Column[] }} Scene
 */

const AMOUNT = 40;
const KINDS = {
  twice: "Delivered twice",
  "crash-before": "Crash before",
  "crash-after": "Crash after",
  "reply-lost": "Reply lost",
  overtaken: "Overtaken",
  "ack-lost": "Ack lost",
};
/** The label of each arrow, and the lanes at its ends. */
const ARROWS = {
  message: ["message", "queue", "function"],
  check: ["done already?", "function", "record"],
  name: ["name the call", "function", "record"],
  charge: ["charge", "function", "money"],
  keep: ["keep result", "function", "record"],
  mark: ["mark done", "function", "record"],
  release: ["release claim", "function", "record"],
  both: ["write both", "function", "transaction"],
  ack: ["ack", "function", "queue"],
  nack: ["not done", "function", "queue"],
};
const ALIVE = '<i class="alive"></i>';

/** @type {Scene[]} */
const scenes = JSON.parse(element("runs").textContent);
const narrow = matchMedia("(width < 1100px)");
let { scene, fault, tab } = linked(location.hash);

/** @param {string} id */
function element(id) {
  return /** @type {HTMLElement} */ (document.getElementById(id));
}

/** Returns the text if the condition holds. @param {unknown} condition @param {string} text */
function when(condition, text) {
  return condition ? text : "";
}

/** Returns words for a screen reader alone. @param {string} text */
function spoken(text) {
  return `<span class="spoken">${text}</span>`;
}

/**
 * Returns the state that a link names. Unknown parts get their defaults.
 * @param {string} hash @returns {{ scene: Scene, fault: Fault, tab: number }}
 */
function linked(hash) {
  const [id, place, kind, column] = hash.slice(1).split("/");
  const scene = scenes.find((one) => one.id === id) ?? scenes[0];
  const here = scene.faults.filter((one) => one.place === place);
  if (here.length === 0) return linked(`#${scene.id}/${scene.opening.join("/")}/${column}`);
  const fault = here.find((one) => one.kind === kind) ?? here.find((one) => one.kind === "crash-after") ?? here[0];
  return { scene, fault, tab: /^[123]$/.test(column) ? Number(column) - 1 : 1 };
}

/** Returns the link to this state with some parts changed. */
function link({ id = scene.id, place = fault.place, kind = fault.kind, column = tab } = {}) {
  return `#${id}/${place}/${kind}${when(column !== 1, `/${column + 1}`)}`;
}

/** @param {Column} column */
function runOf(column) {
  return column.runs[scene.faults.indexOf(fault)];
}

/** @param {string} lane @returns {string} */
function laneName(lane) {
  if (lane === "transaction") return `Record and ${scene.lane}`;
  return lane === "money" ? scene.lane : lane[0].toUpperCase() + lane.slice(1);
}

/** Returns the rows of a delivery. @param {Column} column @returns {{ role: keyof typeof ARROWS | null, places: string[] }[]} */
function planOf(column) {
  return [{ role: "message", places: ["message"] }, ...column.plan, { role: "ack", places: ["ack"] }];
}

/** Returns the label of the arrow that moves the money. Only a card is charged. @param {Column} column */
function paymentLabel(column) {
  if (scene.id === "table") return `pay $${AMOUNT}`;
  return column.keyed ? "charge + key" : `charge $${AMOUNT}`;
}

/**
 * Returns the style, the content and the link of an arrow's row.
 * @param {Column} column @param {keyof typeof ARROWS} role @param {Fact} [fact]
 */
function arrow(column, role, fact) {
  const [name, from, to] = ARROWS[role];
  const label = role === "charge" ? paymentLabel(column) : name;
  // These two have the place of the arrow that they replace.
  const planned = role.replace("nack", "ack").replace("release", "mark");
  const places = planOf(column).flatMap((row) => (row.role === planned ? row.places : []));
  const target = link(places.includes(fault.place) ? {} : { place: places[0] });
  const [left, right] = to === "queue" ? [to, from] : [from, to];
  let html = `${spoken(`${laneName(from)} to ${laneName(to)}:`)} <span class="label">${label}</span>
    <i class="arrow"></i>${fact ? ALIVE : spoken("not sent")}
    ${when(role === "both", '<span class="box">one transaction</span>')}`;
  if (fact?.kind === "request") {
    html += when(fact.result, ` <span class="pill">${fact.result}</span>`);
    if (fact.accepted && (role === "charge" || (role === "both" && fact.result === "done"))) {
      html += ` <span class="pill money ${when(fact.balance !== AMOUNT, "wrong")}">$${fact.balance}</span>`;
    }
  }
  return { style: `--left: var(--${left}); --right: var(--${right})`, html, target };
}

/** Draws the first delivery, whose arrows are buttons. @param {Column} column @param {number} at @param {Fact[]} facts */
function firstDelivery(column, at, facts) {
  const sent = facts.filter((fact) => fact.kind !== "crash" && fact.kind !== "stall");
  const plan = planOf(column);
  const broken = plan.findIndex(({ places }) => places.includes(fault.place));
  const stop = facts.find((fact) => !sent.includes(fact))?.kind;
  const sign = `<i class="fault ${fault.kind}"></i>${when(stop, `<b class="stop" aria-hidden="true">${stop}</b>`)}`;
  const rows = plan.map(({ role }, row) => {
    const isChosen = row === broken;
    const isReplyLost = isChosen && fault.kind === "reply-lost";
    // The second of two deliveries comes after the check.
    const mark = when(fault.kind === "twice" ? row === 2 : isChosen, sign);
    if (!role) {
      const isAlive = sent.length > 0 || row < broken || (isChosen && fault.kind === "crash-after");
      return `<div class="row ${when(isChosen, "chosen")}">${when(isAlive, ALIVE)}${when(!isReplyLost, mark)}
        <span class="label" style="--left: var(--function); color: var(--muted)">(keeps nothing)</span></div>`;
    }
    const fact = sent.shift();
    const { style, html, target } = arrow(column, role, fact);
    return `<button id="arrow-${at}-${row}" class="row ${role} ${when(!fact, "unsent")} ${when(isChosen, "chosen")}"
      style="${style}" data-link="${target}">${html}
      ${when(isReplyLost, '<i class="reply"></i>')}${mark}${when(isChosen, spoken(`Fault: ${KINDS[fault.kind]}`))}</button>`;
  });
  return rows.join("");
}

/** Draws what follows the fault. @param {Column} column @param {Fact[]} facts */
function aftermath(column, facts) {
  const rows = facts.map((fact, turn) => {
    const pause = (/** @type {string} */ text) => `<li class="pause" style="--turn: ${turn}">${text}</li>`;
    const row = (/** @type {keyof typeof ARROWS} */ role, /** @type {number} */ who) => {
      const { style, html, target } = arrow(column, role, fact);
      return `<li class="row ${role} ${when(who > 1, "later")}" style="--turn: ${turn}; ${style}"
        data-link="${target}">${html}</li>`;
    };
    const noReply = when(turn === 0, pause("No reply comes"));
    switch (fact.kind) {
      case "deliver": {
        const time = fact.minutes ? `${fact.minutes} minutes later` : "at the same time";
        const start = fact.who === 2 && fact.minutes ? "No ack, so it" : "It";
        return pause(`${start} is redelivered ${time}`) + row("message", fact.who);
      }
      case "request":
        return noReply + row(fact.role, fact.who);
      case "respond":
        return noReply + row(fact.done ? "ack" : "nack", fact.who);
      default:
        return pause("The first delivery continues");
    }
  });
  return `<ol aria-label="After the fault">${rows.join("")}</ol>`;
}

/** @param {Column} column @param {number} at */
function diagram(column, at) {
  const { events, balance } = runOf(column);
  const split =
    events.findIndex(({ kind }) => ["crash", "stall", "ack-lost"].includes(kind)) + 1 ||
    events.findIndex((fact) => fact.kind === "request" && !fact.answered) + 1 ||
    events.length;
  const lanes = ["queue", "function", "record", "money"].map(
    (lane) => `<div class="lane" style="--at: var(--${lane})" aria-hidden="true"><b>${laneName(lane)}</b></div>`,
  );
  return `<section id="diagram-${at}" class="${when(balance === 0, "unpaid")}" aria-label="${column.title}">
    ${lanes.join("")}${firstDelivery(column, at, events.slice(0, split))}${aftermath(column, events.slice(split))}</section>`;
}

/** @param {Column} column @param {number} at */
function card(column, at) {
  const run = runOf(column);
  const strip = scene.faults.map((one, number) => {
    const { balance } = column.runs[number];
    return `<i class="${when(balance !== AMOUNT, "wrong")} ${when(one === fault, "chosen")}" data-link="${link(one)}"
      title="${one.question.replaceAll("*", "")} $${balance}"></i>`;
  });
  const wrong = column.runs.filter(({ balance }) => balance !== AMOUNT).length;
  return `<div id="card-${at}" class="card">
    ${column.library ? '<p class="maker library">This library<span>: lambda-idempotency</span></p>' : '<p class="maker">By hand</p>'}
    <h2>${column.title}</h2>
    <p class="sum ${when(run.balance !== AMOUNT, "wrong")}"><b>$${run.balance}</b> <span>${run.verdict}</span>
      ${when(run.calls, `<small>in ${run.calls} call${when(run.calls > 1, "s")}</small>`)}</p>
    <p class="why">${run.why}</p>
    <div class="strip" aria-hidden="true">${strip.join("")}</div>
    <p class="tally">${wrong} of ${strip.length} <span>faults end </span>wrong</p></div>`;
}

/** @param {string} id @param {string} name @param {string} target @param {boolean} isPressed */
function choice(id, name, target, isPressed) {
  return `<button id="choice-${id}" data-link="${target}" aria-pressed="${isPressed}">${name}</button>`;
}

/** Makes the cards tabs on a narrow screen. It replaces no element, because that would lose a tap in progress. */
function adapt() {
  const set = (/** @type {string} */ id, /** @type {object} */ attributes) => {
    for (const [name, value] of Object.entries(attributes)) {
      if (narrow.matches) element(id).setAttribute(name, value);
      else element(id).removeAttribute(name);
    }
  };
  set("cards", { role: "tablist" });
  for (const at of scene.columns.keys()) {
    set(`card-${at}`, { role: "tab", "aria-controls": `diagram-${at}`, "data-link": link({ column: at }) });
    set(`card-${at}`, { tabindex: at === tab ? 0 : -1, "aria-selected": at === tab });
    set(`diagram-${at}`, at === tab ? { role: "tabpanel" } : { hidden: "" });
  }
}

function draw() {
  const focused = document.activeElement?.id;
  // The message and the ack have one fault each. From there, the four choices lead back to the opening's place.
  const place = ["message", "ack"].includes(fault.place) ? scene.opening[0] : fault.place;
  const kinds = scene.faults.filter((one) => one.place === place);
  const parts = {
    question: [fault.question.replace(/\*(.*?)\*/g, "<em>$1</em>")],
    kinds: kinds.map((one) => choice(one.kind, KINDS[one.kind], link(one), one === fault)),
    scenes: scenes.map((one) => choice(one.id, one.name, link({ id: one.id, place: "" }), one === scene)),
    cards: scene.columns.map(card),
    reason: [runOf(scene.columns[tab]).why],
    diagrams: scene.columns.map(diagram),
    lesson: [scene.lessons[scene.faults.indexOf(fault)]],
    note: [scene.note],
  };
  for (const [id, html] of Object.entries(parts)) element(id).innerHTML = html.join("");
  adapt();
  const results = scene.columns.map((one) => `${one.title}: $${runOf(one).balance}, ${runOf(one).verdict}.`);
  element("status").textContent = [element("question").textContent, ...results].join(" ");
  if (focused) document.getElementById(focused)?.focus({ preventScroll: true });
}

/** @param {string} hash */
function go(hash) {
  ({ scene, fault, tab } = linked(hash));
  draw();
  if (location.hash !== link()) history.replaceState(null, "", link());
}

document.addEventListener("click", ({ target }) => {
  const hash = target instanceof Element && target.closest("[data-link]")?.getAttribute("data-link");
  if (hash) go(hash);
});
document.addEventListener("keydown", (event) => {
  const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
  if (!step || event.altKey || event.ctrlKey || event.metaKey || event.shiftKey) return;
  event.preventDefault();
  const { columns, faults } = scene;
  if (document.activeElement?.role === "tab") {
    go(link({ column: (tab + step + columns.length) % columns.length }));
    element(`card-${tab}`).focus();
  } else {
    go(link(faults.at((faults.indexOf(fault) + step) % faults.length)));
  }
});
addEventListener("hashchange", () => go(location.hash));
narrow.addEventListener("change", () => {
  adapt();
  // A diagram that was hidden would play again.
  for (const animation of document.getAnimations()) animation.finish();
});
draw();
