// The list of Kafka's consumer groups.

import { h, link, named } from "../dom.js";
import { count, duration } from "../format.js";
import { numberColumn, RemoteTable } from "../table.js";
import { topicLink } from "./topics.js";

const TOPICS_IN_CELL = 3;

export const groupLink = (/** @type {string} */ vhost, /** @type {string} */ name) =>
  h("a", { href: link("groups", vhost, name) }, named(name));

/** @param {any} it anything with a lag */
export const behindBy = (it) => (it.lag > 0 ? duration(it.lag_ms) : "–");

/**
 * The pages of topics and streams know only whether a group has members. So all pages use these words, not Kafka's.
 *
 * @param {any} group with Kafka's `state`, or else with `active`
 */
export function groupState({ state, active, lag }) {
  const shown = (/** @type {string} */ level, /** @type {string} */ text) =>
    h("span", { class: `state ${level}`, title: state && `Kafka's state: ${state}` }, text);
  if (state ? state === "Stable" : active) return shown("good", "active");
  return state && state !== "Empty" ? shown("warn", "rebalancing") : shown(lag > 0 ? "warn" : "", "no members");
}

/** @param {{ vhost: string, topics: string[] }} group */
export const topicsOf = ({ vhost, topics }) => [
  ...topics.slice(0, TOPICS_IN_CELL).map((name) => h("div", {}, topicLink(vhost, name))),
  topics.length > TOPICS_IN_CELL && `and ${count(topics.length - TOPICS_IN_CELL)} more`,
];

export function page() {
  const table = new RemoteTable({
    where: "holdfast/groups",
    label: "groups",
    finds: "name or virtual host",
    sort: "lag",
    descending: true,
    empty: "There is no consumer group yet. One appears when a Kafka consumer joins it or commits an offset.",
    columns: [
      { title: "Group", sort: "name", show: (it) => groupLink(it.vhost, it.name) },
      { title: "Vhost", sort: "vhost", show: (it) => named(it.vhost) },
      { title: "State", sort: "state", show: groupState },
      { title: "Topics", show: topicsOf },
      numberColumn("Members", "members"),
      numberColumn("Lag", "lag"),
      { title: "Behind by", sort: "lag_ms", number: true, show: behindBy },
    ],
  });
  return {
    element: h("div", { class: "stacks" }, h("h1", {}, "Groups"), table.element),
    refresh: () => table.refresh(),
    title: "Groups",
  };
}
