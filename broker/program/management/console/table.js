// A table of any length: the member sorts it, searches in it, and sends one page at a time.

import { get, path } from "./api.js";
import { fill, h, loading } from "./dom.js";
import { at, count } from "./format.js";

/** @typedef {import("./dom.js").Child} Child */

/**
 * @typedef {object} Column
 * @property {string} title
 * @property {string} [sort] the field by which the member sorts
 * @property {boolean} [number]
 * @property {(row: any) => Child | Child[]} show
 */

const PAGE_SIZE = 50;
/** The key of the chosen virtual host in the session storage. The choice counts for all lists. */
const VHOST = "holdfast-vhost";
/** The last order of each list. It is kept for users who open a row and then return to the list. */
const orders = /** @type {Map<string, { sort: string, descending: boolean }>} */ (new Map());

/**
 * @param {string} title
 * @param {string} field a path such as `message_stats.publish`
 * @returns {Column}
 */
export const numberColumn = (title, field, format = count) => ({
  title,
  sort: field,
  number: true,
  show: (row) => format(at(row, field)),
});

export class RemoteTable {
  /**
   * @param {object} settings
   * @param {string} settings.where the path of the list below `/api/`
   * @param {string} settings.label what the rows are, in the plural
   * @param {Column[]} settings.columns
   * @param {string} settings.sort
   * @param {boolean} [settings.descending]
   * @param {string} settings.empty the text to show if there are no rows
   * @param {string} [settings.query] further parts of the query
   * @param {(vhost: string) => string} [settings.whereIn] the path of the list of one virtual host
   * @param {string} [settings.finds] what a search looks at, if it looks at more than names
   */
  constructor({ where, label, columns, sort, descending = false, empty, query = "", whereIn, finds }) {
    this.where = where;
    this.label = label;
    this.columns = columns;
    this.empty = empty;
    this.query = query;
    this.finds = finds;
    this.whereIn = whereIn ?? ((vhost) => `${where}/${path(vhost)}`);
    const order = orders.get(where) ?? { sort, descending };
    this.sort = order.sort;
    this.descending = order.descending;
    this.page = 1;
    this.search = "";
    this.body = h("tbody", {}, h("tr", {}, h("td", { colspan: columns.length }, loading())));
    this.head = h("tr");
    this.pages = h("div", { class: "pages" });
    const input = h("input", {
      type: "search",
      placeholder: `Search ${label}`,
      title: finds && `By ${finds}`,
      "aria-label": `Search ${label}`,
      spellcheck: "false",
    });
    input.addEventListener("input", () => {
      this.search = input.value.trim();
      this.page = 1;
      this.load();
    });
    this.vhost = sessionStorage.getItem(VHOST) ?? "";
    this.choice = h("select", { "aria-label": "Virtual host", hidden: true });
    this.choice.addEventListener("change", () => {
      this.vhost = this.choice.value;
      sessionStorage.setItem(VHOST, this.vhost);
      this.page = 1;
      this.load();
    });
    this.tools = h("div", { class: "tools" }, input, this.choice);
    const table = h("table", {}, h("thead", {}, this.head), this.body);
    this.element = h("section", { class: "list" }, this.tools, h("div", { class: "scrolls" }, table), this.pages);
    this.drawHead();
  }

  drawHead() {
    fill(
      this.head,
      this.columns.map((column) => {
        const sort = column.sort;
        if (!sort) return h("th", { scope: "col", class: column.number ? "number" : undefined }, column.title);
        const isSorted = this.sort === sort;
        const arrow = isSorted ? (this.descending ? " ↓" : " ↑") : "";
        const order = isSorted ? (this.descending ? "descending" : "ascending") : "none";
        const change = () => {
          this.descending = isSorted ? !this.descending : Boolean(column.number);
          this.sort = sort;
          orders.set(this.where, { sort, descending: this.descending });
          this.page = 1;
          this.drawHead();
          this.load();
        };
        return h(
          "th",
          { scope: "col", "aria-sort": order, class: column.number ? "number" : undefined },
          h("button", { type: "button", onclick: change }, column.title + arrow),
        );
      }),
    );
  }

  /** Offers the virtual hosts to choose from, unless there is only one. */
  async offerVhosts() {
    const vhosts = (await get("vhosts?columns=name")).map((/** @type {any} */ vhost) => vhost.name);
    if (!vhosts.includes(this.vhost)) this.vhost = "";
    const options = [h("option", { value: "" }, "All virtual hosts")];
    options.push(...vhosts.map((/** @type {string} */ name) => h("option", { value: name }, name)));
    fill(this.choice, options);
    this.choice.value = this.vhost;
    this.choice.hidden = vhosts.length < 2;
  }

  /** Fetches other rows than those that are shown. Until they are there, the old ones are marked. */
  async load() {
    this.element.setAttribute("aria-busy", "true");
    fill(this.pages, h("span", { class: "loading" }, "Loading …"));
    try {
      await this.refresh();
    } catch (error) {
      fill(this.pages, h("span", { class: "failure" }, error instanceof Error ? error.message : String(error)));
    }
  }

  async refresh() {
    if (this.choice.options.length === 0) await this.offerVhosts();
    const query = new URLSearchParams({ page: String(this.page), page_size: String(PAGE_SIZE), sort: this.sort });
    if (this.descending) query.set("sort_reverse", "true");
    if (this.search !== "") query.set(this.finds ? "search" : "name", this.search);
    const where = this.vhost === "" ? this.where : this.whereIn(this.vhost);
    const asked = `${where}?${query}${this.query}`;
    this.asked = asked;
    const found = await get(asked).catch((error) => {
      // The list has become shorter, and does not have this page.
      if (error.status === 400 && this.page > 1) return null;
      throw error;
    });
    if (this.asked !== asked) return;
    if (found === null) {
      this.page = 1;
      await this.refresh();
      return;
    }
    this.draw(found);
  }

  /** @param {{ items: any[], page_count: number, filtered_count: number, total_count: number }} found */
  draw(found) {
    this.element.removeAttribute("aria-busy");
    const rows = found.items.map((row) =>
      h(
        "tr",
        { class: row.stale_since_ms !== undefined && "old" },
        this.columns.map((column) =>
          h("td", { class: column.number ? "number" : undefined, "data-title": column.title }, column.show(row)),
        ),
      ),
    );
    const place = this.vhost === "" ? "here" : `in virtual host ${this.vhost}`;
    const none =
      this.search === "" ? this.empty : `Nothing ${place} has "${this.search}" in its ${this.finds ?? "name"}.`;
    fill(
      this.body,
      rows.length > 0 ? rows : h("tr", {}, h("td", { colspan: this.columns.length, class: "none" }, none)),
    );
    const turn = (/** @type {number} */ by) => () => {
      this.page += by;
      this.load();
    };
    const total =
      found.filtered_count === found.total_count
        ? count(found.total_count)
        : `${count(found.filtered_count)} of ${count(found.total_count)}`;
    fill(
      this.pages,
      h("span", {}, `${total} ${found.total_count === 1 ? this.label.replace(/s$/, "") : this.label}`),
      found.page_count > 1 && [
        h("button", { type: "button", disabled: this.page <= 1, onclick: turn(-1) }, "Previous"),
        h("span", {}, `page ${this.page} of ${found.page_count}`),
        h("button", { type: "button", disabled: this.page >= found.page_count, onclick: turn(1) }, "Next"),
      ],
    );
  }
}
