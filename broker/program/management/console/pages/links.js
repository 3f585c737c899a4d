// Shovels and federation links: what each moves, how fast, and what hinders it.

import { ApiError, get, mustBeNew, path, put, remove } from "../api.js";
import { ask, notice, readObject } from "../dialogs.js";
import { h, named } from "../dom.js";
import { count, counted, perSecond } from "../format.js";
import { hasTag, isAdministrator, makesPolicies } from "../session.js";
import { RemoteTable } from "../table.js";

/** @typedef {import("../dialogs.js").Field} Field */
/** @typedef {() => Promise<void>} Refresh */

/** @type {Record<string, string>} */
const LEVELS = { running: "good", down: "bad", blocked: "bad" };

/** The links that are down or blocked. During an upgrade, a member that does not know this path may answer. */
export async function troubledLinks() {
  const all = await get("links?columns=name,vhost,resource,state,error").catch((error) => {
    if (error instanceof ApiError && error.status === 404) return [];
    throw error;
  });
  return all.filter((/** @type {any} */ it) => LEVELS[it.state] === "bad");
}

export function page() {
  const refresh = () => table.refresh();
  const table = new RemoteTable({
    where: "links",
    label: "links",
    sort: "name",
    empty: "None. A shovel moves messages to or from another broker. An upstream and a policy federate an exchange.",
    columns: [
      { title: "Link", sort: "name", show: (it) => [h("b", {}, named(it.name)), below(kindOf(it))] },
      { title: "From", show: (it) => [named(it.source), below(named(it.source_uri))] },
      { title: "To", show: (it) => [named(it.destination), below(named(it.destination_uri))] },
      { title: "State", sort: "state", show: state },
      { title: "Rate", sort: "rate", number: true, show: (it) => [perSecond(it.rate), below(moved(it))] },
      { title: "Backlog", sort: "backlog", number: true, show: backlog },
      { title: "Actions", show: (it) => actions(it, refresh) },
    ],
  });
  const button = (/** @type {string} */ text, /** @type {(refresh: Refresh) => void} */ act, style = "") =>
    h("button", { type: "button", class: style, onclick: () => act(refresh) }, text);
  const buttons = [
    isAdministrator() && button("Resume all", resumeAll),
    hasTag("policymaker", "administrator") && button("New upstream", newUpstream),
    hasTag("policymaker", "administrator") && button("New shovel", newShovel, "main"),
  ];
  const title = h("header", { class: "title" }, h("h1", {}, "Links"), h("div", { class: "actions" }, buttons));
  return { element: h("div", {}, title, table.element), refresh, title: "Links" };
}

/** @param {...import("../dom.js").Child} children */
const below = (...children) => h("small", { class: "below" }, children);

/** @param {any} it */
function kindOf(it) {
  const what = it.kind === "shovel" ? "shovel" : `federated ${it.kind}`;
  return h("span", {}, `${what} in `, named(it.vhost), it.member && [" on ", named(it.member)]);
}

/** @param {any} it */
function state(it) {
  const isOver = it.state === "running";
  return [
    h("span", { class: `state ${LEVELS[it.state] ?? "warn"}` }, it.state),
    it.error && below(h("span", { class: "long" }, isOver ? `Last error: ${it.error}` : it.error)),
    it.advice && !isOver && below(h("b", { class: "long" }, it.advice)),
    ...(it.warnings ?? []).map((/** @type {string} */ text) => below(h("span", { class: "long" }, `Warning: ${text}`))),
    isOver && !it.repeats_nothing && below("may repeat messages after a failure"),
  ];
}

/** @param {any} it */
const moved = (it) =>
  `${count(it.forwarded)} moved${it.dropped > 0 ? `, ${count(it.dropped)} dropped` : ""} since its last start`;

/** @param {any} it */
const backlog = (it) => [count(it.backlog ?? undefined), it.pending > 0 && below(`${count(it.pending)} under way`)];

/**
 * @param {any} it
 * @param {Refresh} refresh
 */
function actions(it, refresh) {
  if (!makesPolicies(it.vhost)) return null;
  const isShovel = it.kind === "shovel";
  const component = isShovel ? "shovel" : "federation-upstream";
  const [paused, what] = [`links/paused/${path(it.vhost, component, it.name)}`, isShovel ? "shovel" : "upstream"];
  const restart = isShovel
    ? `shovels/vhost/${path(it.vhost, it.name)}/restart`
    : `federation-links/vhost/${path(it.vhost, it.id, it.member ?? "-")}/restart`;
  const button = (/** @type {string} */ text, /** @type {() => void} */ act, style = "") =>
    h("button", { type: "button", class: style, "aria-label": `${text} ${it.name}`, onclick: act }, text);
  const atOnce = (/** @type {() => Promise<unknown>} */ act, /** @type {string} */ done) => () =>
    act()
      .then(refresh)
      .then(
        () => notice(`The ${what} ${it.name} ${done}.`),
        (error) => notice(error.message, "bad"),
      );
  const drop = () =>
    ask({
      title: `Delete ${what} ${it.name}?`,
      text: isShovel
        ? "Messages that it has not moved stay at its source."
        : "All its links end. Messages that wait at the upstream for a federated exchange are deleted.",
      action: `Delete the ${what}`,
      destroys: true,
      act: async () => {
        await remove(`parameters/${path(component, it.vhost, it.name)}`);
        await refresh();
        return `The ${what} ${it.name} is deleted.`;
      },
    });
  const [pause, resume] = [atOnce(() => put(paused), "is paused"), atOnce(() => remove(paused), "is resumed")];
  const again = atOnce(() => remove(restart), "starts again");
  return [
    ...(it.paused ? [button("Resume", resume)] : [button("Pause", pause), button("Restart", again)]),
    button("Delete", drop, "destroys"),
  ];
}

/** @param {Refresh} refresh */
async function resumeAll(refresh) {
  const paused = (await get("links?columns=paused")).filter((/** @type {any} */ it) => it.paused);
  ask({
    title: `Resume ${counted(paused.length, "link")}?`,
    text: "They consume from their sources, so no other cluster will get those messages.",
    action: "Resume",
    act: async () => {
      await remove("links/paused");
      await refresh();
      return "No link is paused.";
    },
  });
}

const URI_HINT = "amqps://user:password@host/vhost; amqp:// alone is this virtual host.";

/** @param {Refresh} refresh */
function newShovel(refresh) {
  return create("shovel", refresh, 'As JSON, such as {"src-delete-after": "queue-length"} or {"dest-exchange": "x"}.', [
    { name: "src-uri", label: "From broker", value: "amqp://", required: true, half: true, hint: URI_HINT },
    { name: "src-queue", label: "From queue", half: true },
    { name: "dest-uri", label: "To broker", value: "amqp://", required: true, half: true },
    { name: "dest-queue", label: "To queue", half: true },
  ]);
}

/** @param {Refresh} refresh */
function newUpstream(refresh) {
  return create("upstream", refresh, 'As JSON, such as {"max-hops": 2}.', [
    { name: "uri", label: "Broker", required: true, hint: "amqps://user:password@host/vhost" },
  ]);
}

/**
 * @param {"shovel" | "upstream"} what
 * @param {Refresh} refresh
 * @param {string} hint for the other keys
 * @param {Field[]} keys those of the parameter that have a field of their own
 */
async function create(what, refresh, hint, keys) {
  const vhosts = (await get("vhosts?columns=name")).map((/** @type {any} */ it) => it.name).filter(makesPolicies);
  ask({
    title: `New ${what}`,
    text: what === "upstream" && "It gets links once a policy names it, with the key federation-upstream.",
    action: "Create",
    fields: [
      { name: "name", label: "Name", required: true, half: true },
      { name: "vhost", label: "Virtual host", choices: vhosts, half: true },
      ...keys,
      { name: "others", label: "Other keys", kind: "area", hint },
    ],
    act: async ({ name = "", vhost = "", others = "", ...given }) => {
      const own = `amqp:///${path(vhost)}`;
      const filled = Object.entries(given).filter(([, text]) => text !== "");
      const value = Object.fromEntries(filled.map(([key, text]) => [key, text === "amqp://" ? own : text]));
      const list = `parameters/${path(what === "shovel" ? "shovel" : "federation-upstream", vhost)}`;
      await mustBeNew(list, name, what, "Delete it first, or choose another name.");
      await put(`${list}/${path(name)}`, { value: { ...value, ...readObject(others) } });
      await refresh();
      return `The ${what} ${name} is created.`;
    },
  });
}
