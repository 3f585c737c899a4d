// One Kafka topic: its stats, settings, groups, clients, partitions and records.

import { get, path } from "../api.js";
import { button, card, fact, TableCard } from "../cards.js";
import { RateChart, ratesOf } from "../chart.js";
import { fill, h, link, named } from "../dom.js";
import { at, count, duration, perSecond, size } from "../format.js";
import { isMonitor, may } from "../session.js";
import { behindBy, groupLink, groupState } from "./groups.js";
import { byRate, clientOf, rateOf, totalOf } from "./publishers.js";
import { state } from "./queues.js";
import { Records } from "./records.js";
import { ALWAYS_SHOWN, addPartitions, configure, drop, produce, SETTINGS, topicPath } from "./topicactions.js";
import { retention, topicState } from "./topics.js";

/** The kinds of rates in the chart. */
const KINDS = ["publish", "deliver_get"];
/** Past rates take a request for each partition, so a topic with more has none. */
const MAX_WITH_HISTORY = 32;

/**
 * @param {string} vhost
 * @param {string} name
 */
export function page(vhost, name) {
  const where = topicPath({ vhost, name });
  /** @type {any} */
  let topic = null;
  const lines = [
    { name: "in", kind: "one" },
    { name: "out", kind: "two" },
  ];
  const chart = new RateChart(lines, (query) => pastRates(topic, query));
  const [facts, settings] = [card("Overview"), card("Settings")];
  const [groups, clients, partitions] = [groupsCard(vhost), clientsCard(), partitionsCard(vhost)];
  const actions = h("div", { class: "actions" });
  const records = new Records(where);
  records.element.hidden = true;
  const rates = h("section", { class: "card", "aria-label": "Rates" }, h("h2", {}, "Rates"), chart.element);
  const element = h(
    "div",
    {},
    h("p", { class: "path" }, h("a", { href: link("topics") }, "Topics"), ` in virtual host ${vhost}`),
    h("header", { class: "title" }, h("h1", {}, name), actions),
    h("div", { class: "columns" }, facts, rates, settings),
    groups.element,
    records.element,
    clients.element,
    partitions.element,
  );

  /** Offers what the user may do, once the topic is known. */
  function offer() {
    // The partitions of a super stream that no Kafka client has created have permissions of their own.
    const guarded = topic.partition_details.map((/** @type {any} */ it) => it.kafka_topic ?? it.name ?? name);
    records.element.hidden = !guarded.some((/** @type {string} */ it) => may("read", vhost, it));
    fill(
      actions,
      may("write", vhost, name) && button("Produce", () => produce(topic, () => records.refresh())),
      may("configure", vhost, name) && [
        button("Configure", () => configure(topic, refresh)),
        topic.partition_details[0].name !== name && button("Add partitions", () => addPartitions(topic, refresh)),
        button("Delete", () => drop(topic), "destroys"),
      ],
    );
    settings.hidden = !isMonitor() && records.element.hidden && actions.childElementCount === 0;
    records.refresh();
  }

  async function refresh() {
    const [found, isFirst] = [await get(where), topic === null];
    topic = found;
    if (isFirst) offer();
    drawFacts(facts, topic);
    groups.draw([...topic.group_details].sort((one, other) => other.lag - one.lag));
    clients.draw(byRate([...topic.publishers, ...topic.deliveries]));
    partitions.draw(topic.partition_details);
    chart.choice.hidden = topic.partitions > MAX_WITH_HISTORY;
    if (topic.message_stats) chart.add(KINDS.map((kind) => topic.message_stats[`${kind}_details`].rate));
    if (!settings.hidden) drawSettings(settings, await get(`${where}/config`));
  }
  return { element, refresh, title: name };
}

/**
 * Adds up the past rates of the partitions.
 *
 * @param {any} topic
 * @param {string} query
 */
async function pastRates(topic, query) {
  /** @type {any[]} */
  const streams = topic.partitions > MAX_WITH_HISTORY ? [] : topic.partition_details;
  const asked = streams
    .filter((it) => it.name)
    .map((it) => get(`queues/${path(topic.vhost, it.name)}?${query}&columns=message_stats`));
  const all = (await Promise.all(asked)).map((it) => ratesOf(it.message_stats, KINDS));
  const [longest = []] = all.sort((one, other) => other.length - one.length);
  // They all end now, but a partition that was added has fewer.
  return longest.map((sample, place) => ({
    at: sample.at,
    rates: KINDS.map((_, kind) => all.reduce((sum, it) => sum + (it.at(place - longest.length)?.rates[kind] ?? 0), 0)),
  }));
}

/**
 * @param {HTMLElement} element
 * @param {any} topic
 */
function drawFacts(element, topic) {
  fill(
    element,
    h("h2", {}, "Overview"),
    h("p", {}, topicState(topic)),
    h(
      "dl",
      { class: topic.stale_since_ms !== undefined && "old" },
      fact("records", h("b", {}, count(topic.messages))),
      fact("size", size(topic.message_bytes)),
      fact("partitions", count(topic.partitions)),
      fact("replicas", count(topic.replicas)),
      fact("retention", retention(topic)),
    ),
  );
}

/**
 * @param {HTMLElement} element
 * @param {{ name: string, value: string, source: string }[]} all
 */
function drawSettings(element, all) {
  const rows = all.map(({ name, value, source }) => {
    const [place, isOwn] = [SETTINGS.findIndex((it) => it.name === name), source === "topic"];
    if (!isOwn && (place < 0 || place >= ALWAYS_SHOWN)) return null;
    const format = name.endsWith(".ms") ? duration : name.endsWith(".bytes") ? size : null;
    const note = place < 0 ? "no effect" : format && (Number(value) < 0 ? "no limit" : format(Number(value)));
    return fact(name, [h(isOwn ? "b" : "span", {}, value), note && h("small", {}, ` (${note})`)]);
  });
  fill(element, h("h2", {}, "Settings"), h("dl", {}, rows));
}

const groupsCard = (/** @type {string} */ vhost) =>
  new TableCard({
    title: "Consumer groups",
    columns: ["Group", "State", "Lag", "Behind by"],
    texts: 2,
    row: (it) => [
      [isMonitor() || may("read", vhost, it.name) ? groupLink(vhost, it.name) : named(it.name)],
      [groupState(it)],
      [count(it.lag)],
      [behindBy(it)],
    ],
    empty: "No group has committed an offset in it.",
  });

const clientsCard = () =>
  new TableCard({
    title: "Clients",
    columns: ["Client", "User", "Role", "Rate", "Records"],
    texts: 3,
    row: (it) => [
      clientOf(it.channel_details),
      [named(it.channel_details.user)],
      ["publish" in it.stats ? "producer" : "consumer"],
      [perSecond(rateOf(it))],
      [count(totalOf(it))],
    ],
    empty: `No connected Kafka client${isMonitor() ? "" : " of yours"} has produced or fetched its records.`,
  });

const partitionsCard = (/** @type {string} */ vhost) =>
  new TableCard({
    title: "Partitions",
    columns: ["Partition", "State", "Leader", "First offset", "End offset", "Records", "Size", "In", "Out"],
    texts: 3,
    row: (it) => [
      [it.name ? h("a", { href: link("streams", vhost, it.name) }, it.partition) : it.partition],
      it.name ? state(it) : [h("span", { class: "state bad" }, "deleted")],
      [named(it.leader)],
      [it.first_offset ?? "–"],
      [it.next_offset ?? "–"],
      [count(it.messages)],
      [size(it.message_bytes)],
      ...KINDS.map((kind) => [perSecond(at(it, `message_stats.${kind}_details.rate`))]),
    ],
    empty: "None.",
  });
