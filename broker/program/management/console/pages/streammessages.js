// The messages of a stream from an offset or a time, page by page.

import { get, path } from "../api.js";
import { fill, h, loading } from "../dom.js";
import { moment } from "../format.js";
import { showMessage } from "./messages.js";
import { PLACES, readPlace } from "./streamactions.js";

/** Number of messages on a page. */
const TOGETHER = 20;

export class StreamMessages {
  /**
   * @param {string} vhost
   * @param {string} name
   */
  constructor(vhost, name) {
    this.where = `holdfast/streams/${path(vhost, name)}/messages`;
    /** Where the page begins, as a user would write it. */
    this.from = "first";
    /** The offset of its first message, and that at which the next page begins. */
    this.offsets = { first: 0, after: 0 };
    /** Grows with each request, so that a late answer is ignored. */
    this.loads = 0;
    const button = (/** @type {string} */ text, /** @type {() => void} */ act) =>
      h("button", { type: "button", onclick: act }, text);
    const place = h("input", {
      placeholder: "Offset or time",
      "aria-label": "Show messages from",
      "aria-describedby": "places",
      spellcheck: "false",
      onkeydown: (/** @type {KeyboardEvent} */ event) => event.key === "Enter" && show(),
    });
    const show = () => this.load(place.value || this.from);
    this.rows = h("div", { class: "messages" }, loading());
    this.said = h("span", { role: "status" });
    this.earlier = button("Earlier", () => this.pageBefore(this.offsets.first));
    this.later = button("Later", () => this.load(String(this.offsets.after)));
    this.turns = h("div", { class: "pages", hidden: true }, this.earlier, this.said, this.later);
    this.element = h(
      "section",
      { class: "card", "aria-label": "Messages" },
      h(
        "header",
        { class: "title" },
        h("h2", {}, "Messages"),
        h(
          "div",
          { class: "actions" },
          place,
          button("Show", show),
          button("Oldest", () => this.load("first")),
          button("Newest", () => this.load("next", true)),
        ),
      ),
      h("p", { class: "hint", id: "places" }, `${PLACES} Browsing does not affect consumers.`),
      this.rows,
      this.turns,
    );
  }

  refresh() {
    return this.load(this.from);
  }

  /**
   * @param {number} offset
   * @returns {Promise<void>}
   */
  pageBefore(offset) {
    return this.load(String(Math.max(0, offset - TOGETHER)));
  }

  /**
   * @param {string} from
   * @param {boolean} [isEnd] whether the page ends there
   */
  async load(from, isEnd = false) {
    const number = ++this.loads;
    try {
      const query = new URLSearchParams({ ...readPlace("from", from), count: String(isEnd ? 0 : TOGETHER) });
      const [page, start] = await Promise.all([get(`${this.where}?${query}`), get(`${this.where}?count=0`)]);
      if (number !== this.loads) return;
      if (isEnd) return await this.pageBefore(page.continue_from);
      this.from = from;
      this.draw(page, start.continue_from);
    } catch (error) {
      if (number !== this.loads) return;
      this.turns.hidden = true;
      fill(this.rows, h("p", { class: "failure" }, error instanceof Error ? error.message : String(error)));
    }
  }

  /**
   * @param {any} page
   * @param {number} oldest the first offset of the stream
   */
  draw({ messages, continue_from: after, next_offset: end }, oldest) {
    const first = messages[0]?.offset ?? after;
    this.offsets = { first, after };
    const rows = messages.map((/** @type {any} */ it) =>
      h("li", {}, h("b", { class: "number" }, it.offset), showMessage(it, [], moment(it.arrival_ms))),
    );
    const none = oldest === end ? "None." : `None from there on. The next message gets offset ${end}.`;
    fill(this.rows, rows.length > 0 ? h("ul", {}, rows) : h("p", { class: "none" }, none));
    fill(this.said, rows.length > 0 && `Offsets ${first} to ${messages.at(-1).offset}`);
    this.earlier.disabled = first <= oldest;
    this.later.disabled = after >= end;
    this.turns.hidden = this.earlier.disabled && this.later.disabled;
  }
}
