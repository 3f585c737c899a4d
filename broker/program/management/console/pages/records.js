// The records of a Kafka topic: the newest ones, a search across partitions, and new ones as they arrive.

import { ApiError, post } from "../api.js";
import { button, fact } from "../cards.js";
import { fill, h } from "../dom.js";
import { count, counted, moment, readTime, size, TIME_EXAMPLE } from "../format.js";
import { indentJson } from "../json.js";

/** A search stops after this many matches, or after it has read this much. The user can continue it. */
const [MAX_MATCHES, MAX_BYTES] = [50, 256 * 2 ** 20];
/** The page keeps this many records. */
const MAX_SHOWN = 200;
const NEWEST = 20;
const FOLLOW_EVERY_MS = 1000;

/**
 * What the card shows. It is replaced as a whole, so that late responses to an earlier one are ignored.
 *
 * @typedef {object} Run
 * @property {"newest" | "search" | "follow"} kind
 * @property {Record<string, unknown>} request
 * @property {number} found
 * @property {number} scanned
 * @property {number} bytes
 */

/** @param {any} content a key or value */
const preview = (content) =>
  content.bytes === 0 ? "(empty)" : `${content.encoding === "base64" ? "base64:" : ""}${content.data.slice(0, 200)}`;

/**
 * @param {string} title
 * @param {any} content
 */
function showContent(title, content) {
  if (content === null) return [h("h3", {}, `${title}: null`)];
  const indented = content.encoding === "base64" ? null : indentJson(content.data);
  const form = indented !== null ? "indented JSON" : content.encoding === "base64" ? "base64" : "text";
  const heading = `${title}, ${size(content.bytes)}, as ${form}${content.truncated ? " (the beginning)" : ""}`;
  return [h("h3", {}, heading), h("pre", { tabindex: 0 }, indented ?? content.data)];
}

/** @param {any} record */
function showRecord({ partition, offset, timestamp_ms: ms, key, value, headers, header_count: allHeaders }) {
  // A producer can send any number as a timestamp.
  const time = ms >= 0 && new Date(ms).getFullYear() < 10_000 ? moment(ms) : `timestamp ${ms}`;
  const header = (/** @type {any} */ { name, value: it }) =>
    fact(name, it === null ? "null" : [it.encoding === "base64" && "base64:", it.data, it.truncated && " …"]);
  const summary = h(
    "summary",
    {},
    h("code", { class: "body" }, key && [h("b", {}, preview(key)), " "], value ? preview(value) : "(tombstone)"),
    h("span", { class: "hint" }, `partition ${partition} · offset ${offset} · ${time}`),
  );
  const cut = allHeaders > headers.length && ` (${headers.length} of ${allHeaders})`;
  const shownHeaders = allHeaders > 0 && [h("h3", {}, "Headers", cut), h("dl", {}, headers.map(header))];
  return h("li", {}, h("details", {}, summary, showContent("Key", key), showContent("Value", value), shownHeaders));
}

export class Records {
  /** @param {string} topic its path below `/api/` */
  constructor(topic) {
    this.where = `${topic}/search`;
    /** @type {Run | null} */
    this.run = null;
    const field = (/** @type {string} */ name, /** @type {string} */ label, /** @type {string} */ placeholder) =>
      h("label", {}, label, h("input", { name, placeholder, autocomplete: "off", spellcheck: "false" }));
    const onsubmit = (/** @type {Event} */ event) => {
      event.preventDefault();
      this.begin("search");
    };
    this.form = h(
      "form",
      { onsubmit },
      h(
        "div",
        { class: "filters" },
        field("text", "Text", "anywhere"),
        field("key", "Key", "exactly"),
        field("partitions", "Partitions", "all, or 0,3"),
        field("from", "From", "offset or time"),
        field("until", "Until", TIME_EXAMPLE),
      ),
      h(
        "div",
        { class: "actions" },
        h("button", { class: "main" }, "Search"),
        button("Newest", () => this.begin("newest")),
        button("Follow", () => this.begin("follow")),
      ),
    );
    this.progress = h("progress", { "aria-label": "Progress of the search", hidden: true });
    this.status = h("span", { role: "status" });
    this.control = h("span");
    this.failure = h("p", { class: "failure", "aria-live": "polite" });
    this.list = h("ul", { class: "messages" });
    this.element = h(
      "section",
      { class: "card wide records", "aria-label": "Records" },
      h("h2", {}, "Records"),
      this.form,
      h("div", { class: "chosen" }, this.progress, this.status, this.control),
      this.failure,
      this.list,
    );
  }

  /** Shows the newest records, unless the user has asked for others. */
  async refresh() {
    if (!this.element.hidden && (this.run?.kind ?? "newest") === "newest") await this.begin("newest");
  }

  /** @param {Run["kind"]} kind */
  requestFor(kind) {
    const data = new FormData(this.form);
    const [from = "", until, chosen] = ["from", "until", "partitions"].map((name) => String(data.get(name)).trim());
    const partitions = readPartitions(chosen);
    if (kind === "newest") return { partitions, last: NEWEST };
    const filters = { partitions, text: data.get("text"), key: data.get("key") || null };
    if (kind === "follow") return { ...filters, from: "latest", follow: true };
    const start = /^\d*$/.test(from) ? { from: Number(from) } : { from_ms: readTime(from) };
    // Times are shown in seconds, so the last second counts whole.
    return { ...filters, ...start, to_ms: until ? readTime(until) + 999 : null };
  }

  /** @param {Run["kind"]} kind */
  async begin(kind) {
    try {
      const request = this.requestFor(kind);
      fill(this.list);
      this.progress.removeAttribute("value");
      await this.resume({ kind, request, found: 0, scanned: 0, bytes: 0 });
    } catch (error) {
      if (!(error instanceof RangeError)) throw error;
      fill(this.failure, error.message);
    }
  }

  /** @param {Run} run */
  async resume(run) {
    this.run = run;
    this.progress.hidden = run.kind !== "search";
    fill(this.failure);
    fill(this.status, "Loading …");
    fill(
      this.control,
      button("Stop", () => this.pause(run, "Stopped.")),
    );
    try {
      await this[run.kind](run);
    } catch (error) {
      if (this.run !== run) return;
      this.pause(run, "Failed.");
      fill(this.failure, error instanceof Error ? error.message : String(error));
    }
  }

  /**
   * @param {Run} run
   * @param {string} why
   */
  pause(run, why) {
    const paused = { ...run };
    this.run = paused;
    this.report(run, why);
    fill(
      this.control,
      button("Continue", () => (run.kind === "newest" ? this.begin(run.kind) : this.resume(paused))),
    );
  }

  /**
   * @param {Run} run
   * @param {string} state
   */
  report({ found, scanned, bytes }, state) {
    const dropped = found > MAX_SHOWN && ` The last ${MAX_SHOWN} are shown.`;
    fill(
      this.status,
      `${state} Found ${counted(found, "record")} among ${count(scanned)} (${size(bytes)} read).`,
      dropped,
    );
  }

  /**
   * Reads on from the cursor.
   *
   * @param {Run} run
   * @param {number} maxRecords
   * @returns {Promise<any>} null if the user has stopped it or left the page
   */
  async next(run, maxRecords) {
    const page = await post(this.where, { ...run.request, count: maxRecords });
    if (!this.shows(run)) return null;
    run.request = { ...run.request, cursor: page.cursor };
    run.found += page.records.length;
    run.scanned += page.scanned_records;
    run.bytes += page.scanned_bytes;
    return page;
  }

  /** @param {Run} run */
  shows(run) {
    return this.run === run && this.element.isConnected;
  }

  /** @param {Run} run */
  async newest(run) {
    /** @type {any[]} */
    let records = [];
    let page;
    do {
      page = await this.next(run, MAX_SHOWN);
      if (!page) return;
      records = [...records, ...page.records]
        .sort((one, other) => one.timestamp_ms - other.timestamp_ms)
        .slice(-MAX_MATCHES);
    } while (page.remaining_offsets > 0 && run.bytes < MAX_BYTES);
    fill(this.list, records.reverse().map(showRecord));
    const which = page.remaining_offsets > 0 ? "some partitions" : "the partitions";
    const isNew = page.cursor.every((/** @type {any} */ it) => it.end === 0);
    const none = isNew
      ? "There are no records yet."
      : "The last offsets have no records. A search begins at the oldest.";
    fill(
      this.status,
      records.length > 0 ? `The last records of ${which}, newest first. Browsing does not affect consumers.` : none,
    );
    fill(this.control);
  }

  /** @param {Run} run */
  async search(run) {
    const [maxFound, maxBytes] = [run.found + MAX_MATCHES, run.bytes + MAX_BYTES];
    while (run.found < maxFound && run.bytes < maxBytes) {
      const page = await this.next(run, maxFound - run.found);
      if (!page) return;
      this.list.append(...page.records.map(showRecord));
      while (this.list.childElementCount > MAX_SHOWN) this.list.firstElementChild?.remove();
      const isDone = page.remaining_offsets === 0;
      this.progress.value = isDone ? 1 : run.scanned / (run.scanned + page.remaining_offsets);
      this.report(run, isDone ? "Searched to the end." : "Searching …");
      if (isDone) return fill(this.control);
    }
    this.pause(run, `Paused after ${run.found < maxFound ? size(MAX_BYTES) : `${MAX_MATCHES} matches`}.`);
  }

  /** @param {Run} run */
  async follow(run) {
    let skipped = 0;
    while (this.shows(run)) {
      const page = !document.hidden && (await this.next(run, MAX_SHOWN).catch((error) => this.tolerate(run, error)));
      if (page) {
        fill(this.failure);
        this.list.prepend(...page.records.reverse().map(showRecord));
        while (this.list.childElementCount > MAX_SHOWN) this.list.lastElementChild?.remove();
        // More matches arrive than the page can show, so it would fall further and further behind.
        const skips = page.records.length === MAX_SHOWN && page.remaining_offsets > MAX_SHOWN;
        if (skips) {
          skipped += page.remaining_offsets;
          run.request.cursor = page.cursor.map((/** @type {any} */ it) => ({ ...it, start: it.end }));
        }
        const behind =
          !skips && page.remaining_offsets > 0 ? `, ${counted(page.remaining_offsets, "offset")} behind` : "";
        this.report(
          run,
          `Following${behind}.${skipped > 0 ? ` Skipped ${counted(skipped, "offset")} to keep up.` : ""}`,
        );
      }
      await new Promise((resolve) => setTimeout(resolve, FOLLOW_EVERY_MS));
    }
  }

  /**
   * Following goes on through a failover.
   *
   * @param {Run} run
   * @param {unknown} error
   */
  tolerate(run, error) {
    if (!(error instanceof ApiError && [0, 503].includes(error.status) && this.shows(run))) throw error;
    fill(this.failure, error.message);
  }
}

/**
 * Reads numbers of partitions that the user has written. Null stands for all.
 *
 * @param {string} [written]
 */
export function readPartitions(written = "") {
  if (/^\s*(all)?\s*$/i.test(written)) return null;
  if (!/^\d+([, ]+\d+)*$/.test(written.trim())) throw new RangeError("Write partitions as numbers, such as 0,3.");
  return written.trim().split(/[, ]+/).map(Number);
}
