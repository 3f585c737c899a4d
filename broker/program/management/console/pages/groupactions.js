// The actions for a consumer group: reset its offsets after a preview, and delete it.

import { get, path, post, remove } from "../api.js";
import { TableCard } from "../cards.js";
import { ask } from "../dialogs.js";
import { h, link, named } from "../dom.js";
import { count, counted, readTime, TIME_EXAMPLE } from "../format.js";
import { readPartitions } from "./records.js";

/** @param {{ vhost: string, name: string }} group */
export const groupPath = ({ vhost, name }) => `holdfast/groups/${path(vhost, name)}`;

/** @param {{ members: number }} group */
const stopFirst = ({ members }) =>
  members > 0 && h("p", { class: "warn" }, `The group has ${counted(members, "member")}. Stop its consumers first.`);

/** @param {string} text */
function readTarget(text) {
  if (/^(earliest|latest)$/i.test(text)) return { to: text.toLowerCase() };
  if (/^\d+$/.test(text)) return { to: Number(text) };
  if (/^[+-]\d+$/.test(text)) return { shift_by: Number(text) };
  if (/^\d{4}-/.test(text)) return { to_ms: readTime(text) };
  throw new RangeError("Write earliest, latest, a time, an offset or a shift.");
}

/**
 * @param {any} group
 * @param {() => Promise<void>} then
 */
export function resetOffsets(group, then) {
  const topics = get(`holdfast/topics/${path(group.vhost)}?columns=name`).then((/** @type {any[]} */ all) => [
    ...new Set([...group.topics, ...all.map((it) => it.name)]),
  ]);
  ask({
    title: `Reset offsets of ${group.name}`,
    text: stopFirst(group),
    action: "Preview",
    fields: [
      {
        name: "to",
        label: "To",
        required: true,
        suggest: ["earliest", "latest"],
        hint: `earliest, latest, a local time such as ${TIME_EXAMPLE}, an offset, or a shift such as -100 or +1.`,
      },
      { name: "topic", label: "Topic", suggest: topics, half: true, hint: "Empty: all of the group." },
      { name: "partitions", label: "Partitions", half: true, hint: "Such as 0,3. Empty: all." },
    ],
    act: async ({ to = "", topic = "", partitions }) => {
      const scope = { topic: topic.trim() || null, partitions: readPartitions(partitions) };
      const request = { ...readTarget(to.trim()), ...scope, dry_run: true };
      confirmReset(group, await post(`${groupPath(group)}/reset-offsets`, request), then);
    },
  });
}

/**
 * Sends the offsets of the preview, so that records which arrive meanwhile are not skipped unseen.
 *
 * @param {any} group
 * @param {{ members: number, partitions: any[] }} preview
 * @param {() => Promise<void>} then
 */
function confirmReset(group, preview, then) {
  const changeOf = (/** @type {any} */ it) => it.new_offset - Math.max(it.offset ?? 0, it.first_offset);
  const sum = (/** @type {number} */ sign) =>
    preview.partitions.reduce((all, it) => all + Math.max(0, sign * changeOf(it)), 0);
  const changes = new TableCard({
    title: "Offsets",
    columns: ["Partition", "Now", "New", "Change"],
    texts: 1,
    row: (it) => [
      [named(`${it.topic}:${it.partition}`)],
      [it.offset ?? "none"],
      [h("b", {}, it.new_offset)],
      [changeOf(it) > 0 && "+", count(changeOf(it))],
    ],
    empty: "None.",
  });
  changes.draw(preview.partitions);
  ask({
    title: `Reset offsets of ${group.name}?`,
    text: [
      stopFirst(preview),
      sum(-1) > 0 && h("p", {}, `The group will read up to ${counted(sum(-1), "record")} again.`),
      sum(1) > 0 && h("p", { class: "bad" }, `The group will skip up to ${counted(sum(1), "record")}.`),
      changes.element,
    ],
    action: "Reset the offsets",
    destroys: true,
    act: async () => {
      // A topic can be named `constructor`.
      const offsets = Object.create(null);
      for (const { topic, partition, new_offset: offset } of preview.partitions) {
        offsets[topic] ??= {};
        offsets[topic][partition] = offset;
      }
      await post(`${groupPath(group)}/reset-offsets`, { offsets });
      await then();
      return `The offsets of ${counted(preview.partitions.length, "partition")} are reset.`;
    },
  });
  // An Enter that was meant for the preview must not confirm it.
  /** @type {HTMLElement | null} */ (changes.element.querySelector(".scrolls"))?.focus();
}

/** @param {any} group */
export function drop(group) {
  ask({
    title: `Delete group ${group.name}?`,
    text: [
      stopFirst(group),
      h(
        "p",
        {},
        "Its offsets will be gone for good. If its consumers return, their auto.offset.reset decides where they begin.",
      ),
    ],
    action: "Delete the group",
    destroys: true,
    act: async () => {
      await remove(groupPath(group));
      location.hash = link("groups");
      return `Group ${group.name} is deleted.`;
    },
  });
}
