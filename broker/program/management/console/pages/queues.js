// The list of all queues, with a search, and the form for a new queue.

import { get, mustBeNew, path, put } from "../api.js";
import { ask, readObject, suggest } from "../dialogs.js";
import { h, link, named } from "../dom.js";
import { ageOfFigures, count, counted, duration, perSecond, size } from "../format.js";
import { stateOf } from "../majority.js";
import { declares } from "../session.js";
import { parkedFrom, refusesPublishers, rule } from "../settings.js";
import { numberColumn, RemoteTable } from "../table.js";

/**
 * Returns the names of a virtual host's queues, for lists in forms.
 *
 * @param {string} vhost
 * @returns {Promise<string[]>}
 */
export async function queueNames(vhost) {
  const queues = await get(`queues/${path(vhost)}?disable_stats=true&columns=name`);
  return queues.map((/** @type {any} */ queue) => queue.name);
}

/**
 * Returns the names of a virtual host's exchanges, for lists in forms. The default exchange has none.
 *
 * @param {string} vhost
 * @returns {Promise<string[]>}
 */
export async function exchangeNames(vhost) {
  const exchanges = await get(`exchanges/${path(vhost)}?disable_stats=true&columns=name`);
  return exchanges.map((/** @type {any} */ it) => it.name).filter(Boolean);
}

/** @param {any} queue */
export function features(queue) {
  const words = [];
  if (queue.exclusive) words.push("exclusive");
  else if (!queue.durable) words.push("transient");
  if (queue.type !== "classic") words.push(queue.type);
  if (queue.auto_delete) words.push("auto-delete");
  if (rule(queue, "max-length") !== undefined || rule(queue, "max-length-bytes") !== undefined) words.push("limit");
  if (rule(queue, "message-ttl") !== undefined) words.push("TTL");
  if (rule(queue, "dead-letter-exchange") !== undefined) words.push("DLX");
  if (queue.arguments?.["x-message-group-by"]) words.push("groups");
  if (parkedFrom(queue) !== undefined) words.push("parked");
  if (queue.policy) words.push(queue.policy);
  return words.map((word) => h("span", { class: "tag" }, named(word)));
}

/**
 * @param {any} queue
 * @returns {import("../dom.js").Child[]}
 */
export function state(queue) {
  const tag = (/** @type {string} */ kind, /** @type {string} */ text) => h("span", { class: `state ${kind}` }, text);
  const found = stateOf(queue);
  if (found === "lost") return [tag("bad", "quorum lost")];
  if (found === "leaderless") return [tag("bad", "no leader")];
  if (found === "slow") return [tag("warn", `${queue.leader} is slow to respond`), h("small", {}, ageOfFigures(queue))];
  const missing = (queue.members?.length ?? 0) - (queue.online?.length ?? 0);
  const tags = [
    queue.paused && tag("warn", "paused"),
    queue.delivery_rate_limit && tag("warn", `limited to ${perSecond(queue.delivery_rate_limit)}`),
    refusesPublishers(queue)
      ? tag("bad", "full")
      : missing > 0 && tag("warn", `${counted(missing, "replica")} missing`),
  ].filter(Boolean);
  if (tags.length === 0) tags.push(tag("good", "running"));
  if (queue.job_state) tags.push(tag(queue.job_state === "paused" ? "warn" : "", `job ${queue.job_state}`));
  return tags.flatMap((it, at) => (at === 0 ? [it] : [" ", it]));
}

export function page() {
  const number = (/** @type {string} */ title, /** @type {string} */ field) => ({
    title,
    sort: field,
    number: true,
    show: (/** @type {any} */ queue) => count(queue[field]),
  });
  const rate = (/** @type {string} */ title, /** @type {string} */ kind) => ({
    title,
    sort: `message_stats.${kind}_details.rate`,
    number: true,
    show: (/** @type {any} */ queue) => perSecond(queue.message_stats?.[`${kind}_details`]?.rate),
  });
  const table = new RemoteTable({
    where: "queues",
    query: "&without_kafka_partitions=true",
    label: "queues",
    finds: "name, virtual host or policy",
    sort: "name",
    empty: "There is no queue yet. Applications declare theirs when they start.",
    columns: [
      {
        title: "Queue",
        sort: "name",
        show: (queue) => [
          h("a", { href: link("queues", queue.vhost, queue.name) }, named(queue.name)),
          " ",
          ...features(queue),
        ],
      },
      { title: "Vhost", sort: "vhost", show: (queue) => named(queue.vhost) },
      { title: "State", sort: "state", show: state },
      number("Ready", "messages_ready"),
      number("Unacked", "messages_unacknowledged"),
      number("Dead letters", "messages_dlx"),
      numberColumn("Size", "message_bytes", size),
      {
        title: "Oldest",
        sort: "oldest_message_age_ms",
        number: true,
        show: (queue) => duration(queue.oldest_message_age_ms),
      },
      rate("In", "publish"),
      rate("Out", "deliver_get"),
      rate("Redelivered", "redeliver"),
      number("Consumers", "consumers"),
    ],
  });
  if (declares()) table.tools.append(h("button", { type: "button", class: "main", onclick: declare }, "New queue"));
  return {
    element: h("div", { class: "dense" }, h("h1", {}, "Queues"), table.element),
    refresh: () => table.refresh(),
    title: "Queues",
  };
}

/**
 * Converts the fields for limits to arguments of the queue.
 *
 * @param {Record<string, string>} values
 */
function limits({ most = "", full, ttl = "", dead = "", groups = "" }) {
  /** @type {Record<string, unknown>} */
  const found = {};
  if (most !== "") found["x-max-length"] = Number(most);
  if (full !== "drop-head") found["x-overflow"] = full;
  if (ttl !== "") found["x-message-ttl"] = Math.round(Number(ttl) * 1000);
  if (dead !== "") found["x-dead-letter-exchange"] = dead;
  if (groups !== "") found["x-message-group-by"] = groups;
  return found;
}

async function declare() {
  const vhosts = (await get("vhosts?columns=name")).map((/** @type {any} */ vhost) => vhost.name).filter(declares);
  ask({
    title: "New queue",
    action: "Declare",
    fields: [
      { name: "name", label: "Name", required: true },
      { name: "vhost", label: "Virtual host", choices: vhosts, half: true },
      {
        name: "type",
        label: "Type",
        choices: ["classic", "quorum"],
        half: true,
        hint: "Both are replicated.",
      },
      { name: "most", label: "Maximum messages", kind: "number", half: true, hint: "Empty: no limit." },
      {
        name: "full",
        label: "When it is full",
        choices: ["drop-head", "reject-publish"],
        half: true,
        hint: "Drop the oldest, or reject new ones.",
      },
      { name: "ttl", label: "Messages expire after", kind: "number", half: true, hint: "Seconds. Empty: never." },
      {
        name: "dead",
        label: "Dead letters go to exchange",
        half: true,
        hint: "If empty, they are discarded.",
        suggest: exchangeNames(vhosts[0] ?? "/"),
      },
      {
        name: "groups",
        label: "Message groups",
        hint: "header:NAME, routing-key or group-id. Each group is delivered in order. Empty: no groups.",
      },
      { name: "arguments", label: "Other arguments", kind: "area", hint: 'As JSON, such as {"x-expires": 60000}' },
    ],
    act: async ({ vhost = "", name = "", type, arguments: written = "", ...rest }) => {
      const rules = { "x-queue-type": type, ...limits(rest), ...readObject(written) };
      const instead = "Its arguments cannot be changed, but a policy can set limits and TTLs for it.";
      await mustBeNew(`queues/${path(vhost)}`, name, "queue", instead);
      await put(`queues/${path(vhost, name)}`, { durable: true, arguments: rules });
      location.hash = link("queues", vhost, name);
      return `Queue ${name} is declared.`;
    },
  });
  const choice = /** @type {HTMLSelectElement} */ (document.getElementById("field-vhost"));
  const exchanges = /** @type {HTMLElement} */ (document.getElementById("names-dead"));
  choice.addEventListener("change", () => suggest(exchanges, exchangeNames(choice.value)));
}
