// Finds the messages of a queue that match a selector or have a text in their body, and offers jobs for them.

import { path, post } from "../api.js";
import { button } from "../cards.js";
import { fill, h } from "../dom.js";
import { count, counted, duration, size } from "../format.js";
import { parkedFrom } from "../settings.js";
import { mayRun, startJob, VERBS } from "./jobactions.js";
import { deathOf, showMessage } from "./messages.js";

/** Number of matches that are listed. */
const SHOWN = 20;
const FIELDS = "message_id routing_key exchange delivery_count age_seconds death_reason death_queue position";
/** The shortest time between two looks for dead letters. */
const LOOK_EVERY_MS = 30_000;
/** After a slow look, the pause is this many times its duration. */
const PAUSE_FACTOR = 200;

/** @typedef {import("./jobactions.js").Action} Action */

/**
 * What a search has found so far. It is replaced as a whole, so that late responses to an earlier one are ignored.
 *
 * @typedef {object} Search
 * @property {import("./jobactions.js").Filter} filter
 * @property {any[]} messages
 * @property {number} examined
 * @property {number} matched
 * @property {number} unacked
 * @property {number} bytes
 * @property {number} requests
 * @property {string | null} [next] where it goes on; null at the end of the queue
 * @property {boolean} isRunning
 */

/** @param {any} queue */
const pathOf = ({ vhost, name }) => `holdfast/queues/${path(vhost, name)}/find`;

export class Finder {
  /**
   * @param {() => any} queue the queue as it was shown last
   * @param {() => Promise<void>} refreshPage
   */
  constructor(queue, refreshPage) {
    this.queue = queue;
    this.refreshPage = refreshPage;
    /** @type {Search | null} */
    this.search = null;
    const input = (/** @type {string} */ placeholder) =>
      h("input", { placeholder, autocomplete: "off", spellcheck: "false" });
    const [selector, text] = [input("such as tenant = 'acme'"), input("case-sensitive")];
    const onsubmit = (/** @type {Event} */ event) => {
      event.preventDefault();
      this.begin({ selector: selector.value.trim() || undefined, body_contains: text.value || undefined });
    };
    const fields = FIELDS.split(" ").map((name) => `holdfast_${name}`);
    this.status = h("span", { role: "status" });
    this.actions = h("div", { class: "actions" });
    this.tools = h("div", { class: "chosen", hidden: true }, this.status, this.actions);
    this.failure = h("p", { class: "failure", "aria-live": "polite" });
    this.list = h("ul", { class: "messages" });
    this.element = h(
      "section",
      { class: "card wide records", "aria-label": "Find messages", hidden: true },
      h("h2", {}, "Find messages"),
      h(
        "form",
        { class: "filters find", onsubmit },
        h("label", {}, "Selector", selector),
        h("label", {}, "Body contains", text),
        h("button", { class: "main" }, "Find"),
      ),
      h("p", { class: "hint" }, `Finding consumes nothing. A selector sees headers, and ${fields.join(", ")}.`),
      this.failure,
      this.tools,
      this.list,
    );
  }

  /** Repeats a short search after the queue has changed. The user decides about a long one. */
  async refresh() {
    const search = this.search;
    if (!search || search.isRunning || search.requests === 0) return;
    if (search.requests === 1 && search.next === null) await this.begin(search.filter);
    else this.draw(search, "The queue may have changed since.");
  }

  /** @param {Search["filter"]} filter */
  begin(filter) {
    fill(this.list);
    return this.run({ filter, messages: [], examined: 0, matched: 0, unacked: 0, bytes: 0, requests: 0 });
  }

  /**
   * A request ends after some seconds, and the next one goes on from there.
   *
   * @param {Omit<Search, "isRunning">} earlier
   * @returns {Promise<Search | undefined>} the search, if it has reached the end of the queue
   */
  async run(earlier) {
    const search = { ...earlier, isRunning: true };
    this.search = search;
    fill(this.failure);
    while (search.isRunning) {
      this.draw(search);
      const wanted = { ...search.filter, from: search.next, show: SHOWN - search.messages.length };
      const page = await post(pathOf(this.queue()), wanted).catch((/** @type {Error} */ error) => error);
      if (this.search !== search || !this.element.isConnected) return;
      if (page instanceof Error) {
        fill(this.failure, page.message);
        search.isRunning = false;
        break;
      }
      search.messages.push(...page.messages);
      search.examined += page.examined;
      search.matched += page.matched;
      search.unacked += page.matched_unacknowledged;
      search.bytes += page.matched_payload_bytes;
      search.requests += 1;
      search.next = page.next;
      search.isRunning = page.next !== null;
      this.list.append(...page.messages.map((/** @type {any} */ it) => this.row(it)));
    }
    this.draw(search);
    return search.next === null ? search : undefined;
  }

  /** @param {Search} search */
  stop(search) {
    this.search = { ...search, isRunning: false };
    this.draw(this.search);
  }

  /**
   * @param {Search} search
   * @param {string} [note]
   */
  draw(search, note) {
    const { filter, messages, examined, matched, unacked, bytes, requests, next, isRunning } = search;
    const found = `${count(matched)} of ${counted(examined, "message")} ${matched === 1 ? "matches" : "match"}`;
    const said = [
      isRunning ? "Searching …" : next !== null && "Stopped.",
      requests > 0 && `${found}${next === null ? "" : " so far"}${matched > 0 ? ` (${size(bytes)})` : ""}.`,
      unacked > 0 && `Consumers hold ${count(unacked)}.`,
      matched > messages.length && `The first ${count(messages.length)} are shown.`,
      note,
    ];
    fill(this.status, said.filter(Boolean).join(" "));
    this.tools.hidden = !isRunning && requests === 0;
    const start = (/** @type {Action} */ action) =>
      action === "delete" ? this.deleteMatches(filter) : startJob(action, this.queue(), { filter }, this.refreshPage);
    const hadFocus = this.actions.contains(document.activeElement);
    fill(
      this.actions,
      isRunning ? button("Stop", () => this.stop(search)) : next !== null && button("Continue", () => this.run(search)),
      !isRunning && matched > 0 && this.buttons(messages, "matches", start),
    );
    if (hadFocus) this.actions.querySelector("button")?.focus();
  }

  /**
   * Counts again, since the list may be old. The job then deletes no more than that count.
   *
   * @param {Search["filter"]} filter
   */
  async deleteMatches(filter) {
    const found = await this.begin(filter);
    if (!found?.matched || document.querySelector("dialog")) return;
    startJob("delete", this.queue(), { filter, count: found.matched, sample: found.messages }, this.refreshPage);
  }

  /** @param {any} message */
  row(message) {
    const filter = { selector: `holdfast_position = '${message.position}'` };
    const choice = { filter, count: 1, sample: [message], isListed: true };
    const start = (/** @type {Action} */ action) => startJob(action, this.queue(), choice, this.refreshPage);
    const notes = [message.unacknowledged && "unacked", message.age_ms !== null && `${duration(message.age_ms)} old`];
    return h(
      "li",
      {},
      showMessage(message, this.buttons([message], "message", start), notes.filter(Boolean).join(" · ")),
    );
  }

  /**
   * @param {any[]} messages
   * @param {string} what the messages in words
   * @param {(action: Action) => unknown} start
   */
  buttons(messages, what, start) {
    const queue = this.queue();
    /** @type {Action[]} */
    const actions = [parkedFrom(queue) === undefined ? "park" : "unpark", "retry", "move", "delete"];
    return actions
      .filter((action) => mayRun(action, queue.vhost, queue.name) && (action !== "retry" || messages.some(deathOf)))
      .map((action) => button(`${VERBS[action]} ${what}`, () => start(action), action === "delete" ? "destroys" : ""));
  }
}

/**
 * Shows an element only while a queue has dead letters. A look reads messages and is in the audit log, so it is repeated
 * seldom, and only after the queue has changed.
 *
 * @param {HTMLElement} element
 */
export function deadLetterWatch(element) {
  let [hasSome, isEmpty, isLooking] = [false, true, false];
  let [lookedAt, pauseMs, seen] = [-Infinity, 0, ""];

  /** @param {any} queue */
  async function update(queue) {
    isEmpty = !queue.messages_ready;
    element.hidden = isEmpty || !hasSome;
    const now = `${queue.messages_ready} ${queue.message_stats?.publish}`;
    if (isEmpty || isLooking || now === seen || performance.now() < lookedAt + pauseMs) return;
    [lookedAt, seen, isLooking] = [performance.now(), now, true];
    hasSome = await post(pathOf(queue), {
      selector: "holdfast_death_queue IS NOT NULL",
      show: 1,
      count_all: false,
    }).then(
      (found) => found.matched > 0,
      // During an upgrade the broker cannot tell, but it can retry them.
      () => true,
    );
    pauseMs = Math.max(LOOK_EVERY_MS, PAUSE_FACTOR * (performance.now() - lookedAt));
    isLooking = false;
    element.hidden = isEmpty || !hasSome;
  }

  /** Makes the next update look again, unless the last look was long and in vain. */
  function expire() {
    if (hasSome || pauseMs === LOOK_EVERY_MS) [lookedAt, seen] = [-Infinity, ""];
  }
  return { update, expire };
}
