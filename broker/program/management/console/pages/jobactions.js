// The dialogs that start, resume and cancel jobs. A job parks, unparks, moves, retries or deletes messages of a queue.

import { ApiError, path, post, remove } from "../api.js";
import { ask, readWhole, showField, warn } from "../dialogs.js";
import { h } from "../dom.js";
import { counted } from "../format.js";
import { isAdministrator, may, session } from "../session.js";
import { parkedFrom, parkedName } from "../settings.js";
import { doomed, targetField } from "./moving.js";

/** @typedef {"park" | "unpark" | "move" | "retry" | "delete"} Action */
/** @typedef {{ selector?: string | null, body_contains?: string | null }} Filter */

/**
 * The messages that a job is to take.
 *
 * @typedef {object} Choice
 * @property {Filter} filter
 * @property {number} [count] the job takes no more than this
 * @property {any[]} [sample] some of them
 * @property {boolean} [isListed] it is the one message of the sample
 */

/** @type {Record<Action, string>} */
export const VERBS = { park: "Park", unpark: "Unpark", move: "Move", retry: "Retry", delete: "Delete" };

/** @type {import("../dialogs.js").Field} */
const CONSENT = {
  name: "unsafe",
  label: "Allow an unsafe target",
  kind: "check",
  hint: "I accept that the target may lose or drop these messages.",
};

/** @type {import("../dialogs.js").Field} */
const CLOSE_CONSUMERS = {
  name: "close",
  label: "Close consumers",
  kind: "check",
  hint: "Closes the connection of a consumer that holds a match. Its other messages are delivered again, so work may be repeated.",
};

/** @type {import("../dialogs.js").Field} */
const RATE = { name: "rate", label: "Rate", kind: "number", hint: "Messages a second. Empty: as fast as possible." };

/**
 * @param {Action} action
 * @param {string} vhost
 * @param {string} source the queue that the messages leave
 */
export function mayRun(action, vhost, source) {
  return (
    may("read", vhost, source) &&
    (action === "delete" || may("write", vhost, "amq.default")) &&
    (action !== "park" || may("configure", vhost, parkedName(source)))
  );
}

/** @param {any} job */
export const mayCancel = ({ vhost, queue, user }) => may(user === session()?.user ? "read" : "configure", vhost, queue);

/**
 * Says which messages a filter selects, as the end of a sentence.
 *
 * @param {Filter} filter
 */
export function filterText({ selector, body_contains: text }) {
  if (!selector && !text) return ["all messages"];
  return [
    "messages",
    ...(selector ? [" that match ", h("code", {}, selector)] : []),
    ...(text ? [" with ", h("code", {}, text), " in the body"] : []),
  ];
}

/**
 * Offers the consent if the broker has rejected a target as unsafe.
 *
 * @param {unknown} error
 * @returns {never}
 */
function offerConsent(error) {
  if (error instanceof ApiError && error.message.endsWith("allow an unsafe target")) showField(CONSENT.name, true);
  throw error;
}

/**
 * @param {Action} action
 * @param {any} queue
 */
function fateOf(action, queue) {
  const bold = (/** @type {string | undefined} */ name) => h("b", {}, name);
  return {
    park: ["Parked messages wait in ", bold(parkedName(queue.name)), " until you unpark them. They do not expire."],
    unpark: ["Unparked messages go back to the end of ", bold(parkedFrom(queue)), "."],
    move: ["A message leaves ", bold(queue.name), " only when the target has stored it."],
    retry: ["Each dead letter goes back to the queue that it left. Other messages stay."],
    delete: ["Gone for good from the queue ", bold(queue.name), ", and not dead-lettered:"],
  }[action];
}

/**
 * @param {Action} action
 * @param {any} queue the one that the messages leave
 * @param {Choice} choice
 * @param {() => Promise<void>} refresh
 */
export function startJob(action, queue, { filter, count, sample = [], isListed = false }, refresh) {
  const { vhost, name } = queue;
  const deletes = action === "delete";
  const what = `${VERBS[action]} ${count === undefined ? "messages" : counted(count, "message")}`;
  const hasGroups = queue.arguments?.["x-message-group-by"] !== undefined;
  const order = "The queue has message groups. Messages that leave a group are overtaken by the rest of it.";
  ask({
    title: `${what} of ${name}?`,
    text: [
      !isListed && h("p", {}, "This takes ", filterText(filter), "."),
      h("p", {}, fateOf(action, queue)),
      ...(deletes ? doomed(sample, count) : []),
      queue.messages_unacknowledged > 0 &&
        h("p", {}, "A match that a consumer holds is taken when it returns. An earlier acknowledgement wins."),
      hasGroups && !deletes && h("p", { class: "warn" }, h("b", {}, order)),
    ],
    action: what,
    destroys: deletes,
    fields: [
      ...(action === "move" ? [targetField(vhost, name)] : []),
      ...(isListed ? [] : [RATE]),
      ...(isAdministrator() ? [CLOSE_CONSUMERS] : []),
      { ...CONSENT, hidden: true },
    ],
    act: async ({ queue: to, rate = "", close, unsafe }) => {
      const addressed = action === "unpark" ? (parkedFrom(queue) ?? name) : name;
      const { warnings } = await post(`holdfast/queues/${path(vhost, addressed)}/jobs`, {
        action,
        ...filter,
        count,
        to_queue: to,
        rate: readWhole(rate, "The rate"),
        close_consumers: close === "true",
        allow_unsafe_target: unsafe === "true",
        execute: deletes,
      }).catch(offerConsent);
      warn(warnings);
      // The job runs even if this fails, so the dialog must not invite a second one.
      await refresh().catch(() => {});
      return "The job has started. It goes on if you leave this page.";
    },
  });
  // A consent is for one target.
  document.getElementById("field-queue")?.addEventListener("input", () => showField(CONSENT.name, false));
}

/** @param {any} job */
const pathOf = ({ vhost, queue, id }) => `holdfast/queues/${path(vhost, queue, "jobs", id)}`;

/**
 * @param {any} job
 * @param {() => Promise<void>} refresh
 */
export function resumeJob(job, refresh) {
  ask({
    title: `Resume the job on ${job.queue}?`,
    text: [
      h("p", {}, `It is paused, since ${job.reason}.`),
      h("p", {}, `It goes on to ${job.action} `, filterText(job), ", with your permissions."),
    ],
    action: "Resume the job",
    destroys: job.action === "delete",
    // Each dead letter has its own target, so the broker cannot reject one beforehand.
    fields: [{ ...CONSENT, hidden: job.action !== "retry" }],
    act: async ({ unsafe }) => {
      await post(`${pathOf(job)}/resume`, { allow_unsafe_target: unsafe === "true" }).catch(offerConsent);
      await refresh();
      return "The job is resumed.";
    },
  });
}

/**
 * @param {any} job
 * @param {() => Promise<void>} refresh
 */
export function cancelJob(job, refresh) {
  ask({
    title: `Cancel the job on ${job.queue}?`,
    text: "What it has done is not undone. The other messages stay in the queue.",
    action: "Cancel the job",
    dismissal: "Keep the job",
    act: async () => {
      await remove(pathOf(job));
      await refresh();
    },
  });
}
