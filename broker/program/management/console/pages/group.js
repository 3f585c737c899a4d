// One consumer group: its state, its members with their assignments, and its lag in each partition.

import { get } from "../api.js";
import { button, card, fact, TableCard } from "../cards.js";
import { fill, h, link, named } from "../dom.js";
import { drawFindings } from "../findings.js";
import { count, names } from "../format.js";
import { may } from "../session.js";
import { drop, groupPath, resetOffsets } from "./groupactions.js";
import { behindBy, groupState, topicsOf } from "./groups.js";
import { topicLink } from "./topics.js";

/** A member's row names this many topics, and this many partitions of each. */
const ASSIGNED_IN_CELL = 12;

/**
 * @param {string} vhost
 * @param {string} name
 */
export function page(vhost, name) {
  /** @type {any} */
  let group = null;
  const advice = h("ul", { class: "card wide attention", "aria-label": "What needs you", hidden: true });
  const [facts, lag, actions] = [card("Overview"), card("Lag"), h("div", { class: "actions" })];
  const members = new TableCard({
    title: "Members",
    columns: ["Client", "Host", "Assignment"],
    texts: 3,
    row: (it) => [
      [
        named(it.client_id),
        " ",
        it.instance_id && h("span", { class: "tag" }, named(it.instance_id)),
        h("small", { class: "below" }, named(it.id)),
      ],
      [named(it.host)],
      assignmentOf(it),
    ],
    empty: "None. Its consumers have stopped, or they assign their partitions themselves.",
  });
  const partitions = new TableCard({
    title: "Partitions",
    columns: ["Topic", "Partition", "Client", "Committed offset", "End offset", "Lag", "Behind by"],
    texts: 3,
    row: (it) => [
      [topicLink(vhost, it.topic)],
      [it.partition],
      [named(it.client_id) ?? "–"],
      [it.offset ?? "none"],
      [it.next_offset ?? "–"],
      [count(it.lag)],
      [behindBy(it)],
    ],
    empty: "It has neither offsets nor assigned partitions.",
  });
  const element = h(
    "div",
    {},
    h("p", { class: "path" }, h("a", { href: link("groups") }, "Groups"), ` in virtual host ${vhost}`),
    h("header", { class: "title" }, h("h1", {}, name), actions),
    advice,
    h("div", { class: "columns" }, facts, lag),
    members.element,
    partitions.element,
  );

  async function refresh() {
    [group] = await Promise.all([
      get(groupPath({ vhost, name })),
      drawFindings(advice, { type: "group", vhost, name }),
    ]);
    if (actions.childElementCount === 0) {
      const mayRead = may("read", vhost, name);
      fill(
        actions,
        mayRead && button("Reset offsets", () => resetOffsets(group, refresh)),
        (mayRead || may("configure", vhost, name)) && button("Delete", () => drop(group), "destroys"),
      );
    }
    fill(
      facts,
      h("h2", {}, "Overview"),
      h(
        "dl",
        {},
        fact("state", groupState(group)),
        fact("protocol", group.protocol),
        fact("assignor", group.assignor || "–"),
      ),
    );
    fill(
      lag,
      h("h2", {}, "Lag"),
      h(
        "dl",
        {},
        fact("records", h("b", {}, count(group.lag))),
        fact("behind by", behindBy(group)),
        fact("topics", topicsOf(group)),
      ),
    );
    members.draw(group.member_details);
    partitions.draw(group.partition_details);
  }
  return { element, refresh, title: name };
}

/** @param {{ assignment: Record<string, number[]> }} member */
function assignmentOf({ assignment }) {
  const topics = Object.entries(assignment);
  const rows = topics.slice(0, ASSIGNED_IN_CELL).map(([topic, partitions]) => {
    const sorted = partitions.sort((one, other) => one - other).map(String);
    return h("div", {}, named(topic), `: ${names(sorted, sorted.length, ASSIGNED_IN_CELL)}`);
  });
  return topics.length === 0
    ? ["none"]
    : [...rows, topics.length > rows.length && `and ${count(topics.length - rows.length)} more`];
}
