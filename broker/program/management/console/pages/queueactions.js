// The actions for one queue: publish, bind, move and retry messages, pause, set a rate, purge, delete.

import { path, post, remove } from "../api.js";
import { ask, readObject, readWhole, warn } from "../dialogs.js";
import { h, link } from "../dom.js";
import { counted, duration, names } from "../format.js";
import { may } from "../session.js";
import { rule } from "../settings.js";
import { publishForm } from "./messages.js";
import { move } from "./moving.js";
import { exchangeNames } from "./queues.js";

/**
 * Returns the buttons of a queue's page.
 *
 * @param {string} vhost
 * @param {string} name
 * @param {object} page
 * @param {() => any} page.queue the queue as it was shown last
 * @param {() => Promise<void>} page.refresh
 * @param {() => Promise<void>} page.again shows the messages again, too
 * @param {HTMLElement} page.retry the button for dead letters, which the page shows only if there are some
 */
export function queueActions(vhost, name, { queue, refresh, again, retry }) {
  const where = `queues/${path(vhost, name)}`;
  const button = (/** @type {string} */ text, /** @type {() => void} */ act, kind = "") =>
    h("button", { type: "button", class: kind, onclick: act }, text);
  const reads = may("read", vhost, name);
  const place = { vhost, queue: name, again };
  return [
    may("write", vhost, "amq.default") && button("Publish", () => publishForm(vhost, "amq.default", again, name)),
    may("write", vhost, name) && button("Add binding", () => bind(vhost, name, refresh)),
    reads && button("Move messages", () => move(place)),
    reads && retry,
    reads && button("Purge", () => purge(where, queue(), again), "destroys"),
    may("configure", vhost, name) && button("Delete", () => drop(where, queue()), "destroys"),
  ];
}

/**
 * @param {string} vhost
 * @param {string} name
 * @param {() => Promise<void>} refresh
 */
export async function bind(vhost, name, refresh) {
  const exchanges = await exchangeNames(vhost);
  ask({
    title: `Bind ${name} to an exchange`,
    action: "Bind",
    fields: [
      { name: "from", label: "Exchange", choices: exchanges },
      { name: "key", label: "Routing key" },
      { name: "arguments", label: "Arguments", kind: "area", hint: "As JSON, for a headers exchange." },
    ],
    act: async ({ from = "", key, arguments: written = "" }) => {
      const wanted = { routing_key: key, arguments: readObject(written) };
      await post(`bindings/${path(vhost)}/e/${path(from)}/q/${path(name)}`, wanted);
      await refresh();
      return `${name} gets messages from ${from}.`;
    },
  });
}

/**
 * @param {string} where
 * @param {any} queue
 * @param {() => Promise<void>} again
 */
function purge(where, queue, again) {
  ask({
    title: `Purge ${queue.name}?`,
    text: `${counted(queue.messages_ready ?? 0, "ready message")} will be gone for good. Unacknowledged messages stay${queue.messages_dlx > 0 ? ", and so do its waiting dead letters" : ""}.`,
    action: "Purge the queue",
    destroys: true,
    act: async () => {
      await remove(`${where}/contents`);
      await again();
      return `Queue ${queue.name} is empty.`;
    },
  });
}

/**
 * @param {number} [rate]
 * @returns {import("../dialogs.js").Field}
 */
const rateField = (rate) => ({
  name: "rate",
  label: "Rate",
  kind: "number",
  value: String(rate ?? ""),
  hint: "Messages a second, over all consumers. Empty: no limit.",
});

/**
 * Resumes a queue at a rate. Without one, it delivers at full speed.
 *
 * @param {any} queue
 * @param {string} written the rate
 * @param {() => Promise<void>} again
 */
async function resume({ vhost, name, paused }, written, again) {
  const [where, rate] = [`holdfast/queues/${path(vhost, name)}`, readWhole(written, "The rate")];
  if (rate === undefined) {
    await post(`${where}/resume`);
    await again();
    return `Queue ${name} delivers ${paused ? "again" : "at full speed"}.`;
  }
  const { seconds, warnings } = await post(`${where}/resume-at-rate`, { rate });
  warn(warnings);
  await again();
  const backlog = seconds > 0 ? ` Its backlog takes about ${duration(seconds * 1000)}.` : "";
  return `Queue ${name} delivers at most ${counted(rate, "message")} a second.${backlog}`;
}

/**
 * Pauses a queue's deliveries, or resumes them if they are paused.
 *
 * @param {any} queue
 * @param {() => Promise<void>} again
 */
export function pauseOrResume(queue, again) {
  const { vhost, name, paused, messages_ready: ready, delivery_rate_limit: limit } = queue;
  if (paused) {
    ask({
      title: `Resume ${name}?`,
      text: `Consumers get its ${counted(ready ?? 0, "ready message")}.`,
      action: "Resume deliveries",
      fields: [rateField()],
      act: ({ rate = "" }) => resume(queue, rate, again),
    });
    return;
  }
  ask({
    title: `Pause ${name}?`,
    text: [
      "Consumers keep what they have, and get no more until you resume it. Publishing goes on, and TTLs and length limits still drop messages.",
      limit && " This removes its rate.",
    ],
    action: "Pause deliveries",
    act: async () => {
      await post(`holdfast/queues/${path(vhost, name)}/pause`);
      await again();
      return `Queue ${name} is paused.`;
    },
  });
}

/**
 * Sets, changes or removes the delivery rate of a queue that is not paused.
 *
 * @param {any} queue
 * @param {() => Promise<void>} again
 */
export function setRate(queue, again) {
  ask({
    title: `Delivery rate of ${queue.name}`,
    text: "The rate stays until you remove it, or pause the queue. Publishing is not slowed down.",
    action: "Apply",
    fields: [rateField(queue.delivery_rate_limit)],
    act: ({ rate = "" }) => resume(queue, rate, again),
  });
}

/**
 * Says which clients use a queue now, or returns "".
 *
 * @param {any} queue
 */
function useOf(queue) {
  /** @type {Map<string, string>} */
  const clients = new Map();
  for (const { channel_details: it } of queue.publishers ?? []) {
    clients.set(it.connection_name, it.user_provided_name || it.connection_name);
  }
  const [publish, consume] = [clients.size === 1 ? "publishes" : "publish", queue.consumers === 1 ? "gets" : "get"];
  const uses = [
    clients.size > 0 && `${names([...clients.values()])} ${publish} to it`,
    queue.consumers > 0 && `${counted(queue.consumers, "consumer")} ${consume} its messages`,
  ].filter(Boolean);
  return uses.length > 0 ? `It is in use: ${uses.join(", and ")}.` : "";
}

/**
 * @param {string} where
 * @param {any} queue
 * @param {"queue" | "stream"} [kind]
 */
export function drop(where, queue, kind = "queue") {
  const use = useOf(queue);
  const hasDeadLetters = rule(queue, "dead-letter-exchange") !== undefined;
  ask({
    title: `Delete ${queue.name}?`,
    text: [
      use && h("p", {}, h("b", {}, use)),
      queue.partition !== undefined &&
        h("p", {}, h("b", {}, `It is partition ${queue.partition} of a topic or super stream, whose clients need it.`)),
      h("p", {}, `The ${kind}, its bindings and ${counted(queue.messages ?? 0, "message")} will be gone for good.`),
      queue.messages_dlx > 0 &&
        h("p", {}, h("b", {}, `This also deletes ${counted(queue.messages_dlx, "waiting dead letter")}.`)),
      hasDeadLetters &&
        h(
          "p",
          {},
          "Messages that are still in the queue are deleted, not dead-lettered. Earlier dead letters stay in the queues that received them.",
        ),
    ],
    action: `Delete the ${kind}`,
    destroys: true,
    act: async () => {
      await remove(where);
      location.hash = link(`${kind}s`);
      return `${kind === "queue" ? "Queue" : "Stream"} ${queue.name} is deleted.`;
    },
  });
}
