// The parts of a page about one object: cards, their facts and buttons, and lists with pages.

import { fill, h, loading } from "./dom.js";
import { count } from "./format.js";
import { table } from "./pages/publishers.js";

/** @typedef {import("./dom.js").Child} Child */

const PAGE_SIZE = 25;

export const card = (/** @type {string} */ title, kind = "card") =>
  h("section", { class: kind, "aria-label": title }, h("h2", {}, title), loading());

export const fact = (/** @type {string} */ label, /** @type {Child | Child[]} */ value) =>
  h("div", {}, h("dt", {}, label), h("dd", {}, value));

export const button = (/** @type {string} */ text, /** @type {() => unknown} */ act, kind = "") =>
  h("button", { type: "button", class: kind, onclick: act }, text);

/** A card with a table whose rows the page has already. It keeps its page and scroll position through a refresh. */
export class TableCard {
  /**
   * @param {object} settings
   * @param {string} settings.title
   * @param {string[]} settings.columns
   * @param {number} settings.texts how many columns hold text; the columns after them hold numbers
   * @param {(item: any) => Child[][]} settings.row
   * @param {string} settings.empty
   */
  constructor(settings) {
    this.settings = settings;
    this.page = 1;
    this.element = card(settings.title, "card wide stacks");
  }

  /** @param {any[]} items */
  draw(items) {
    const { title, columns, texts, row, empty } = this.settings;
    const pages = Math.max(1, Math.ceil(items.length / PAGE_SIZE));
    this.page = Math.min(this.page, pages);
    const turn = (/** @type {string} */ text, /** @type {number} */ to) => {
      const onclick = () => {
        this.page = to;
        this.draw(items);
      };
      return h("button", { type: "button", disabled: to < 1 || to > pages, onclick }, text);
    };
    const scrolled = this.element.querySelector(".scrolls")?.scrollLeft ?? 0;
    const rows = table(columns, texts, items.slice((this.page - 1) * PAGE_SIZE, this.page * PAGE_SIZE).map(row));
    // The keyboard must be able to scroll it.
    rows.tabIndex = 0;
    const turns = [turn("Previous", this.page - 1), `page ${this.page} of ${pages}`, turn("Next", this.page + 1)];
    fill(
      this.element,
      h("h2", {}, `${title} (${count(items.length)})`),
      items.length > 0 ? rows : h("p", { class: "none" }, empty),
      pages > 1 && h("div", { class: "pages" }, turns),
    );
    rows.scrollLeft = scrolled;
  }
}
