// Says whether a majority of the members answers, and whether a majority of a queue's copies does.

import { names } from "./format.js";

/** In a larger cluster only some of the members vote on the metadata, and the API does not say which. */
const MOST_VOTING_MEMBERS = 5;

const order = new Intl.Collator("en", { numeric: true }).compare;

/**
 * Returns which of the missing members must start, as part of a sentence: "a or b" if one of them is enough.
 *
 * @param {string[]} missing
 * @param {number} needed
 */
function enoughOf(missing, needed) {
  if (needed >= missing.length) return names(missing, missing.length, MOST_VOTING_MEMBERS);
  const all = `${missing.slice(0, -1).join(", ")} or ${missing.at(-1)}`;
  return needed === 1 ? all : `${needed} of ${all}`;
}

/**
 * Says that the cluster has no majority, and what to do. Returns "" if it has one.
 *
 * @param {any} cluster
 */
export function lostByCluster(cluster) {
  if (cluster.has_quorum) return "";
  const members = cluster.members.filter((/** @type {any} */ it) => it.joined);
  const isMissing = (/** @type {any} */ it) => !it.live;
  const missing = members.filter(isMissing).map((/** @type {any} */ it) => it.name);
  missing.sort(order);
  const needed = Math.floor(members.length / 2) + 1 - (members.length - missing.length);
  const problem = "nobody can publish or log in.";
  if (missing.length === 0 || (needed <= 0 && members.length <= MOST_VOTING_MEMBERS)) {
    return `The members are electing a leader: until then ${problem}`;
  }
  const enough = members.length > MOST_VOTING_MEMBERS ? names(missing) : enoughOf(missing, needed);
  return `Quorum lost: ${problem} Start ${enough}.`;
}

/**
 * The members with a copy of the queue that counts for its majority.
 *
 * @param {any} queue
 * @returns {string[]}
 */
function votersOf(queue) {
  const voters = (queue.copies ?? []).filter((/** @type {any} */ it) => it.voter);
  return voters.length > 0 ? voters.map((/** @type {any} */ it) => it.name) : (queue.members ?? []);
}

/**
 * If too few copies of the queue answer to elect a leader, returns the missing members, and which of them must start.
 *
 * @param {any} queue
 * @returns {{ missing: string[], start: string } | null}
 */
export function lostByQueue(queue) {
  const voters = votersOf(queue);
  const missing = voters.filter((name) => !(queue.online ?? []).includes(name)).sort(order);
  const needed = Math.floor(voters.length / 2) + 1 - (voters.length - missing.length);
  return missing.length > 0 && needed > 0 ? { missing, start: enoughOf(missing, needed) } : null;
}

/**
 * Says whether clients can use a queue. "lost": a majority of its copies is missing. "leaderless": the copies have not
 * elected a leader yet. "slow": the leader did not answer this page in time, but may still serve clients.
 *
 * @param {any} queue
 * @returns {"serves" | "lost" | "leaderless" | "slow"}
 */
export function stateOf(queue) {
  if (lostByQueue(queue)) return "lost";
  if (queue.state === "down") return "leaderless";
  return queue.stale_since_ms !== undefined || queue.messages_ready === undefined ? "slow" : "serves";
}
