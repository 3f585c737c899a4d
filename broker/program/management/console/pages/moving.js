// Moves messages of a queue, sends dead letters back to the queues that they left, and deletes messages. The user
// chooses the messages. To move or to send back, the user may also name a number of messages, or take all.

import { ApiError, get, path, post } from "../api.js";
import { ask, notice, readWhole } from "../dialogs.js";
import { h } from "../dom.js";
import { count, counted, names } from "../format.js";
import { deathOf, preview } from "./messages.js";
import { queueNames } from "./queues.js";

/** Maximum number of messages that the question before a deletion shows. */
const NAMED = 5;

/**
 * Where the messages are.
 *
 * @typedef {object} ShownQueue
 * @property {string} vhost
 * @property {string} queue
 * @property {() => Promise<void>} again shows the queue and its messages again
 */

/** @param {ShownQueue} place */
const pathOf = ({ vhost, queue }) => `holdfast/queues/${path(vhost, queue)}`;

/**
 * Moves messages. A request ends after some seconds, even if messages are left. It is then repeated for the rest.
 *
 * @param {ShownQueue} place
 * @param {{ count?: number, [field: string]: unknown }} wanted
 */
async function moveAll(place, wanted) {
  const sum = { moved: 0, kept: 0, unroutable: 0 };
  for (;;) {
    const rest = wanted.count === undefined ? wanted : { ...wanted, count: wanted.count - sum.moved };
    const part = await post(`${pathOf(place)}/move`, rest);
    sum.moved += part.moved;
    [sum.kept, sum.unroutable] = [part.kept, part.unroutable];
    if (part.done || part.moved === 0 || sum.moved === wanted.count) break;
    notice(`${counted(sum.moved, "message")} moved so far`);
  }
  return `${counted(sum.moved, "message")} moved.${unroutable(sum)}`;
}

/** @param {{ unroutable?: number }} answer */
function unroutable({ unroutable: stayed = 0 }) {
  return stayed > 0 ? ` ${counted(stayed, "message")} stayed: the queue to send to does not exist.` : "";
}

/** @param {{ missing: number, done: boolean }} answer */
function absent({ missing, done }) {
  if (missing === 0) return "";
  return ` ${counted(missing, "message")} ${done ? "consumed by others meanwhile" : "not found in time: try again"}.`;
}

/**
 * Moves or deletes chosen messages, and says what has become of them.
 *
 * @param {ShownQueue} place
 * @param {"move" | "delete-messages"} what
 * @param {any[]} messages
 * @param {Record<string, unknown>} [wanted]
 */
async function treat(place, what, messages, wanted = {}) {
  const answer = await post(`${pathOf(place)}/${what}`, { ...wanted, messages: messages.map((it) => it.id) });
  await place.again();
  const gone =
    what === "move" ? `${counted(answer.moved, "message")} moved.` : `${counted(answer.deleted, "message")} deleted.`;
  return `${gone}${unroutable(answer)}${absent(answer)}`;
}

/** @param {string} text */
const number = (text) => readWhole(text, "The number of messages");

/**
 * @param {string} vhost
 * @param {string} source
 * @returns {import("../dialogs.js").Field}
 */
export const targetField = (vhost, source) => ({
  name: "queue",
  label: "To queue",
  required: true,
  suggest: queueNames(vhost).then((all) => all.filter((other) => other !== source)),
  hint: `Of the virtual host ${vhost}.`,
});

/**
 * @param {ShownQueue} place
 * @param {any[]} [chosen] without it, all messages or as many as the user says
 */
export function move(place, chosen) {
  const { vhost, queue, again } = place;
  ask({
    title: chosen ? `Move ${counted(chosen.length, "message")} of ${queue}` : `Move messages of ${queue}`,
    action: "Move",
    fields: [
      targetField(vhost, queue),
      ...(chosen ? [] : [{ name: "count", label: "How many", hint: "Leave it empty for all that are there now." }]),
    ],
    act: async ({ queue: to = "", count: most = "" }) => {
      await get(`queues/${path(vhost, to)}?columns=name`).catch((error) => {
        const isMissing = error instanceof ApiError && error.status === 404;
        throw isMissing ? new RangeError(`The virtual host ${vhost} has no queue ${to}.`) : error;
      });
      if (chosen) return treat(place, "move", chosen, { to_queue: to });
      const said = await moveAll(place, { to_queue: to, count: number(most) });
      await again();
      return said;
    },
  });
}

/** @param {ShownQueue} place */
export function retryAll(place) {
  ask({
    title: "Retry dead letters",
    text: `Each message of ${place.queue} goes back to the queue that it left as a dead letter.`,
    action: "Send back",
    fields: [
      { name: "died", label: "Only from queue", hint: "Leave it empty for all." },
      {
        name: "reason",
        label: "Only with reason",
        none: "(any)",
        choices: ["", "rejected", "expired", "maxlen", "delivery_limit"],
      },
      { name: "count", label: "How many", hint: "Leave it empty for all that are there now." },
    ],
    act: async ({ died, reason, count: most = "" }) => {
      const said = await moveAll(place, {
        to_origin: true,
        died_in: died || undefined,
        reason: reason || undefined,
        count: number(most),
      });
      await place.again();
      return said;
    },
  });
}

/**
 * @param {ShownQueue} place
 * @param {any[]} chosen
 */
function retry(place, chosen) {
  const dead = chosen.filter(deathOf);
  const queues = [...new Set(dead.map((it) => deathOf(it)?.queue ?? ""))];
  const others = chosen.length - dead.length;
  const back =
    dead.length === 1
      ? [
          "It goes back to the queue ",
          h("b", {}, queues[0]),
          `, which it left as a dead letter (${deathOf(dead[0])?.reason}).`,
        ]
      : [
          `They go back to the ${queues.length === 1 ? "queue" : "queues"} that they left: `,
          h("b", {}, names(queues)),
          ".",
        ];
  ask({
    title: `Retry ${counted(dead.length, "message")}?`,
    text: [
      h("p", {}, back),
      others > 0 && h("p", {}, `The other ${count(others)} of the chosen ones stay: they are not dead letters.`),
    ],
    action: "Send back",
    act: () => treat(place, "move", dead, { to_origin: true }),
  });
}

/**
 * Lists the first of the messages that are to be deleted.
 *
 * @param {any[]} messages
 * @param {number} [total] number of all, if `messages` has only some
 */
export function doomed(messages, total = messages.length) {
  const item = (/** @type {any} */ message) =>
    h(
      "li",
      {},
      h("span", {}, "Key ", h("code", {}, message.routing_key)),
      h("code", { class: "body" }, preview(message)),
    );
  const shown = messages.slice(0, NAMED);
  return [
    h("ul", { class: "doomed" }, shown.map(item)),
    total > shown.length && h("p", {}, `and ${count(total - shown.length)} more`),
  ];
}

/**
 * @param {ShownQueue} place
 * @param {any[]} chosen
 */
function destroy(place, chosen) {
  const what = counted(chosen.length, "message");
  ask({
    title: `Delete ${what}?`,
    text: [
      h("p", {}, "Gone for good from the queue ", h("b", {}, place.queue), ", and not dead-lettered:"),
      ...doomed(chosen),
    ],
    action: `Delete ${what}`,
    destroys: true,
    act: () => treat(place, "delete-messages", chosen),
  });
}

/**
 * Returns the buttons for chosen messages.
 *
 * @param {ShownQueue} place
 * @param {any[]} chosen
 * @param {string} what the messages in words, for the buttons
 */
export function buttonsFor(place, chosen, what) {
  const button = (/** @type {string} */ verb, /** @type {typeof retry} */ act, kind = "") =>
    h("button", { type: "button", class: kind, onclick: () => act(place, chosen) }, `${verb} ${what}`);
  return [chosen.some(deathOf) && button("Retry", retry), button("Move", move), button("Delete", destroy, "destroys")];
}
