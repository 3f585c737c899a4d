// The list of Kafka topics.

import { button } from "../cards.js";
import { h, link, named } from "../dom.js";
import { count, counted, duration, perSecond, size } from "../format.js";
import { declares } from "../session.js";
import { numberColumn, RemoteTable } from "../table.js";
import { create } from "./topicactions.js";

export const topicLink = (/** @type {string} */ vhost, /** @type {string} */ name) =>
  h("a", { href: link("topics", vhost, name) }, named(name));

/** @param {any} topic */
export function topicState({ offline_partitions: offline, under_replicated_partitions: short }) {
  if (offline > 0) return h("span", { class: "state bad" }, `${counted(offline, "partition")} offline`);
  if (short > 0) return h("span", { class: "state warn" }, `${count(short)} under-replicated`);
  return h("span", { class: "state good" }, "running");
}

/** @param {any} topic */
export function retention({ compacted, max_age_ms: age, max_length_bytes: bytes }) {
  const limits = [compacted && "compacted", age !== undefined && duration(age), bytes !== undefined && size(bytes)];
  const parts = limits.filter(Boolean).flatMap((limit) => [", ", h("span", { class: "whole" }, limit)]);
  return parts.length > 0 ? h("span", {}, parts.slice(1)) : h("span", { class: "state warn" }, "no limit");
}

export function page() {
  const table = new RemoteTable({
    where: "holdfast/topics",
    label: "topics",
    finds: "name or virtual host",
    sort: "name",
    empty: "There is no Kafka topic yet.",
    columns: [
      { title: "Topic", sort: "name", show: (it) => topicLink(it.vhost, it.name) },
      { title: "Vhost", sort: "vhost", show: (it) => named(it.vhost) },
      { title: "State", sort: "offline_partitions", show: topicState },
      { title: "Retention", show: retention },
      numberColumn("Partitions", "partitions"),
      numberColumn("Records", "messages"),
      numberColumn("Size", "message_bytes", size),
      numberColumn("In", "message_stats.publish_details.rate", perSecond),
      numberColumn("Out", "message_stats.deliver_get_details.rate", perSecond),
      numberColumn("Groups", "groups"),
      numberColumn("Largest lag", "max_lag"),
    ],
  });
  if (declares()) table.tools.append(button("New topic", create, "main"));
  return {
    element: h("div", { class: "stacks dense" }, h("h1", {}, "Topics"), table.element),
    refresh: () => table.refresh(),
    title: "Topics",
  };
}
