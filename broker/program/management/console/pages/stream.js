// One stream: its offsets, its consumers with their lag, its messages, and the actions for it.

import { get, path } from "../api.js";
import { card, fact } from "../cards.js";
import { RateChart, ratesOf } from "../chart.js";
import { fill, h, link, named } from "../dom.js";
import { count, duration, moment, perSecond, size } from "../format.js";
import { stateOf } from "../majority.js";
import { may } from "../session.js";
import { groupLink, groupState } from "./groups.js";
import { byRate, clientOf, drawPublishers, rateOf, table } from "./publishers.js";
import { drawAdvice, drawBindings, drawCopies, drawRules } from "./queue.js";
import { state } from "./queues.js";
import { offsetActions, streamActions } from "./streamactions.js";
import { StreamMessages } from "./streammessages.js";
import { retentionOf, tagsOf } from "./streams.js";
import { topicLink } from "./topics.js";

/** Maximum number of consumers, and of names, that are listed. Those with the largest lag come first. */
const LISTED = 50;
/** The kinds of rates in the chart. */
const KINDS = ["publish", "deliver_get"];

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
    ],
    async (query) => ratesOf((await get(`${where}?${query}`)).message_stats, KINDS),
  );
  const advice = h("ul", { class: "card wide attention", "aria-label": "What needs you", hidden: true });
  const [facts, copies, publishers] = [card("Figures"), card("Replicas"), card("Publishers", "card wide")];
  const [offsets, consumers] = [card("Named consumers", "card wide"), card("Consumers", "card wide")];
  const [bindings, rules] = [card("Bindings"), card("Settings")];
  const messages = may("read", vhost, name) ? new StreamMessages(vhost, name) : null;
  /** @type {any} */
  let stream = { name };
  const again = async () => {
    await refresh();
    await messages?.refresh();
  };
  const actions = streamActions(vhost, name, { stream: () => stream, refresh, again });
  const element = h(
    "div",
    {},
    h("p", { class: "path" }, h("a", { href: link("streams") }, "Streams"), ` in virtual host ${vhost}`),
    h("header", { class: "title" }, h("h1", {}, name), h("div", { class: "actions" }, actions)),
    advice,
    h(
      "div",
      { class: "columns" },
      facts,
      h("section", { class: "card", "aria-label": "Rates" }, h("h2", {}, "Rates"), chart.element),
      copies,
    ),
    offsets,
    consumers,
    publishers,
    h("div", { class: "columns" }, bindings, rules),
    messages?.element,
  );

  async function refresh() {
    const [found, bound] = await Promise.all([get(where), get(`${where}/bindings`)]);
    stream = found;
    if (stream.type !== "stream") {
      if (element.isConnected) location.replace(link("queues", vhost, name));
      return;
    }
    drawFacts(facts, stream);
    drawCopies(copies, stream);
    drawConsumers(consumers, stream);
    drawPublishers(publishers, stream, []);
    drawBindings(bindings, bound);
    drawRules(rules, stream);
    if (stream.message_stats && stateOf(stream) !== "slow") {
      chart.add(KINDS.map((kind) => stream.message_stats[`${kind}_details`].rate));
    }
    const query = `page=1&page_size=${LISTED}&sort=lag&sort_reverse=true`;
    const names = stream.named_consumers > 0 && (await get(`holdfast/streams/${path(vhost, name)}/consumers?${query}`));
    drawOffsets(offsets, stream, names ? names.items : [], refresh);
    await drawAdvice(advice, stream);
  }
  return { element, refresh, title: name, start: async () => messages?.refresh() };
}

/**
 * The Kafka group that a named consumer stands for, or "".
 *
 * @param {{ name: string }} consumer
 */
const groupOf = ({ name }) => (name.startsWith("kafka:") ? name.slice("kafka:".length) : "");

/**
 * @param {HTMLElement} card
 * @param {any} stream
 */
function drawFacts(card, stream) {
  fill(
    card,
    h("h2", {}, "Figures"),
    h("p", {}, ...state(stream), " ", ...tagsOf(stream)),
    h(
      "dl",
      { class: stream.stale_since_ms !== undefined && "old" },
      stream.kafka_topic && fact("topic", topicLink(stream.vhost, stream.kafka_topic)),
      fact("messages", h("b", {}, count(stream.messages))),
      fact("size", size(stream.message_bytes)),
      fact("keeps", retentionOf(stream)),
      fact("first offset", stream.first_offset ?? "–"),
      fact("next offset", stream.next_offset ?? "–"),
      fact("oldest", moment(stream.first_arrival_ms)),
      fact("newest", moment(stream.last_arrival_ms)),
    ),
  );
}

/**
 * @param {HTMLElement} card
 * @param {any} stream
 * @param {any[]} names
 * @param {() => Promise<void>} refresh
 */
function drawOffsets(card, stream, names, refresh) {
  const mayChange = may("read", stream.vhost, stream.name);
  const row = (/** @type {any} */ it) => [
    [groupOf(it) ? groupLink(stream.vhost, groupOf(it)) : named(it.name)],
    [
      groupOf(it)
        ? groupState(it)
        : h("span", { class: it.active ? "state good" : "state" }, it.active ? "active" : "no consumer"),
      it.waiting > 0 && h("small", { class: "whole" }, `${count(it.waiting)} waiting`),
    ],
    [it.offset],
    [count(it.lag)],
    [it.lag > 0 ? duration(it.lag_ms) : "–"],
    ...(mayChange ? [groupOf(it) ? ["Kafka group"] : offsetActions(it, refresh)] : []),
  ];
  const titles = ["Name", "State", "Stored offset", "Lag", "Behind by", ...(mayChange ? ["Actions"] : [])];
  const none =
    stream.named_consumers === undefined
      ? "They are not known while the stream's leader does not respond."
      : "None. With x-stream-automatic-offset-tracking, a consumer's offset is stored under its tag.";
  const more = stream.named_consumers - names.length;
  fill(
    card,
    h("h2", {}, `Named consumers (${count(stream.named_consumers)})`),
    names.length === 0 ? h("p", { class: "none" }, none) : table(titles, 2, names.map(row)),
    more > 0 && h("p", {}, `and ${count(more)} more, with less lag`),
  );
}

/**
 * @param {HTMLElement} card
 * @param {any} stream
 */
function drawConsumers(card, stream) {
  /** @type {any[]} */
  const consumers = [...(stream.consumer_details ?? [])];
  consumers.sort((one, other) => (other.offset_lag ?? -1) - (one.offset_lag ?? -1));
  const row = (/** @type {any} */ it) => [
    clientOf(it.channel_details),
    [h("span", { class: "long" }, it.consumer_tag)],
    [it.offset ?? "waits"],
    [count(it.offset_lag)],
    [count(it.prefetch_count)],
    [count(it.messages_unacknowledged)],
  ];
  const titles = ["Client", "Tag", "Next offset", "Lag", "Prefetch", "Unacked"];
  // Kafka has no channels.
  const fetchers = byRate(stream.deliveries).filter((it) => it.channel_details.number === 0);
  // Users without the tag `monitoring` see only their own consumers.
  const more =
    Math.max(stream.consumers ?? 0, consumers.length) -
    Math.min(consumers.length, LISTED) -
    Math.min(fetchers.length, LISTED);
  const fetcher = (/** @type {any} */ it) => [clientOf(it.channel_details), [perSecond(rateOf(it))]];
  fill(
    card,
    h("h2", {}, `Consumers (${count(stream.consumers)})`),
    fetchers.length > 0 && table(["Kafka client", "Rate"], 1, fetchers.slice(0, LISTED).map(fetcher)),
    consumers.length > 0 && table(titles, 2, consumers.slice(0, LISTED).map(row)),
    stream.consumers === 0 &&
      consumers.length + fetchers.length === 0 &&
      h("p", { class: "none" }, "Nobody reads it now."),
    more > 0 &&
      h(
        "p",
        {},
        consumers.length + fetchers.length > 0
          ? `and ${count(more)} more`
          : "They belong to other users, or are idle Kafka clients.",
      ),
  );
}
