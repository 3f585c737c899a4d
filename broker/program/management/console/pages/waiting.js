// The messages that wait in a queue: page by page or found by a search, without consuming them.

import { get, path } from "../api.js";
import { fill, h, loading } from "../dom.js";
import { count, counted } from "../format.js";
import { showMessage, textOf } from "./messages.js";
import { buttonsFor } from "./moving.js";

/** Number of messages on a page. */
const TOGETHER = 20;
/** Number of messages that a search gets with one request. */
const SEARCHED_TOGETHER = 100;
/** After this many messages a search stops, and the user decides whether it goes on. */
const SEARCHED_AT_ONCE = 10_000;

/**
 * Which messages are shown. Places in the queue count from 0.
 *
 * @typedef {object} View
 * @property {number} from
 * @property {number} to
 * @property {boolean} isSearch whether they are those that have the text of the filter, and not simply the next ones
 * @property {boolean} isAtEnd
 */

export class MessageList {
  /** @param {import("./moving.js").ShownQueue} place */
  constructor(place) {
    this.place = place;
    this.where = `holdfast/queues/${path(place.vhost, place.queue)}/messages`;
    /** @type {any[] | null} the messages of a page, or those that a search has found; null until they have come */
    this.found = null;
    /** @type {{ message: any, box: HTMLInputElement }[]} those of them that fit the filter, each with its check box */
    this.shown = [];
    /** @type {View} */
    this.view = { from: 0, to: 0, isSearch: false, isAtEnd: false };
    /** Where the last page began, for the way back from a search. */
    this.page = 0;
    const button = (/** @type {string} */ text, /** @type {() => void} */ act) =>
      h("button", { type: "button", onclick: act }, text);
    this.filter = h("input", {
      type: "search",
      placeholder: "Filter these messages",
      "aria-label": "Filter these messages by text in keys, headers and bodies",
      spellcheck: "false",
      oninput: () => (this.view.isSearch ? this.load(this.page) : this.draw()),
      onkeydown: (/** @type {KeyboardEvent} */ event) => event.key === "Enter" && this.text && this.load(0, true),
    });
    this.all = h("input", {
      type: "checkbox",
      onchange: () => {
        for (const { box } of this.shown) box.checked = this.all.checked;
        this.drawActions();
      },
    });
    this.actions = h("div", { class: "actions" });
    this.tools = h(
      "div",
      { class: "chosen", hidden: true },
      h("label", {}, this.all, "Choose all shown"),
      this.actions,
    );
    this.rows = h("div", { class: "messages" }, loading());
    this.said = h("span", { role: "status" });
    this.earlier = button("Earlier", () => this.load(Math.max(0, this.page - TOGETHER)));
    this.later = button("Later", () => this.load(this.page + TOGETHER));
    this.search = button("Search the whole queue", () => this.load(0, true));
    this.further = button("Search on", () => this.load(this.view.to, true));
    this.back = button("Back to all messages", () => {
      this.filter.value = "";
      this.load(this.page);
    });
    this.turns = h("div", { class: "pages", hidden: true }, this.earlier, this.said, this.later);
    this.turns.append(this.search, this.further, this.back);
    this.element = h(
      "section",
      { class: "card", "aria-label": "Ready messages" },
      h(
        "header",
        { class: "title" },
        h("h2", {}, "Ready messages"),
        h(
          "div",
          { class: "actions" },
          this.filter,
          button("Refresh", () => this.refresh()),
        ),
      ),
      h("p", { class: "hint" }, "Shown without consuming them: they stay where they are in the queue."),
      this.tools,
      this.rows,
      this.turns,
    );
  }

  /** The text of the filter, in small letters. */
  get text() {
    return this.filter.value.trim().toLowerCase();
  }

  refresh() {
    return this.load(this.view.from, this.view.isSearch);
  }

  /**
   * Shows the next messages from a place in the queue on, or the next ones that have the text of the filter.
   *
   * @param {number} from
   * @param {boolean} [isSearch]
   */
  async load(from, isSearch = false) {
    const view = { from, to: from, isSearch, isAtEnd: false };
    this.view = view;
    if (isSearch) fill(this.said, "Searching …");
    /** @type {any[]} */
    const found = [];
    try {
      // A member answers with fewer messages than asked for if it must read the next ones from its disk first.
      while (!view.isAtEnd && found.length < TOGETHER && view.to - from < SEARCHED_AT_ONCE) {
        const most = isSearch ? SEARCHED_TOGETHER : TOGETHER - found.length;
        const more = await get(`${this.where}?skip=${view.to}&count=${most}`);
        // The user has turned to another page, or changed the filter.
        if (this.view !== view) return;
        view.to += more.length;
        view.isAtEnd = more.length === 0;
        found.push(...(isSearch ? more.filter((/** @type {any} */ it) => textOf(it).includes(this.text)) : more));
      }
    } catch (error) {
      if (this.view !== view) return;
      this.tools.hidden = this.turns.hidden = true;
      fill(this.rows, h("p", { class: "failure" }, error instanceof Error ? error.message : String(error)));
      return;
    }
    if (!isSearch) this.page = from;
    this.found = found;
    this.draw();
  }

  /** Shows those of the messages that have the text of the filter. None of them is chosen. */
  draw() {
    if (this.found === null) return;
    const fitting = this.found.filter((message) => textOf(message).includes(this.text));
    this.shown = fitting.map((message, at) => {
      const name = `Choose message ${at + 1}`;
      return { message, box: h("input", { type: "checkbox", "aria-label": name, onchange: () => this.drawActions() }) };
    });
    const rows = this.shown.map(({ message, box }) =>
      h("li", {}, box, showMessage(message, buttonsFor(this.place, [message], "message"))),
    );
    fill(this.rows, rows.length > 0 ? h("ul", {}, rows) : h("p", { class: "none" }, this.none()));
    this.tools.hidden = rows.length === 0;
    this.drawActions();
    this.drawTurns();
  }

  /** Offers what can be done with the chosen messages. */
  drawActions() {
    const chosen = this.shown.filter(({ box }) => box.checked).map(({ message }) => message);
    this.all.checked = chosen.length > 0 && chosen.length === this.shown.length;
    this.all.indeterminate = chosen.length > 0 && !this.all.checked;
    fill(this.actions, chosen.length > 0 && buttonsFor(this.place, chosen, `${count(chosen.length)} chosen`));
  }

  /** Says which part of the queue is shown, and offers the others. */
  drawTurns() {
    const { from, to, isSearch, isAtEnd } = this.view;
    const total = this.found?.length ?? 0;
    const focused = document.activeElement;
    this.earlier.hidden = this.later.hidden = isSearch || (from === 0 && isAtEnd);
    this.earlier.disabled = from === 0;
    this.later.disabled = isAtEnd;
    this.search.hidden = isSearch || this.text === "" || (from === 0 && isAtEnd);
    this.further.hidden = !isSearch || isAtEnd;
    this.back.hidden = !isSearch;
    const place = total > 0 ? `${count(from + 1)} to ${count(to)}` : "";
    const searched =
      isAtEnd && from === 0 ? `All ${counted(to, "message")}` : `Messages ${count(from + 1)} to ${count(to)}`;
    fill(this.said, isSearch ? `${searched} searched, ${count(total)} found` : this.later.hidden ? "" : place);
    this.turns.hidden = [...this.turns.children].every(
      (it) => it === this.said || /** @type {HTMLElement} */ (it).hidden,
    );
    // A button that disappears takes the focus with it.
    if (focused instanceof HTMLElement && focused.hidden) this.filter.focus();
  }

  none() {
    const text = this.filter.value.trim();
    if (this.view.isSearch) return `None of them has "${text}" in its key, headers or body.`;
    if (this.found?.length) return `None of these ${this.found.length} has "${text}" in its key, headers or body.`;
    return this.view.from === 0 ? "None." : "No more.";
  }
}
