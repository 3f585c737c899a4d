// Finds the queues with a problem that a person must solve, and says what to do. The worst come first.

import { counted, duration, names, perSecond } from "./format.js";
import { lostByQueue, stateOf } from "./majority.js";

/** If a message has waited for longer, the consumers of its queue are too slow or stuck. */
export const TOO_OLD_MS = 10 * 60 * 1000;
/**
 * A queue falls behind if a message has waited for `BEHIND_FOR_MS`, and the queue either has no consumer or gets more
 * than `BEHIND` times what it delivers.
 */
const [BEHIND, BEHIND_FOR_MS] = [1.5, 60 * 1000];

/**
 * @typedef {object} Concern
 * @property {any} queue
 * @property {"topics" | "groups"} [page] set if `queue` names a topic or a consumer group
 * @property {string[]} [missing] the members whose copies are missing
 * @property {boolean} [lost] whether so many are missing that nobody can use the queue
 * @property {number} [count] number of queues with the same concern, if there are several
 * @property {"bad" | "warn"} level
 * @property {string} what
 * @property {string} todo
 * @property {number} weight
 */

/**
 * If an argument and a policy both set one of these limits, the smaller value counts. If they both set anything else,
 * the argument counts.
 */
const LIMITS = ["message-ttl", "expires", "max-length", "max-length-bytes", "delivery-limit", "consumer-timeout"];

/** @param {string} name */
export const isLimit = (name) => LIMITS.includes(name);

/**
 * Whether the queue's argument for a setting counts, and not the same key in its policies.
 *
 * @param {any} queue
 * @param {string} name without the `x-` of arguments
 */
export function isByArgument(queue, name) {
  const [own, policy] = [queue.arguments?.[`x-${name}`], queue.effective_policy_definition?.[name]];
  // In a stream, a policy overrides every argument.
  if (queue.type === "stream") return own !== undefined && policy === undefined;
  if (own === undefined || !isLimit(name)) return own !== undefined;
  // A negative number sets no limit.
  return own >= 0 && (policy === undefined || policy < 0 || own <= policy);
}

/**
 * Returns the value of a setting that counts for the queue.
 *
 * @param {any} queue
 * @param {string} name without the `x-` of arguments
 */
export function rule(queue, name) {
  return isByArgument(queue, name) ? queue.arguments[`x-${name}`] : queue.effective_policy_definition?.[name];
}

/**
 * If the queue refuses further messages because it has reached a limit, returns the name of this limit.
 *
 * @param {any} queue
 */
export function refusesPublishers(queue) {
  if (!String(rule(queue, "overflow") ?? "").startsWith("reject")) return undefined;
  // With `reject-publish-dlx`, most dead letters are refused messages, which do not count.
  const letters = rule(queue, "overflow") === "reject-publish" ? (queue.messages_dlx ?? 0) : 0;
  const held = { "max-length": (queue.messages_ready ?? 0) + letters, "max-length-bytes": queue.message_bytes_ready };
  return Object.entries(held).find(([limit, number]) => (number ?? 0) >= (rule(queue, limit) ?? Infinity))?.[0];
}

/**
 * Says what to do about a full queue. Only a limit that a policy sets can be raised while the queue exists.
 *
 * @param {any} queue
 * @param {string} limit
 */
function makeRoom(queue, limit) {
  const consume = queue.consumers > 0 ? "Add consumers" : "Start its consumers";
  return isByArgument(queue, limit)
    ? `${consume}. No policy can raise its limit, the argument x-${limit}: for a higher one, declare the queue again.`
    : `${consume}, or raise ${limit} in its policy.`;
}

/** @param {number} messages */
const waiting = (messages) => `${counted(messages, "message")} ${messages === 1 ? "waits" : "wait"}`;

/**
 * Finds the queues that get the dead letters of other queues, through the default exchange or a binding.
 *
 * @param {any[]} queues
 * @param {any[]} bindings
 */
export function deadLetterQueues(queues, bindings) {
  const found = new Set();
  const exchanges = new Set();
  for (const queue of queues) {
    const exchange = rule(queue, "dead-letter-exchange");
    if (exchange === "") found.add(`${queue.vhost}\n${rule(queue, "dead-letter-routing-key") ?? queue.name}`);
    else if (exchange !== undefined) exchanges.add(`${queue.vhost}\n${exchange}`);
  }
  for (const { vhost, source, destination, destination_type: kind } of bindings) {
    if (kind === "queue" && exchanges.has(`${vhost}\n${source}`)) found.add(`${vhost}\n${destination}`);
  }
  return found;
}

/**
 * Returns the names of the queues whose dead letters a queue gets.
 *
 * @param {any} queue
 * @param {any[]} queues those of its virtual host
 * @param {any[]} bindings those of the queue
 * @returns {string[]}
 */
export function sourcesOfDeadLetters(queue, queues, bindings) {
  return queues
    .filter((it) => it.name !== queue.name && deadLetterQueues([it], bindings).has(`${queue.vhost}\n${queue.name}`))
    .map((it) => it.name);
}

/**
 * @param {any[]} queues
 * @param {any[]} bindings
 * @param {any[]} consumers the named consumers of streams that lag
 * @returns {Concern[]}
 */
export function concerns(queues, bindings, consumers) {
  const graves = deadLetterQueues(queues, bindings);
  const found = queues.flatMap((queue) => concernsOf(queue, graves.has(`${queue.vhost}\n${queue.name}`)));
  return [...together(found), ...concernsOfConsumers(consumers)].sort((one, other) => other.weight - one.weight);
}

/**
 * Combines the concerns of queues whose missing copies are on the same members into one, and those of a topic.
 *
 * @param {Concern[]} found
 */
function together(found) {
  /** @type {Map<string, Concern>} */
  const firsts = new Map();
  const topics = new Set();
  return found.filter((concern) => {
    if (concern.page === "topics") {
      const topic = `${concern.queue.vhost}\n${concern.queue.name}`;
      return !topics.has(topic) && topics.add(topic);
    }
    if (!concern.missing) return true;
    const members = `${concern.what} ${concern.missing}`;
    const first = firsts.get(members);
    if (first) first.count = (first.count ?? 1) + 1;
    else firsts.set(members, concern);
    return !first;
  });
}

/**
 * Returns what is wrong with the copies of a queue, and with its messages.
 *
 * @param {any} queue
 * @param {boolean} holdsDeadLetters
 * @returns {Concern[]}
 */
export function concernsOf(queue, holdsDeadLetters) {
  const members = queue.members ?? [];
  const missing = members.filter((/** @type {string} */ name) => !(queue.online ?? []).includes(name));
  const lost = lostByQueue(queue);
  if (lost) {
    const isInMemory = queue.copies?.length === 0;
    const what = isInMemory
      ? `lost, because it was only in the memory of ${names(lost.missing)}`
      : "quorum lost, so nobody can publish or consume";
    const todo = isInMemory ? "Its applications declare it again." : `Start ${lost.start}.`;
    return [{ queue, level: "bad", weight: isInMemory ? 940 : 1000, what, todo, missing: lost.missing, lost: true }];
  }
  if (stateOf(queue) === "leaderless") {
    const todo = "Wait a few seconds for a new leader. If none is elected, check its members.";
    return [{ queue, level: "bad", weight: 950, what: "no leader: nobody can publish or consume", todo }];
  }
  /** @type {Concern[]} */
  const found = [];
  if (missing.length > 0) {
    found.push({
      queue,
      level: "warn",
      weight: 500 + missing.length,
      what: `${members.length - missing.length} of ${members.length} replicas respond`,
      missing,
      todo: `Start ${names(missing)}, or replace it.`,
    });
  }
  if (queue.type === "stream") return [...found, ...concernsOfStream(queue)];
  const backlog = backlogOf(queue, holdsDeadLetters);
  return backlog ? [...found, backlog] : found;
}

/**
 * Messages stay in a stream, so their number and age are no concern.
 *
 * @param {any} queue
 * @returns {Concern[]}
 */
function concernsOfStream(queue) {
  if (!queue.unlimited) return [];
  const what = "keeps everything, until the disk is full and publishers wait";
  /** @type {Concern} */
  const concern = { queue, level: "warn", weight: 120, what, todo: "Set max-age or max-length-bytes by a policy." };
  if (!queue.kafka_topic) return [concern];
  const topic = { vhost: queue.vhost, name: queue.kafka_topic };
  return [{ ...concern, queue: topic, page: "topics", todo: "Set the topic's retention.ms or retention.bytes." }];
}

/**
 * The Kafka group that a named consumer stands for, or "".
 *
 * @param {{ name: string }} consumer
 */
export const groupOf = ({ name }) => (name.startsWith("kafka:") ? name.slice("kafka:".length) : "");

/**
 * @param {{ vhost: string, name: string, lag_ms: number, active: boolean }} group
 * @returns {Concern[]}
 */
export function concernOfGroup(group) {
  if (!(group.lag_ms > TOO_OLD_MS)) return [];
  const what = `${group.active ? "is" : "has no members, and is"} behind by ${duration(group.lag_ms)}`;
  const todo = group.active
    ? "Add consumers to the group, or see whether they are stuck."
    : "Start its consumers. If nobody uses the group any more, delete it.";
  return [{ queue: group, page: "groups", level: "warn", weight: group.active ? 200 : 250, what, todo }];
}

/**
 * Returns one concern for each group that is far behind, and one for each stream with another such consumer.
 *
 * @param {any[]} consumers the named consumers of streams
 * @returns {Concern[]}
 */
export function concernsOfConsumers(consumers) {
  const worst = new Map();
  for (const it of consumers.filter((it) => it.lag_ms > TOO_OLD_MS).sort((one, other) => other.lag_ms - one.lag_ms)) {
    const key = JSON.stringify([it.vhost, groupOf(it) || { stream: it.stream }]);
    if (!worst.has(key)) worst.set(key, it);
  }
  return [...worst.values()].flatMap((it) => {
    if (groupOf(it)) return concernOfGroup({ ...it, name: groupOf(it) });
    const what = `its consumer ${it.name} is behind by ${duration(it.lag_ms)}`;
    const todo = "Check that it runs and keeps up. If it is no longer used, delete its offset.";
    return [{ queue: { vhost: it.vhost, name: it.stream }, level: "warn", weight: 200, what, todo }];
  });
}

/**
 * @param {any} queue
 * @param {boolean} holdsDeadLetters
 * @returns {Concern | null}
 */
function backlogOf(queue, holdsDeadLetters) {
  const ready = queue.messages_ready ?? 0;
  const published = queue.message_stats?.publish_details?.rate ?? 0;
  const delivered = queue.message_stats?.deliver_get_details?.rate ?? 0;
  const limit = refusesPublishers(queue);
  if (queue.paused_for_ms !== undefined) {
    const what = `paused for ${duration(queue.paused_for_ms)}; ${waiting(ready)}${limit ? ", and publishes are rejected" : ""}`;
    const todo = "Resume it when its consumers are ready.";
    return { queue, level: limit ? "bad" : "warn", weight: limit ? 900 : 480, what, todo };
  }
  // Dead letters on their way are no concern, so the queue must be full, or get no new ones.
  if (queue.messages_dlx > ready && (limit || published + delivered === 0)) {
    const what = `${counted(queue.messages_dlx, "dead letter")} waiting${limit ? ": publishes are rejected" : ""}`;
    const todo = "Make room in the queues that they go to, or bind a queue for them.";
    return { queue, level: limit ? "bad" : "warn", weight: limit ? 900 : 450, what, todo };
  }
  if (limit) {
    const what = `full with ${counted(ready, "message")}: publishes are rejected`;
    return { queue, level: "bad", weight: 900, what, todo: makeRoom(queue, limit) };
  }
  if (holdsDeadLetters && ready > 0) {
    const what = `${counted(ready, "dead letter")}`;
    return {
      queue,
      level: "warn",
      weight: 300,
      what,
      todo: "Find the cause, then retry them.",
    };
  }
  const hasWaited = queue.oldest_message_age_ms > BEHIND_FOR_MS;
  if (queue.consumers === 0 && hasWaited && published > 0) {
    const what = `no consumer, and grows by ${perSecond(published)}; ${waiting(ready)}`;
    return { queue, level: "warn", weight: 400 + Math.min(99, published), what, todo: "Start its consumers." };
  }
  const todo = queue.arguments?.["x-message-group-by"]
    ? "See whether groups are held back: more consumers do not speed those up."
    : "Add consumers, or see whether they are stuck.";
  if (queue.consumers > 0 && hasWaited && published > BEHIND * delivered) {
    const what = `gets ${perSecond(published)} and delivers ${perSecond(delivered)}; ${waiting(ready)}`;
    return { queue, level: "warn", weight: 200, what, todo };
  }
  if (queue.consumers > 0 && queue.oldest_message_age_ms > TOO_OLD_MS) {
    const what = `its oldest message has waited for ${duration(queue.oldest_message_age_ms)}; ${waiting(ready)}`;
    return { queue, level: "warn", weight: 150, what, todo };
  }
  return null;
}
