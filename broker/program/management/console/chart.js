// A small chart of rates. Members keep those of the last hour. The page itself collects more exact ones while it is open.

import { fill, h, loading, svg } from "./dom.js";
import { clock, perSecond } from "./format.js";

const WIDTH = 320;
const HEIGHT = 64;
/** The chart shows at least the first and at most the second span of time. */
const [FEWEST_MS, MOST_MS] = [30_000, 5 * 60_000];
/** The first rate is drawn as a line of this length: it is the mean rate of the last few seconds. */
const FIRST_MS = 2000;

const HOUR_MS = 60 * 60_000;
/** Time between two samples of the last hour. */
const STEP_MS = 60_000;

/**
 * Returns the part of a query that requests past rates.
 *
 * @param {number} span how far back, in milliseconds
 * @param {number} step the time between two of them
 */
const historyOf = (span, step) => `msg_rates_age=${span / 1000}&msg_rates_incr=${step / 1000}`;

/** @typedef {{ name: string, kind: string }} Line */
/** @typedef {{ at: number, rates: number[] }} Sample */

/**
 * Returns the end of a scale that includes this rate: 1, 2 or 5 with zeros.
 *
 * @param {number} most
 */
function scaleFor(most) {
  const unit = 10 ** Math.floor(Math.log10(Math.max(1, most)));
  return unit * ([1, 2, 5].find((step) => step * unit >= most) ?? 10);
}

/**
 * Computes rates from the totals in the history of a queue or of the cluster.
 *
 * @param {any} stats `message_stats` of an answer with history
 * @param {string[]} kinds
 * @returns {Sample[]}
 */
export function ratesOf(stats, kinds) {
  /** @type {{ sample: number, timestamp: number }[][]} */
  const totals = kinds.map((kind) => stats?.[`${kind}_details`]?.samples ?? []);
  return (totals[0] ?? [])
    .slice(0, -1)
    .map(({ timestamp }, at) => ({
      at: timestamp,
      rates: totals.map((list) => {
        const [after, before] = [list[at], list[at + 1]];
        return after && before ? ((after.sample - before.sample) * 1000) / (after.timestamp - before.timestamp) : 0;
      }),
    }))
    .reverse();
}

export class RateChart {
  /**
   * @param {Line[]} lines `kind` is the class of the line's colour
   * @param {(query: string) => Promise<Sample[]>} [past] fetches past rates with this part of a query
   * @param {number} [step] the time between two of the rates that members keep, in milliseconds
   */
  constructor(lines, past, step = STEP_MS) {
    this.lines = lines;
    this.past = past;
    this.step = step;
    /** @type {Sample[] | null} the last hour if the user wants to see it */
    this.hour = null;
    this.choice = h(
      "select",
      { "aria-label": "Time span", hidden: !past, onchange: () => this.choose() },
      h("option", { value: "" }, "minutes"),
      h("option", { value: "hour" }, "hour"),
    );
    this.legend = h("span");
    this.plot = h("div", {}, loading());
    /** @type {Sample[]} */
    this.samples = [];
    this.element = h("figure", { class: "chart" }, h("figcaption", {}, this.legend, this.choice), this.plot);
  }

  async choose() {
    this.hour = this.choice.value === "hour" && this.past ? await this.past(historyOf(HOUR_MS, STEP_MS)) : null;
    this.draw();
  }

  /** Puts the rates of the last minutes before those that the page has collected. */
  async begin() {
    // One more step, since the first rate is the growth between two totals.
    const past = (await this.past?.(historyOf(MOST_MS + this.step, this.step))) ?? [];
    const first = this.samples[0]?.at ?? Date.now();
    this.samples.unshift(...past.filter(({ at }) => at < first && at >= Date.now() - MOST_MS));
    this.draw();
  }

  /** @param {number[]} rates one for each line */
  add(rates) {
    const at = Date.now();
    this.samples = this.samples.filter((sample) => sample.at >= at - MOST_MS);
    // The page has just been opened, or was in the background for long.
    if (this.samples.length === 0) {
      this.samples.push({ at: at - FIRST_MS, rates });
      // If this fails, the chart begins with the present rates.
      this.begin().catch(() => {});
    }
    this.samples.push({ at, rates });
    if (this.hour && at - (this.hour.at(-1)?.at ?? at) > 2 * STEP_MS) this.choose();
    else this.draw();
  }

  draw() {
    const last = this.samples.at(-1);
    if (!last) return;
    const [latest, end] = [last.rates, last.at];
    const samples = this.hour ? [...this.hour, last] : this.samples;
    const span = this.hour ? HOUR_MS : Math.max(FEWEST_MS, end - (samples[0]?.at ?? end));
    const top = scaleFor(Math.max(...samples.flatMap((sample) => sample.rates)));
    const level = (/** @type {number} */ rate) => (HEIGHT - 1 - (rate / top) * (HEIGHT - 2)).toFixed(1);
    const lines = this.lines.map((line, place) => {
      const points = samples.map(({ at, rates }) => {
        const x = WIDTH * (1 - (end - at) / span);
        return `${x.toFixed(1)},${level(rates[place] ?? 0)}`;
      });
      return svg("polyline", { points: points.join(" "), class: `line ${line.kind}` });
    });
    const grid = [top, top / 2].map((rate) =>
      svg("line", { x1: 0, x2: WIDTH, y1: level(rate), y2: level(rate), class: "grid" }),
    );
    const words = this.lines.map((line, place) => `${line.name} ${perSecond(latest[place])}`).join(", ");
    const picture = svg(
      "svg",
      { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, role: "img", "aria-label": words, preserveAspectRatio: "none" },
      ...grid,
      ...lines,
    );
    const legend = this.lines.map((line, place) =>
      h("span", { class: `key ${line.kind}` }, h("b", {}, perSecond(latest[place])), ` ${line.name}`),
    );
    const scale = [top, top / 2, 0].map((rate) => h("span", {}, perSecond(rate)));
    const times = [span, span / 2, 0].map((before) => h("span", {}, clock.format(end - before)));
    fill(this.legend, legend);
    this.plot.className = "plot";
    fill(this.plot, picture, h("div", { class: "scale" }, scale), h("div", { class: "times" }, times));
  }
}
