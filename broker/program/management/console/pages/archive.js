// The cluster's archive: from when to when a restore is possible, what hinders it, and the backups in it.

import { ApiError, get } from "../api.js";
import { fill, h, loading, named } from "../dom.js";
import { counted, duration, names, size } from "../format.js";

/** @typedef {import("../dom.js").Child} Child */
/** @typedef {{ level: "good" | "warn" | "bad", what: string }} Verdict */

/** @type {Record<string, Verdict>} */
const STATES = {
  starting: { level: "good", what: "is starting" },
  healthy: { level: "good", what: "is healthy" },
  waitingForMembers: { level: "warn", what: "waits for members" },
  lagging: { level: "warn", what: "lags" },
  queuesBehind: { level: "warn", what: "has queues that are behind" },
  storeUnreachable: { level: "bad", what: "cannot reach object storage" },
  storeRefuses: { level: "bad", what: "is rejected by object storage" },
  archiveTaken: { level: "bad", what: "is written by another cluster" },
  wrongKey: { level: "bad", what: "lacks the right key" },
  archiveDamaged: { level: "bad", what: "is damaged" },
};

/** @type {Record<string, string>} The stages of a hand-over in which clients are refused. */
const HANDING_OVER = {
  closing: "is being handed over",
  handedOver: "is handed over",
  takingBack: "is being taken back",
};

/** Asks the member. During an upgrade one of an earlier version may answer, which does not know this path. */
export function archiveOfCluster() {
  return get("archive").catch((error) => {
    if (error instanceof ApiError && error.status === 404) return { enabled: false };
    throw error;
  });
}

/**
 * Says how the archive is, in words that follow "The archive".
 *
 * @param {any} archive
 * @returns {Verdict}
 */
export function verdictOf(archive) {
  if (!archive.enabled) return { level: "good", what: "is off" };
  if (archive.superseded) {
    return { level: "bad", what: `is fenced by ${archive.superseded.by}: this cluster permanently rejects clients` };
  }
  const handing = HANDING_OVER[archive.hand_over?.stage];
  if (handing) return { level: "warn", what: `${handing}: clients are rejected` };
  return STATES[archive.state] ?? { level: "warn", what: `is in the state ${archive.state}` };
}

export function page() {
  const body = h("div", {}, loading());
  async function refresh() {
    const archive = await archiveOfCluster();
    fill(body, archive.enabled ? sections(archive) : hint());
  }
  return { element: h("div", {}, h("h1", {}, "Archive"), body), refresh, title: "Archive" };
}

function hint() {
  return h(
    "p",
    { class: "none" },
    "This cluster has no archive. With one, point-in-time recovery brings a purged or deleted queue back, and a standby in " +
      "another region can take over. Set ",
    h("code", {}, "spec.archive"),
    " of the MessageQueueCluster, or ",
    h("code", {}, "archive"),
    " in each member's configuration.",
  );
}

/**
 * A time as `--time` and the manifests take it.
 *
 * @param {number} ms since 1970
 */
const time = (ms) => h("time", { class: "whole" }, new Date(ms).toISOString());

/** @param {{ point: number, time_ms: number } | null} it */
const point = (it) => (it ? [time(it.time_ms), ` (point ${it.point})`] : "–");

/**
 * @param {string} label
 * @param {Child | Child[]} value
 */
const fact = (label, value) => h("div", {}, h("dt", {}, label), h("dd", {}, value));

/**
 * @param {string} title
 * @param {...(Child | Child[])} children
 */
const card = (title, ...children) =>
  h("section", { class: "card", "aria-label": title }, h("h2", {}, title), ...children);

/** @param {any} archive */
function sections(archive) {
  return [
    h("div", { class: "columns" }, restores(archive), state(archive)),
    h("div", { class: "columns" }, gaps(archive.gaps), backups(archive.backups)),
  ];
}

/** @param {any} archive */
function restores({ first_point: first, last_point: last, last_exact_point: exact, continuous }) {
  const title = "A restore is possible";
  if (!continuous) return card(title, h("p", { class: "none" }, "Only of the backups: the archive is not continuous."));
  if (!first || !last) return card(title, h("p", { class: "none" }, "Not yet: the archive has no point."));
  const facts = [fact("from", point(first)), fact("to", point(last))];
  if (!exact || exact.point < last.point) facts.push(fact("with all queues, to", point(exact)));
  return card(
    title,
    h("dl", {}, facts, fact("age of the last point", duration(Math.max(0, Date.now() - last.time_ms)))),
  );
}

/** @param {any} archive */
function state(archive) {
  const { level, what } = verdictOf(archive);
  const { superseded, queues_behind: behind } = archive;
  return card(
    "State",
    h("p", { class: level }, h("b", {}, `The archive ${what}.`)),
    [...new Set([archive.message, archive.hand_over?.message])].map((message) => message && h("p", {}, message)),
    h(
      "dl",
      {},
      fact("store", named(archive.url)),
      fact("backlog of this member", `${size(archive.backlog_bytes)} of ${size(archive.max_backlog_bytes)}`),
      behind.count > 0 && fact(`${counted(behind.count, "queue")} behind`, names(behind.names, behind.count)),
      superseded && [
        fact("the successor continued from", point(superseded.point)),
        fact("later messages", superseded.tail_archived ? "are in the archive" : "are not all in the archive yet"),
      ],
    ),
  );
}

/** @param {{ from_ms: number, to_ms: number | null }[]} all */
function gaps(all) {
  if (all.length === 0) return card("Gaps", h("p", { class: "none" }, "None."));
  const rows = all.map((gap) => h("li", {}, time(gap.from_ms), " to ", gap.to_ms === null ? "now" : time(gap.to_ms)));
  return card("Gaps", h("p", {}, "A restore to these times is partial."), h("ul", {}, rows));
}

/** @param {any[]} all */
function backups(all) {
  if (all.length === 0) return card("Backups", h("p", { class: "none" }, "None."));
  const row = (/** @type {any} */ it) =>
    h(
      "li",
      {},
      h("b", {}, named(it.name)),
      it.point ? [" ", ...point(it.point), `, ${size(it.bytes)}`] : ` waits for ${it.waits_for ?? "its point"}`,
    );
  return card("Backups", h("ul", {}, all.map(row)));
}
