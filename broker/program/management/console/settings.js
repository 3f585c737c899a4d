// Tells which of a queue's arguments and policies count, and where its dead letters and parked messages go.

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

/** @param {string} original */
export const parkedName = (original) => `${original}.parked`;

/**
 * Returns the name of the original, if this is its parked queue.
 *
 * @param {any} queue
 * @returns {string | undefined}
 */
export function parkedFrom(queue) {
  const original = queue.arguments?.["x-holdfast-parked-from"];
  return typeof original === "string" && queue.name === parkedName(original) ? original : undefined;
}

/**
 * Finds the queues that get the dead letters of other queues, through the default exchange or a binding.
 *
 * @param {any[]} queues
 * @param {any[]} bindings
 */
function deadLetterQueues(queues, bindings) {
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
