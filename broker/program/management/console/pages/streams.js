// The list of all streams, and the form for a new stream or super stream.

import { get, mustBeNew, path, put } from "../api.js";
import { ask } from "../dialogs.js";
import { h, link, named } from "../dom.js";
import { count, duration, perSecond, size } from "../format.js";
import { declares } from "../session.js";
import { RemoteTable } from "../table.js";
import { state } from "./queues.js";

/** @param {any} stream */
export function tagsOf(stream) {
  const words = [stream.partition !== undefined && `partition ${stream.partition}`, stream.policy].filter(Boolean);
  return words.map((word) => h("span", { class: "tag" }, named(word)));
}

/**
 * Says how much a stream keeps. That is not known for one that a forced recovery has found, until it is declared again.
 *
 * @param {any} stream
 */
export function retentionOf(stream) {
  if (stream.unlimited) return h("span", { class: "state warn" }, "no limit");
  const limits = [
    stream.max_age_ms !== undefined && duration(stream.max_age_ms),
    stream.max_length_bytes !== undefined && size(stream.max_length_bytes),
  ];
  return h("span", { class: "whole" }, limits.filter(Boolean).join(" or ") || "–");
}

export function page() {
  const number = (/** @type {string} */ title, /** @type {string} */ field, format = count) => ({
    title,
    sort: field,
    number: true,
    show: (/** @type {any} */ stream) => format(stream[field]),
  });
  const rate = (/** @type {string} */ title, /** @type {string} */ kind) => ({
    title,
    sort: `message_stats.${kind}_details.rate`,
    number: true,
    show: (/** @type {any} */ stream) => perSecond(stream.message_stats?.[`${kind}_details`]?.rate),
  });
  const table = new RemoteTable({
    where: "holdfast/streams",
    label: "streams",
    finds: "name, virtual host or policy",
    query: "&without_kafka_partitions=true",
    sort: "name",
    empty: "There is no stream yet. A stream keeps its messages, so that many consumers can read and replay them.",
    columns: [
      {
        title: "Stream",
        sort: "name",
        show: (it) => [h("a", { href: link("streams", it.vhost, it.name) }, named(it.name)), " ", ...tagsOf(it)],
      },
      { title: "Vhost", sort: "vhost", show: (stream) => named(stream.vhost) },
      { title: "State", sort: "state", show: state },
      { title: "Keeps", show: retentionOf },
      number("Messages", "messages"),
      number("Size", "message_bytes", size),
      rate("In", "publish"),
      rate("Out", "deliver_get"),
      number("Consumers", "consumers"),
      number("Largest lag", "max_lag"),
    ],
  });
  if (declares()) table.tools.append(h("button", { type: "button", class: "main", onclick: declare }, "New stream"));
  const hint = h(
    "p",
    { class: "path" },
    "The partitions of Kafka topics are under ",
    h("a", { href: link("topics") }, "Topics"),
    ".",
  );
  return {
    element: h("div", { class: "dense" }, h("h1", {}, "Streams"), table.element, hint),
    refresh: () => table.refresh(),
    title: "Streams",
  };
}

async function declare() {
  const vhosts = (await get("vhosts?columns=name")).map((/** @type {any} */ vhost) => vhost.name).filter(declares);
  ask({
    title: "New stream",
    action: "Declare",
    fields: [
      { name: "name", label: "Name", required: true },
      { name: "vhost", label: "Virtual host", choices: vhosts, half: true },
      { name: "partitions", label: "Partitions", kind: "number", half: true, hint: "A number makes a super stream." },
      { name: "age", label: "Keep for", value: "7D", half: true, hint: "Such as 12h, 7D or 1Y. Empty: for ever." },
      { name: "mib", label: "Keep at most", kind: "number", half: true, hint: "MiB of each partition. Empty: all." },
    ],
    act: async ({ vhost = "", name = "", partitions = "", age = "", mib = "" }) => {
      /** @type {Record<string, unknown>} */
      const limits = {};
      if (age.trim() !== "") limits["x-max-age"] = age.trim();
      if (mib !== "") limits["x-max-length-bytes"] = Number(mib) * 2 ** 20;
      if (partitions !== "") {
        await put(`stream/super-streams/${path(vhost, name)}`, { partitions, arguments: limits });
        return `Super stream ${name} is declared. Publish to the exchange ${name}.by-key.`;
      }
      await mustBeNew(`queues/${path(vhost)}`, name, "queue or stream", "A policy can change what a stream keeps.");
      await put(`queues/${path(vhost, name)}`, { durable: true, arguments: { "x-queue-type": "stream", ...limits } });
      location.hash = link("streams", vhost, name);
      return `Stream ${name} is declared.`;
    },
  });
}
