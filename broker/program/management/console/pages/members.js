// The members by zone on the first page: what is wrong with each, and what stops if a zone is lost.

import { h } from "../dom.js";
import { ageOfFigures, count, counted, duration, milliseconds, names, size } from "../format.js";
import { lostByQueue } from "../majority.js";

/** From this part on, a disk or a memory counts as nearly full. */
const NEARLY_FULL = 0.9;
/** Disk writes that take longer are shown as a problem, since publishers wait for them. */
const SLOW_WRITE_MS = 200;
/** A member that stands still for more of each second is shown as slow, since its clients and queues wait for it. */
const SLOW_MS_PER_SECOND = 300;
/** A clock that is further from the time of the other members is shown as off. */
const CLOCK_TOLERANCE_MS = 2000;

/**
 * The part of the member's disk that is in use.
 *
 * @param {any} member
 */
const diskUse = (member) =>
  member.disk_total_bytes ? 1 - member.disk_free_bytes / member.disk_total_bytes : undefined;

/**
 * The part of the member's memory that is in use.
 *
 * @param {any} member
 */
const memoryUse = (member) => (member.memory_limit_bytes ? member.memory_bytes / member.memory_limit_bytes : undefined);

/** @param {number | undefined} part */
const isNearlyFull = (part) => part !== undefined && part > NEARLY_FULL;

/** @param {number | undefined} part */
const percent = (part) => `${Math.floor(100 * (part ?? 0))} %`;

/** @param {any} member */
const standsStill = (member) => member.still_ms_per_second > SLOW_MS_PER_SECOND;

/** @param {any} member */
const isClockOff = (member) => Math.abs(member.clock_offset_ms ?? 0) > CLOCK_TOLERANCE_MS;

/**
 * Says how far a clock is off. It is rounded to seconds, since the measurement of a whole hour is a little less.
 *
 * @param {number} offsetMs
 */
const aheadOrBehind = (offsetMs) =>
  `${duration(Math.round(Math.abs(offsetMs) / 1000) * 1000)} ${offsetMs > 0 ? "ahead" : "behind"}`;

/**
 * Returns the problem of a member in a few words, or "".
 *
 * @param {any} member
 */
export function trouble(member) {
  if (!member.joined) return "has not joined yet";
  if (!member.live) return "does not respond";
  if (!member.ready) return "is starting";
  if (!member.answers) return "is slow to respond";
  if (member.alarms.disk) return "disk nearly full: publishers wait";
  if (member.alarms.memory) return "memory full: publishers wait";
  if (member.alarms.transient) return "transient queues full";
  if (isClockOff(member)) return `its clock is ${aheadOrBehind(member.clock_offset_ms)}`;
  if (standsStill(member)) {
    return `slow: stands still ${percent(member.still_ms_per_second / 1000)} of the time`;
  }
  if (member.slow) return `slow ${member.slow.cause.replace("cpu", "CPU")}: ${member.slow.detail}`;
  if (member.write_ms > SLOW_WRITE_MS) return `slow disk: a write takes ${milliseconds(member.write_ms)}`;
  if (isNearlyFull(diskUse(member))) return `disk ${percent(diskUse(member))} full`;
  if (isNearlyFull(memoryUse(member))) return `memory ${percent(memoryUse(member))} full`;
  if (member.streams?.may_fill_disk) return `streams may take ${size(member.streams.claimed_bytes)} of its disk`;
  if (member.copies_behind > 0) return `${counted(member.copies_behind, "replica")} behind`;
  return "";
}

/**
 * Returns how bad the problem of a member is, on the scale of the `weight` of a concern about a queue.
 *
 * @param {any} member one with a problem
 */
export function weightOf(member) {
  if (!member.joined) return 100;
  if (!member.live) return 890;
  if (member.alarms?.disk || member.alarms?.memory) return 960;
  return member.ready && member.answers ? 450 : 600;
}

/**
 * Returns what a person can do about the problem of a member, or "" if it needs nobody.
 *
 * @param {any} member
 */
function remedy(member) {
  if (!member.joined) return "";
  if (!member.live) return "Start it, or replace it.";
  if (member.ready && !member.answers) return "Its clients may wait, too. See what else uses its processors and disk.";
  if (!member.ready) return "";
  const { disk, memory, transient } = member.alarms;
  if (disk) return "Make room on its disk, or enlarge it.";
  if (memory || transient) return "Consume or purge messages, or give it more memory.";
  if (isClockOff(member)) return "Check the time service of its node.";
  if (standsStill(member)) {
    return "It gets too little processor time. Raise its CPU limit, or see what else runs on its node.";
  }
  if (member.slow) return `If this lasts, ${member.slow.advice}.`;
  if (member.write_ms > SLOW_WRITE_MS) return "Publishers may wait for it. See what else uses this disk.";
  if (isNearlyFull(diskUse(member))) {
    return `Publishers wait once only ${size(member.disk_limit_bytes)} is free. Make room on it, or enlarge it.`;
  }
  if (isNearlyFull(memoryUse(member))) {
    return "Publishers wait once it is full. Consume or purge messages, or give it more memory.";
  }
  if (!member.streams?.may_fill_disk) return "";
  return `It has ${size(member.disk_total_bytes)}. Lower their max-length-bytes, or enlarge it.`;
}

/**
 * @param {string} label
 * @param {string} text
 * @param {number} [part] of a bar, 0 to 1
 */
function figure(label, text, part) {
  const full = Math.min(1, Math.max(0, part ?? 0));
  const bar =
    part !== undefined &&
    h(
      "dd",
      { class: "bar" },
      h("meter", { min: 0, max: 1, high: NEARLY_FULL, optimum: 0, value: full, "aria-label": `${label} in use` }),
    );
  return h("div", {}, h("dt", {}, label), h("dd", {}, text), bar);
}

/**
 * @param {any} member
 * @param {boolean} leads whether members can lead queues now
 */
function memberCard(member, leads) {
  const wrong = trouble(member);
  const kind = wrong === "" ? "good" : member.live ? "warn" : "bad";
  return h(
    "article",
    { class: `member ${kind}` },
    h("h3", {}, h("span", { class: "dot", "aria-hidden": "true" }), member.name),
    wrong !== "" && h("p", { class: "trouble" }, wrong),
    member.live && Boolean(member.slow) && h("p", {}, "Other members lead its queues until it has recovered."),
    remedy(member) !== "" && h("p", {}, remedy(member)),
    member.live && ageOfFigures(member) !== "" && h("small", {}, ageOfFigures(member)),
    member.live &&
      member.copies !== null &&
      h(
        "dl",
        { class: member.answers ? undefined : "old" },
        leads
          ? figure("leads", `${count(member.leaders)} of ${count(member.copies)}`)
          : figure("replicas", count(member.copies)),
        figure("clients", count(member.connections)),
        typeof member.replica_bytes === "number" && figure("data", size(member.replica_bytes)),
        figure("disk", `${size(member.disk_free_bytes)} free`, diskUse(member)),
        figure("memory", size(member.memory_bytes), memoryUse(member)),
        figure("slowest write", milliseconds(member.slowest_write_ms)),
      ),
  );
}

/**
 * @param {any} zone
 * @param {any} cluster
 * @param {(full: string) => string} short
 * @param {any[] | null} stopped the queues that nobody can use now; null if they are not known yet
 */
export function zoneCard(zone, cluster, short, stopped) {
  const name = zone.zone === "" ? "No zone" : zone.zone;
  const here = cluster.members.filter((/** @type {any} */ member) => member.zone === zone.zone);
  const isLost = here.every((/** @type {any} */ member) => !member.live);
  // Without a majority everything has stopped already, so a sentence about what would stop would be false.
  const sentence =
    cluster.has_quorum &&
    stopped !== null &&
    (isLost
      ? stopped.length === 0 && h("p", { class: "if good" }, `Everything goes on without ${name}.`)
      : zoneSentence(withoutStopped(zone, stopped, here), name, cluster.members.length, short));
  const cards = here.map((/** @type {any} */ member) => memberCard(member, cluster.has_quorum));
  return h("div", { class: "zone" }, h("h2", {}, name), cards, sentence);
}

/**
 * Returns the zone without the queues that have already lost their majority, since a loss of the zone cannot stop them.
 *
 * @param {any} zone `stops` counts all queues with a copy in the zone that would have no majority; `queues` has the first
 * @param {any[]} stopped
 * @param {any[]} here the members in the zone
 */
function withoutStopped(zone, stopped, here) {
  const isHere = (/** @type {any} */ copy) => copy.voter && here.some((member) => member.name === copy.name);
  const lost = stopped.filter((queue) => lostByQueue(queue) && queue.copies?.some(isHere));
  const names = new Set(lost.map((queue) => `${queue.vhost}/${queue.name}`));
  const queues = zone.queues.filter((/** @type {any} */ it) => !names.has(it.queue));
  return { ...zone, queues, stops: Math.max(queues.length, zone.stops - lost.length), others: stopped.length };
}

/**
 * Describes what stops if this zone is lost now. The members compute this from the copies that are up to date, and from
 * the members that answer.
 *
 * @param {any} zone
 * @param {string} name
 * @param {number} members
 * @param {(full: string) => string} short
 */
function zoneSentence(zone, name, members, short) {
  const where = zone.zone === "" ? "these members are" : `${name} is`;
  if (zone.stops === 0 && !zone.stops_metadata) {
    return zone.others > 0
      ? h("p", { class: "if" }, `If ${where} lost now, no other queue stops.`)
      : h("p", { class: "if good" }, `If ${where} lost now, everything goes on.`);
  }
  if (members === 1) return h("p", { class: "if warn" }, "This is the only member: everything stops with it.");
  const queues = zone.queues.map((/** @type {any} */ it) => short(it.queue));
  const several = `${counted(zone.stops, "queue")} ${zone.stops === 1 ? "stops" : "stop"}`;
  const what = zone.stops_metadata
    ? `nobody can log in or declare anything${zone.stops > 0 ? `, and ${several}` : ""}`
    : queues.length === 0
      ? several
      : `${zone.stops === 1 ? "this queue stops" : "these queues stop"}: ${names(queues, zone.stops)}`;
  const first = zone.queues[0];
  const why = first
    ? `, because ${first.copies_left} of the ${first.copies_needed} in-sync replicas that ${zone.stops === 1 ? "it needs" : "they need"} would be left`
    : "";
  return h("p", { class: "if bad" }, `If ${where} lost now, ${what}${why}.`);
}
