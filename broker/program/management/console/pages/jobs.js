// The jobs of a queue and of its parked queue: how far each is, and what holds it up.

import { get, path } from "../api.js";
import { button } from "../cards.js";
import { fill, h, link } from "../dom.js";
import { count, counted, moment, perSecond } from "../format.js";
import { cancelJob, filterText, mayCancel, mayRun, resumeJob, VERBS } from "./jobactions.js";

/** Maximum number of jobs that are listed. Unfinished ones come first. */
const SHOWN = 5;
/** @type {Record<string, string>} */
const FATES = { park: "parked in ", unpark: "moved to ", move: "moved to ", retry: "sent back", delete: "deleted" };
/** @type {Record<string, string>} */
const LEVELS = { running: "good", done: "good", paused: "warn" };
const OTHER_COUNTS = {
  under_way: "under way",
  held_by_consumers: "held by consumers",
  consumed: "settled by consumers first",
  kept: "kept, since they have no origin or another user's user_id",
};

/** @param {any} job */
const hasEnded = (job) => job.ended_ms !== null;

/**
 * A job ends at the end of the queue, or when it has its count.
 *
 * @param {any} job
 */
function progressOf({ examined, total, done, count: most }) {
  return Math.max(examined / Math.max(total, 1), most ? done / most : 0);
}

/**
 * @param {any} job
 * @param {() => Promise<void>} refresh
 */
function row(job, refresh) {
  const { vhost, queue, state, to_queue: target } = job;
  const action = /** @type {import("./jobactions.js").Action} */ (job.action);
  const counts = [
    !hasEnded(job) && `${count(job.examined)} of ${count(job.total)} examined`,
    ...Object.entries(OTHER_COUNTS).map(([field, what]) => job[field] > 0 && `${count(job[field])} ${what}`),
  ].filter(Boolean);
  const why = job.reason ? `It is ${state}, since ${job.reason}.` : job.waits_for && `It waits for ${job.waits_for}.`;
  const notes = [
    `Job ${job.id} of ${job.user}`,
    job.count && `at most ${counted(job.count, "message")}`,
    job.rate && `at most ${perSecond(job.rate)}`,
    hasEnded(job) ? `ended ${moment(job.ended_ms)}` : `started ${moment(job.started_ms)}`,
  ].filter(Boolean);
  return h(
    "li",
    {},
    h(
      "div",
      {},
      h("span", { class: `state ${LEVELS[state] ?? ""}` }, state),
      " ",
      h("b", {}, VERBS[action]),
      " ",
      filterText(job),
      !hasEnded(job) && h("progress", { "aria-label": "Progress of the job", value: progressOf(job) }),
      h(
        "p",
        {},
        `${counted(job.done, "message")} ${FATES[action]}`,
        target && h("a", { href: link("queues", vhost, target) }, target),
        counts.map((text) => `, ${text}`),
        ".",
      ),
      why && h("p", { class: "warn" }, why),
      h("small", {}, notes.join(" · ")),
    ),
    h(
      "div",
      { class: "actions" },
      state === "paused" && mayRun(action, vhost, queue) && button("Resume job", () => resumeJob(job, refresh)),
      ["running", "paused"].includes(state) && mayCancel(job) && button("Cancel job", () => cancelJob(job, refresh)),
    ),
  );
}

/**
 * @param {string} vhost
 * @param {() => Promise<void>} refreshPage
 * @param {() => void} onEnd is called when a job has ended
 */
export function jobsCard(vhost, refreshPage, onEnd) {
  const list = h("ul");
  const failure = h("p", { class: "failure" });
  const element = h(
    "section",
    { class: "card wide jobs", "aria-label": "Jobs", hidden: true },
    h("h2", {}, "Jobs"),
    failure,
    list,
  );
  /** @type {any[]} */
  let shown = [];
  /** @type {string[]} the queues whose jobs are shown */
  let known = [];
  let [requests, answered] = [0, 0];

  /** @param {any[]} jobs */
  function draw(jobs) {
    const before = shown;
    if (JSON.stringify(jobs) === JSON.stringify(before)) return;
    shown = jobs;
    element.hidden = jobs.length === 0;
    fill(
      list,
      jobs.map((job) => row(job, refreshPage)),
    );
    const hasJustEnded = (/** @type {any} */ job) =>
      known.includes(job.queue) && !before.some((it) => it.id === job.id && hasEnded(it));
    if (jobs.filter(hasEnded).some(hasJustEnded)) onEnd();
  }

  /**
   * Never fails: the rest of the page works during an upgrade, before there are jobs.
   *
   * @param {string[]} queues
   */
  async function refresh(queues) {
    const request = ++requests;
    try {
      const all = (await Promise.all(queues.map((name) => get(`holdfast/queues/${path(vhost, name)}/jobs`)))).flat();
      if (request < answered) return;
      answered = request;
      all.sort((a, b) => Number(hasEnded(a)) - Number(hasEnded(b)) || b.started_ms - a.started_ms);
      fill(failure);
      draw(all.slice(0, SHOWN));
      known = queues;
    } catch (error) {
      if (request === requests)
        fill(failure, `This list is outdated: ${error instanceof Error ? error.message : error}`);
    }
  }

  /** The id of the latest job that parks messages, or "". */
  const lastParking = () => shown.find((job) => job.action === "park")?.id ?? "";
  return { element, refresh, lastParking };
}
