// The actions for a Kafka topic: create, produce, configure, add partitions, delete.

import { get, mustBeNew, path, post, put, remove } from "../api.js";
import { ask, notice, readObject } from "../dialogs.js";
import { link } from "../dom.js";
import { count, counted, names } from "../format.js";
import { declares } from "../session.js";

/** @typedef {import("../dialogs.js").Field} Field */

/**
 * The settings that have an effect, the most common first.
 *
 * @type {Omit<Field, "label">[]}
 */
export const SETTINGS = [
  { name: "cleanup.policy", choices: ["", "delete", "compact", "compact,delete"] },
  { name: "retention.ms", hint: "Milliseconds, 12h or 7d. No limit: -1." },
  { name: "retention.bytes", hint: "Of each partition." },
  { name: "max.message.bytes" },
  { name: "min.insync.replicas" },
  { name: "message.timestamp.type", choices: ["", "CreateTime", "LogAppendTime"] },
  { name: "delete.retention.ms" },
  { name: "min.compaction.lag.ms" },
  { name: "max.compaction.lag.ms" },
  { name: "min.cleanable.dirty.ratio" },
  { name: "segment.ms" },
];
/** How many of them the form for a new topic has, and how many a topic's page always shows. */
export const [IN_NEW_TOPIC, ALWAYS_SHOWN] = [4, 6];
/** @type {Record<string, number>} */
const UNITS_MS = { s: 1000, min: 60_000, h: 3_600_000, d: 86_400_000 };

/** @param {{ vhost: string, name: string }} topic */
export const topicPath = ({ vhost, name }) => `holdfast/topics/${path(vhost, name)}`;

/**
 * @param {Omit<Field, "label">} setting
 * @param {string} value
 * @returns {Field}
 */
function fieldOf(setting, value) {
  const choices = setting.choices && { choices: [...new Set([...setting.choices, value])], none: "(default)" };
  return { ...setting, ...choices, label: setting.name, value, half: true };
}

/**
 * Returns the settings that the user has changed. Null stands for the default.
 *
 * @param {Record<string, string>} written
 * @param {Record<string, string>} before
 */
function changesIn(written, before) {
  /** @type {Record<string, string | null>} */
  const changes = {};
  for (const [name, text] of Object.entries(written)) {
    const [, number, unit = ""] = /^(\d+) *([a-z]+)$/.exec(text.trim().toLowerCase()) ?? [];
    const ms = name.endsWith(".ms") && UNITS_MS[unit];
    const value = ms ? String(Number(number) * ms) : text.trim();
    if (value !== (before[name] ?? "")) changes[name] = value || null;
  }
  return changes;
}

export async function create() {
  const vhosts = (await get("vhosts?columns=name")).map((/** @type {any} */ vhost) => vhost.name).filter(declares);
  ask({
    title: "New topic",
    text: "An empty field stands for the cluster's default.",
    action: "Create",
    fields: [
      { name: "name", label: "Name", required: true },
      { name: "vhost", label: "Virtual host", choices: vhosts, half: true },
      { name: "partitions", label: "Partitions", kind: "number", half: true },
      ...SETTINGS.slice(0, IN_NEW_TOPIC).map((setting) => fieldOf(setting, "")),
    ],
    act: async ({ vhost = "", name = "", partitions, ...settings }) => {
      await mustBeNew(`holdfast/topics/${path(vhost)}`, name, "topic", "You can configure it on its page.");
      const topic = { partitions: partitions ? Number(partitions) : null, config: changesIn(settings, {}) };
      await put(topicPath({ vhost, name }), topic);
      location.hash = link("topics", vhost, name);
      return `Topic ${name} is created.`;
    },
  });
}

/**
 * @param {any} topic
 * @param {() => Promise<void>} then
 */
export async function configure(topic, then) {
  /** @type {any[] | undefined} */
  const all = await get(`${topicPath(topic)}/config`).catch((error) => notice(error.message, "bad"));
  if (!all) return;
  const own = Object.fromEntries(all.filter((it) => it.source === "topic").map((it) => [it.name, it.value]));
  ask({
    title: `Configure ${topic.name}`,
    text: "An empty field stands for the default. Compaction and a lower retention delete records for good.",
    action: "Save",
    fields: SETTINGS.map((setting) => fieldOf(setting, own[setting.name] ?? "")),
    act: async (written) => {
      const changes = changesIn(written, own);
      if (Object.keys(changes).length === 0) return "Nothing has changed.";
      await post(`${topicPath(topic)}/config`, changes);
      await then();
      return `Changed ${names(Object.keys(changes))}.`;
    },
  });
}

/**
 * @param {any} topic
 * @param {() => Promise<void>} then
 */
export function addPartitions(topic, then) {
  ask({
    title: `Add partitions to ${topic.name}`,
    text: `It has ${count(topic.partitions)}, and can never have fewer. Most keys get another partition, so their new records can overtake older ones.`,
    action: "Add",
    fields: [
      { name: "total", label: "New total", kind: "number", required: true, value: String(topic.partitions + 1) },
    ],
    act: async ({ total }) => {
      await put(topicPath(topic), { partitions: Number(total) });
      await then();
      return `${topic.name} has ${counted(Number(total), "partition")}.`;
    },
  });
}

/**
 * @param {any} topic
 * @param {() => Promise<void>} then
 */
export function produce(topic, then) {
  const encodings = ["string", "base64"];
  ask({
    title: `Produce to ${topic.name}`,
    action: "Produce",
    fields: [
      { name: "key", label: "Key", half: true, required: topic.compacted },
      {
        name: "partition",
        label: "Partition",
        kind: "number",
        half: true,
        hint: "Empty: by key, as the Java client does.",
      },
      { name: "value", label: "Value", kind: "area" },
      { name: "key_encoding", label: "Key encoding", choices: encodings, half: true },
      { name: "value_encoding", label: "Value encoding", choices: encodings, half: true },
      { name: "headers", label: "Headers", hint: 'As JSON, such as {"source": "console"}' },
      { name: "tombstone", label: "Tombstone: the value is null", kind: "check" },
    ],
    act: async ({ key, partition, value, headers = "", tombstone, ...chosenEncodings }) => {
      if (tombstone === "true" && value) throw new RangeError("A tombstone has no value.");
      const stored = await post(`${topicPath(topic)}/records`, {
        key: key || null,
        partition: partition ? Number(partition) : null,
        value: tombstone === "true" ? null : value,
        headers: readObject(headers),
        ...chosenEncodings,
      });
      await then();
      return `The record is stored in partition ${stored.partition} at offset ${stored.offset}.`;
    },
  });
}

/** @param {any} topic */
export function drop(topic) {
  const records = topic.messages === undefined ? "records" : counted(topic.messages, "record");
  const groups = topic.group_details.map((/** @type {any} */ it) => it.name);
  ask({
    title: `Delete topic ${topic.name}?`,
    text: [
      `Its ${records} will be gone for good.`,
      groups.length > 0 && ` So will the offsets of ${names(groups)} in it.`,
    ],
    action: "Delete the topic",
    destroys: true,
    act: async () => {
      await remove(topicPath(topic));
      location.hash = link("topics");
      return `Topic ${topic.name} is deleted.`;
    },
  });
}
