// One queue: its figures, consumers, copies, bindings, messages and jobs, and the actions for it.

import { get, has, lookUp, path } from "../api.js";
import { RateChart, ratesOf } from "../chart.js";
import { fill, h, link, loading } from "../dom.js";
import { drawFindings } from "../findings.js";
import { at, count, counted, duration, perSecond, size } from "../format.js";
import { lostByQueue, stateOf } from "../majority.js";
import { may } from "../session.js";
import { isByArgument, isLimit, parkedFrom, parkedName, rule, sourcesOfDeadLetters } from "../settings.js";
import { groupsCard, unackedCard } from "./deliveries.js";
import { deadLetterWatch, Finder } from "./find.js";
import { mayRun, startJob } from "./jobactions.js";
import { jobsCard } from "./jobs.js";
import { retryAll } from "./moving.js";
import { clientOf, drawPublishers, table } from "./publishers.js";
import { pauseOrResume, queueActions, setRate } from "./queueactions.js";
import { features, state } from "./queues.js";
import { MessageList } from "./waiting.js";

/** Maximum number of consumers that are listed. */
const CONSUMERS = 20;
/** The kinds of rates in the chart. */
const KINDS = ["publish", "deliver_get", "ack"];
const RULE_COLUMNS = "name,vhost,arguments,effective_policy_definition";
/** The rules of all queues of a virtual host are fetched again after this time. */
const RULES_FOR_MS = 60_000;

/** @type {Map<string, { at: number, rules: Promise<any[]> }>} */
const known = new Map();

/** @param {string} vhost */
function rulesOfQueues(vhost) {
  const found = known.get(vhost);
  if (found && Date.now() - found.at < RULES_FOR_MS) return found.rules;
  const rules = get(`queues/${path(vhost)}?disable_stats=true&columns=${RULE_COLUMNS}`);
  known.set(vhost, { at: Date.now(), rules });
  rules.catch(() => known.delete(vhost));
  return rules;
}

/**
 * @param {string} vhost
 * @param {string} name
 */
export function page(vhost, name) {
  const where = `queues/${path(vhost, name)}`;
  const chart = new RateChart(
    [
      { name: "in", kind: "one" },
      { name: "out", kind: "two" },
      { name: "acked", kind: "three" },
    ],
    async (query) => ratesOf((await get(`${where}?${query}`)).message_stats, KINDS),
  );
  const advice = h("ul", { class: "card wide attention", "aria-label": "What needs you", hidden: true });
  const facts = h("section", { class: "card facts", "aria-label": "Figures" });
  const consumers = h("section", { class: "card", "aria-label": "Consumers" });
  const publishers = h("section", { class: "card", "aria-label": "Publishers" });
  const copies = h("section", { class: "card", "aria-label": "Replicas" });
  const bindings = h("section", { class: "card", "aria-label": "Bindings" });
  const rules = h("section", { class: "card", "aria-label": "Settings" });
  const place = { vhost, queue: name, again: () => again() };
  const [messages, unacked, groups] = [new MessageList(place), unackedCard(place), groupsCard(place)];
  unacked.element.hidden = groups.element.hidden = true;
  const hiddenButton = (/** @type {string} */ text, /** @type {() => void} */ onclick) =>
    h("button", { type: "button", hidden: true, onclick }, text);
  const pause = hiddenButton("Pause", () => pauseOrResume(queue, again));
  const rate = hiddenButton("Set rate", () => setRate(queue, again));
  const retry = hiddenButton("Retry dead letters", () => retryAll(place));
  const unpark = hiddenButton("Unpark", () => startJob("unpark", parked, { filter: {} }, refresh));
  const parking = h("p", { class: "parking", hidden: true });
  const deadLetters = deadLetterWatch(retry);
  const finder = new Finder(() => queue, refresh);
  const jobs = jobsCard(vhost, refresh, showMessages);
  const mayLook = may("read", vhost, name);
  const actions = h("div", { class: "actions" });
  const element = h(
    "div",
    {},
    h("p", { class: "path" }, h("a", { href: link("queues") }, "Queues"), ` in virtual host ${vhost}`),
    h("header", { class: "title" }, h("h1", {}, name), actions),
    parking,
    advice,
    h(
      "div",
      { class: "columns" },
      facts,
      h("section", { class: "card", "aria-label": "Rates" }, h("h2", {}, "Rates"), chart.element),
      copies,
    ),
    h("div", { class: "columns" }, publishers, consumers),
    h("div", { class: "columns" }, bindings, rules),
    mayLook && [groups.element, unacked.element, jobs.element, finder.element, messages.element],
  );
  /** @type {any} */
  let queue = {};
  /** @type {any[]} */
  let bound = [];
  /** @type {any[]} */
  let others = [];
  /** @type {any} the parked queue of this one, or this one if it is a parked queue */
  let parked;
  /** @type {string | undefined} the latest job that had parked messages when `parked` was looked up */
  let parkedBy;
  const again = async () => {
    await refresh();
    await showMessages();
  };
  fill(actions, pause, rate, unpark, queueActions(vhost, name, { queue: () => queue, refresh, again, retry }));
  for (const [card, title] of /** @type {const} */ ([
    [facts, "Messages"],
    [copies, "Replicas"],
    [publishers, "Publishers"],
    [consumers, "Consumers"],
    [bindings, "Bindings"],
    [rules, "Settings"],
  ])) {
    fill(card, h("h2", {}, title), loading());
  }

  /** Whether its leader responds to requests for messages and jobs. */
  const isOpen = () => mayLook && !queue.exclusive && queue.state === "running" && queue.stale_since_ms === undefined;

  async function showMessages() {
    if (!mayLook) return;
    deadLetters.expire();
    if (isOpen()) deadLetters.update(queue);
    // A search takes seconds in a long queue.
    finder.refresh();
    await Promise.all([groups, unacked, messages].map((it) => it.element.hidden || it.refresh()));
  }

  /** A lookup goes through the names of all queues. So one that finds nothing is only repeated for a new job. */
  async function showParked() {
    const original = parkedFrom(queue);
    if (original !== undefined) parked = queue;
    else if (parked || parkedBy !== jobs.lastParking()) {
      const by = jobs.lastParking();
      const found = await lookUp(`queues/${path(vhost)}`, parkedName(name));
      [parked, parkedBy] = [found && parkedFrom(found) === name ? found : undefined, by];
    }
    parking.hidden = !parked;
    unpark.hidden = !(parked?.messages > 0 && mayRun("unpark", vhost, parked.name));
    if (parked) drawParking(parking, parked, original);
  }

  async function showJobs() {
    if (queue.type === "stream") return;
    // The job that unparks runs on the parked queue.
    const hasOther = parked && parked.name !== name && may("read", vhost, parked.name);
    if (isOpen()) await jobs.refresh(hasOther ? [name, parked.name] : [name]);
    await showParked();
  }

  function showPublishers() {
    drawPublishers(publishers, queue, sourcesOfDeadLetters(queue, others, bound));
  }

  /** @param {{ element: HTMLElement, refresh: () => Promise<void> }} card */
  function reveal(card) {
    if (!card.element.hidden || !mayLook || queue.exclusive || queue.state !== "running") return;
    card.element.hidden = false;
    card.refresh();
  }

  async function showQueue() {
    const isFirst = queue.name === undefined;
    queue = await get(where);
    if (queue.type === "stream") {
      // Other pages link to a queue by its name alone.
      if (element.isConnected) location.replace(link("streams", vhost, name));
      return;
    }
    if (isFirst && mayLook) messages.refresh();
    if (queue.arguments?.["x-message-group-by"]) reveal(groups);
    if (queue.messages_unacknowledged > 0) reveal(unacked);
    pause.hidden = queue.exclusive || queue.paused === undefined || !may("configure", vhost, name);
    fill(pause, queue.paused ? "Resume" : "Pause");
    rate.hidden = pause.hidden || queue.paused;
    fill(rate, queue.delivery_rate_limit ? "Change rate" : "Set rate");
    finder.element.hidden = queue.exclusive;
    if (isOpen()) deadLetters.update(queue);
    showPublishers();
    drawFacts(facts, queue);
    drawCopies(copies, queue);
    drawConsumers(consumers, queue.consumer_details ?? [], queue.deliveries ?? []);
    // If only the answer of the leader is late, the rates are not known.
    if (queue.message_stats && stateOf(queue) !== "slow") {
      chart.add(KINDS.map((kind) => queue.message_stats[`${kind}_details`].rate));
    }
  }

  async function showRules() {
    const exchange = rule(queue, "dead-letter-exchange");
    // The default exchange, whose name is empty, always exists.
    const isThere = !exchange || (await has(`exchanges/${path(vhost)}`, exchange));
    drawRules(rules, queue, isThere ? undefined : exchange);
  }

  async function showBindings() {
    bound = await get(`${where}/bindings`);
    drawBindings(bindings, bound);
  }

  /** Finds out whose dead letters the queue gets. That takes a while if there are thousands of queues. */
  async function learnRules() {
    others = await rulesOfQueues(vhost);
    showPublishers();
  }

  async function refresh() {
    const showMore = () => Promise.all([showRules(), drawAdvice(advice, queue), showJobs()]);
    await Promise.all([showQueue().then(showMore), showBindings()]);
  }
  return { element, refresh, title: name, start: learnRules };
}

/**
 * Links a queue and its parked queue.
 *
 * @param {HTMLElement} line
 * @param {any} parked
 * @param {string} [original] its name, on the page of the parked queue
 */
function drawParking(line, parked, original) {
  const to = (/** @type {string} */ name) => h("a", { href: link("queues", parked.vhost, name) }, name);
  const held = parked.messages === undefined ? "Messages" : counted(parked.messages, "message");
  if (original === undefined) fill(line, `${held} parked in `, to(parked.name), ".");
  else fill(line, "It holds the parked messages of ", to(original), ".");
}

/**
 * Shows what the console's first page says about the queue, such as why it grows.
 *
 * @param {HTMLElement} list
 * @param {any} queue
 */
export function drawAdvice(list, queue) {
  // The finding about a lost quorum names the members, and not each of their queues.
  const lost = lostByQueue(queue);
  const [what, todo] =
    queue.copies?.length === 0
      ? ["It is lost with the member in whose memory it was.", "Its applications declare it again."]
      : ["Quorum lost, so nobody can publish or consume.", `Start ${lost?.start}.`];
  const first = lost && h("li", { class: "bad" }, h("span", {}, `${what} `), h("em", {}, todo));
  return drawFindings(
    list,
    { type: queue.type === "stream" ? "stream" : "queue", vhost: queue.vhost, name: queue.name },
    first,
  );
}

/**
 * @param {HTMLElement} card
 * @param {any} queue
 */
function drawFacts(card, queue) {
  const fact = (/** @type {string} */ label, /** @type {import("../dom.js").Child} */ value) =>
    h("div", {}, h("dt", {}, label), h("dd", {}, value));
  fill(
    card,
    h("h2", {}, "Messages"),
    h("p", {}, ...state(queue), " ", ...features(queue)),
    h(
      "dl",
      { class: queue.stale_since_ms !== undefined && "old" },
      fact("ready", h("b", {}, count(queue.messages_ready))),
      fact("unacked", count(queue.messages_unacknowledged)),
      queue.messages_dlx > 0 && fact("dead letters waiting", count(queue.messages_dlx)),
      fact("size", size(queue.message_bytes)),
      fact("oldest has waited", duration(queue.oldest_message_age_ms)),
      fact("redelivered", perSecond(queue.message_stats?.redeliver_details?.rate)),
    ),
  );
}

/**
 * @param {HTMLElement} card
 * @param {any[]} consumers
 * @param {any[]} deliveries what the queue has delivered to each channel
 */
function drawConsumers(card, consumers, deliveries) {
  const rates = new Map(
    deliveries.map((it) => [it.channel_details.name, at(it, "stats.deliver_get_details.rate") ?? 0]),
  );
  const row = (/** @type {any} */ it) => [
    [
      ...clientOf(it.channel_details),
      h("small", { class: "below" }, h("span", { class: "long" }, `Tag\u00a0${it.consumer_tag}`)),
    ],
    [perSecond(rates.get(it.channel_details.name) ?? 0)],
    [it.prefetch_count === 0 ? "no limit" : count(it.prefetch_count)],
    [it.ack_required ? count(it.messages_unacknowledged) : "never acks"],
  ];
  fill(
    card,
    h("h2", {}, `Consumers (${count(consumers.length)})`),
    consumers.length === 0
      ? h("p", { class: "none" }, "Nobody consumes from it.")
      : table(["Client", "Rate", "Prefetch", "Unacked"], 1, consumers.slice(0, CONSUMERS).map(row)),
    consumers.length > CONSUMERS && h("p", {}, `and ${count(consumers.length - CONSUMERS)} more`),
  );
}

/**
 * @param {HTMLElement} card
 * @param {any} queue
 */
export function drawCopies(card, queue) {
  const isLost = lostByQueue(queue) !== null;
  const row = (/** @type {any} */ copy) => {
    const online = (queue.online ?? []).includes(copy.name);
    const words = !online
      ? "does not respond"
      : isLost
        ? "waits for the others"
        : copy.name === queue.leader
          ? "leads"
          : copy.synchronised === false
            ? "is catching up"
            : "up to date";
    return h(
      "li",
      { class: online ? (copy.synchronised === false ? "warn" : "good") : "bad" },
      h("b", {}, copy.name),
      ` ${words}`,
    );
  };
  const copies = queue.copies ?? [];
  const single = `It lives in the memory of ${queue.leader}, and is lost if that member stops.`;
  fill(
    card,
    h("h2", {}, "Replicas"),
    copies.length === 0 ? h("p", {}, single) : h("ul", { class: "copies" }, copies.map(row)),
    (queue.kafka_replicas ?? copies.length) !== copies.length &&
      h("p", {}, `Kafka clients see a replication factor of ${queue.kafka_replicas}. It has no effect.`),
    queue.moving_to?.length > 0 && h("p", {}, `Being copied to ${queue.moving_to.join(", ")}.`),
  );
}

/**
 * @param {HTMLElement} card
 * @param {any[]} bindings
 */
export function drawBindings(card, bindings) {
  const rows = bindings.map((it) =>
    h(
      "li",
      {},
      it.source === "" ? "default exchange" : h("a", { href: link("exchanges", it.vhost, it.source) }, it.source),
      it.routing_key === "" ? "" : h("span", {}, " with key ", h("code", {}, it.routing_key)),
    ),
  );
  fill(
    card,
    h("h2", {}, "Bindings"),
    h("ul", {}, rows.slice(0, 20)),
    rows.length > 20 && h("p", {}, `and ${count(rows.length - 20)} more`),
  );
}

/**
 * An argument and a policy can both set the same thing. If `key` is the one that does not count, says which one does.
 *
 * @param {any} queue
 * @param {string} key
 */
function overruled(queue, key) {
  const name = key.replace(/^x-/, "");
  const [own, policy] = [queue.arguments?.[`x-${name}`], queue.effective_policy_definition?.[name]];
  const isArgument = key !== name;
  if (own === undefined || policy === undefined || own === policy || isArgument === isByArgument(queue, name))
    return "";
  const winner = isArgument ? name : `x-${name}`;
  const isSmaller = isLimit(name) && own >= 0 && queue.type !== "stream";
  return isSmaller ? `${winner} applies, since it is smaller` : `${winner} applies`;
}

/**
 * @param {HTMLElement} card
 * @param {any} queue
 * @param {string} [missing] the exchange for its dead letters, if there is none of this name
 */
export function drawRules(card, queue, missing) {
  const all = { ...queue.effective_policy_definition, ...queue.arguments };
  const fate = rule(queue, "dead-letter-strategy") === "at-least-once" ? "wait for it" : "are lost";
  const rows = Object.entries(all).map(([key, value]) => {
    const why = overruled(queue, key);
    const isMissing = why === "" && value === missing && key.endsWith("dead-letter-exchange");
    const shown = h("code", {}, JSON.stringify(value));
    return h(
      "div",
      {},
      h("dt", {}, key),
      h(
        "dd",
        {},
        why && h("small", {}, `${why} `),
        why ? h("s", {}, shown) : shown,
        isMissing && h("small", { class: "failure below" }, `This exchange does not exist: dead letters ${fate}.`),
      ),
    );
  });
  const from = queue.policy ? h("p", {}, "Policy ", h("b", {}, queue.policy)) : null;
  fill(
    card,
    h("h2", {}, "Settings"),
    rows.length === 0 ? h("p", { class: "none" }, "Only defaults.") : h("dl", {}, rows),
    from,
  );
}
