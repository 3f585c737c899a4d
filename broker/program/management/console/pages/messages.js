// Shows what is in a message, and a form to publish one.

import { path, post } from "../api.js";
import { ask, readObject } from "../dialogs.js";
import { h } from "../dom.js";
import { count, duration, size } from "../format.js";
import { indentJson } from "../json.js";

/**
 * Everything of a message that the filter looks at, in small letters.
 *
 * @param {any} message
 */
export function textOf(message) {
  const body = message.payload_encoding === "base64" ? "" : message.payload;
  return [message.routing_key, JSON.stringify(message.properties), body].join("\n").toLowerCase();
}

/**
 * @param {any} message
 * @param {import("../dom.js").Child[]} actions
 * @param {string} [note] shown beside its size
 */
export function showMessage(message, actions, note) {
  const { headers = {}, ...properties } = message.properties;
  const table = (/** @type {Record<string, unknown>} */ fields) =>
    h(
      "dl",
      {},
      Object.entries(fields).map(([name, value]) =>
        h("div", {}, h("dt", {}, name), h("dd", {}, typeof value === "string" ? value : JSON.stringify(value))),
      ),
    );
  const died = headers["x-last-death-reason"] ?? headers["x-first-death-reason"];
  const diedIn = headers["x-last-death-queue"] ?? headers["x-first-death-queue"];
  const notes = [
    died && `${died} in ${diedIn}`,
    message.delivery_count > 0 && `delivered ${count(message.delivery_count)} × before`,
    typeof message.expires_in_ms === "number" && `expires in ${duration(message.expires_in_ms)}`,
    typeof message.rests_for_ms === "number" && `next retry in ${duration(message.rests_for_ms)}`,
    note,
  ].filter(Boolean);
  const isCut =
    message.payload_encoding === "string" && new TextEncoder().encode(message.payload).length < message.payload_bytes;
  const cut = isCut ? " (the beginning)" : "";
  const indented = message.payload_encoding === "base64" ? null : indentJson(message.payload);
  const kind = indented !== null ? "as indented JSON" : message.payload_encoding === "base64" ? "as base64" : "as text";
  return h(
    "details",
    {},
    h(
      "summary",
      {},
      h("code", { class: "body" }, preview(message)),
      h("span", { class: "hint" }, [size(message.payload_bytes), ...notes].join(" · ")),
    ),
    h("div", { class: "actions" }, actions),
    h(
      "p",
      {},
      `From ${message.exchange === "" ? "the default exchange" : message.exchange} with key `,
      h("code", {}, message.routing_key),
    ),
    h("h3", {}, `Body, ${kind}${cut}`),
    h("pre", {}, indented ?? message.payload),
    Object.keys(headers).length > 0 && [h("h3", {}, "Headers"), table(headers)],
    Object.keys(properties).length > 0 && [h("h3", {}, "Properties"), table(properties)],
  );
}

/**
 * Returns the queue that a dead letter left last, and the reason. For other messages it is undefined.
 *
 * @param {any} message
 * @returns {{ queue: string, reason: string } | undefined}
 */
export function deathOf(message) {
  const last = message.properties.headers?.["x-death"]?.[0];
  return typeof last?.queue === "string" && typeof last.reason === "string" ? last : undefined;
}

/**
 * Returns the beginning of a body, or what stands for it.
 *
 * @param {any} message
 */
export function preview(message) {
  if (message.payload_bytes === 0) return "(empty)";
  return message.payload_encoding === "base64" ? "(not text)" : message.payload.slice(0, 120);
}

/**
 * @param {string} vhost
 * @param {string} exchange
 * @param {() => Promise<void>} again
 * @param {string} [queue] the only queue that gets the message. Without it, the user chooses the routing key.
 */
export function publishForm(vhost, exchange, again, queue) {
  ask({
    title: queue === undefined ? `Publish to exchange ${exchange}` : `Publish to ${queue}`,
    action: "Publish",
    fields: [
      ...(queue === undefined ? [{ name: "key", label: "Routing key" }] : []),
      { name: "payload", label: "Body", kind: "area" },
      {
        name: "properties",
        label: "Properties",
        kind: "area",
        value: '{"delivery_mode": 2}',
        hint: 'As JSON, with headers as {"headers": {…}}',
      },
    ],
    act: async ({ key: routing_key = queue, payload, properties: written = "" }) => {
      const message = { routing_key, payload, payload_encoding: "string", properties: readObject(written) };
      const { routed } = await post(`exchanges/${path(vhost, exchange)}/publish`, message);
      await again();
      return routed ? "The message is stored." : "No queue is bound for this key: the message is gone.";
    },
  });
}
