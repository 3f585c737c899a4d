// Policies, each with its queues. While a policy is edited, the page shows which queues it would match.

import { get, mustBeNew, path, put, remove } from "../api.js";
import { ask, readObject } from "../dialogs.js";
import { fill, h, link, loading, named } from "../dom.js";
import { count, counted, names } from "../format.js";
import { hasTag, isAdministrator, makesPolicies } from "../session.js";

/**
 * The values of `apply-to`, each with the types of queues that it includes.
 *
 * @type {Record<string, string[]>}
 */
const APPLY_TO = {
  queues: ["classic", "quorum", "stream"],
  classic_queues: ["classic"],
  quorum_queues: ["quorum"],
  streams: ["stream"],
  exchanges: [],
  all: ["classic", "quorum", "stream"],
};

/**
 * The two kinds of policies.
 *
 * @typedef {object} Kind
 * @property {string} where the path of the list
 * @property {string} field the field of a queue that names its policy of this kind
 * @property {string} title
 * @property {string} one
 * @property {string} none
 */

/** Up to this number of queues, the table names all queues of a policy. */
const NAMED = 3;
/** Maximum number of queues in the list that can be opened. */
const LISTED = 500;

/** @type {Kind[]} */
const KINDS = [
  {
    where: "policies",
    field: "policy",
    title: "Policies",
    one: "policy",
    none: "None. A policy sets limits, TTLs or the number of replicas for all queues whose names match.",
  },
  {
    where: "operator-policies",
    field: "operator_policy",
    title: "Operator policies",
    one: "operator policy",
    none: "None. They set limits that neither policies nor applications can exceed.",
  },
];

/**
 * Whether the user may change policies of this kind.
 *
 * @param {Kind} kind
 * @param {string} [vhost] without it, in any virtual host
 */
function changes(kind, vhost) {
  if (kind.where === "operator-policies") return isAdministrator();
  return vhost === undefined ? hasTag("policymaker", "administrator") : makesPolicies(vhost);
}

export function page() {
  const cards = KINDS.map((kind) => h("section", { class: "card wide", "aria-label": kind.title }, loading()));
  /** @type {any[] | null} */
  let queues = null;
  /** The policies whose lists of queues are open. @type {Set<string>} */
  const open = new Set();

  async function refresh() {
    const asked = get("queues?disable_stats=true&columns=name,vhost,type,policy,operator_policy");
    // If this request fails, the next ones fail too, and their error is shown.
    asked.catch(() => {});
    const lists = await Promise.all(KINDS.map((kind) => get(kind.where)));
    const draw = () => KINDS.map((kind, at) => drawKind(/** @type {HTMLElement} */ (cards[at]), kind, lists[at]));
    if (queues === null) draw();
    queues = await asked;
    draw();
  }

  /**
   * @param {HTMLElement} card
   * @param {Kind} kind
   * @param {any[]} policies
   */
  function drawKind(card, kind, policies) {
    const change = (/** @type {any} */ policy) => edit(kind, policy, { queues: () => queues, policies }, refresh);
    const row = (/** @type {any} */ policy) => {
      const matched = queues
        ?.filter((/** @type {any} */ it) => it.vhost === policy.vhost && it[kind.field] === policy.name)
        .map((/** @type {any} */ it) => it.name);
      const button = (/** @type {string} */ text, /** @type {() => void} */ act, style = "") =>
        h("button", { type: "button", class: style, "aria-label": `${text} ${policy.name}`, onclick: act }, text);
      const cells = [
        h("b", {}, named(policy.name)),
        named(policy.vhost),
        code(policy.pattern),
        policy.priority,
        code(JSON.stringify(policy.definition)),
        appliesTo(policy, matched, open, `${kind.where}/${path(policy.vhost, policy.name)}`),
        changes(kind, policy.vhost) && [
          button("Change", () => change(policy)),
          button("Delete", () => drop(kind, policy, matched, refresh), "destroys"),
        ],
      ];
      return h(
        "tr",
        {},
        cells.map((cell) => h("td", {}, cell)),
      );
    };
    const titles = ["Name", "Vhost", "Pattern", "Priority", "Sets", "Applies to", "Actions"];
    const head = h(
      "tr",
      {},
      titles.map((title) => h("th", { scope: "col" }, title)),
    );
    fill(
      card,
      h(
        "header",
        { class: "title" },
        h("h2", {}, kind.title),
        changes(kind) && h("button", { type: "button", class: "main", onclick: () => change(null) }, `New ${kind.one}`),
      ),
      policies.length === 0
        ? h("p", { class: "none" }, kind.none)
        : h("table", {}, h("thead", {}, head), h("tbody", {}, policies.map(row))),
    );
  }
  return { element: h("div", {}, h("h1", {}, "Policies"), cards), refresh, title: "Policies" };
}

/** @param {string} text */
const code = (text) => h("code", {}, named(text));

/**
 * @param {any} policy
 * @param {string[] | undefined} matched undefined if the queues are not known yet
 * @param {Set<string>} open the policies whose lists of queues are open
 * @param {string} key of this policy in `open`
 */
function appliesTo(policy, matched, open, key) {
  if (policy["apply-to"] === "exchanges") return "exchanges";
  if (!matched) return loading();
  if (matched.length === 0) return "no queue";
  const some = [`${counted(matched.length, "queue")}: `, named(names(matched, matched.length, NAMED))];
  if (matched.length <= NAMED) return some;
  const list = h(
    "details",
    { open: open.has(key), ontoggle: () => (list.open ? open.add(key) : open.delete(key)) },
    h("summary", {}, some),
    h(
      "ul",
      {},
      matched
        .slice(0, LISTED)
        .map((name) => h("li", {}, h("a", { href: link("queues", policy.vhost, name) }, named(name)))),
      matched.length > LISTED &&
        h("li", {}, `and ${count(matched.length - LISTED)} more: search for ${policy.name} on the page Queues`),
    ),
  );
  return list;
}

/**
 * Whether a policy matches a queue.
 *
 * @param {any} policy
 * @param {any} queue
 * @param {Kind} kind
 */
function matchesQueue(policy, queue, kind) {
  if (policy.vhost !== queue.vhost || !APPLY_TO[policy["apply-to"]]?.includes(queue.type)) return false;
  try {
    return new RegExp(policy.pattern).test(queue.name);
  } catch {
    // JavaScript cannot read some patterns that the member can.
    return queue[kind.field] === policy.name;
  }
}

/**
 * Says which queues would follow another policy than today if a policy were set, and which ones would still follow
 * another policy although the new one matches them.
 *
 * @param {Kind} kind
 * @param {any} asked the policy to set
 * @param {any[]} queues
 * @param {any[]} policies those that exist
 * @returns {string[]} sentences
 */
function changesOfPolicies(kind, asked, queues, policies) {
  const others = policies.filter((it) => it.vhost === asked.vhost && it.name !== asked.name);
  // Of policies with the same priority, the first by name applies. One that has no name yet is taken for the last.
  const isBefore = (/** @type {any} */ one, /** @type {any} */ other) =>
    one.priority === other.priority
      ? one.name !== "" && (other.name === "" || one.name < other.name)
      : one.priority > other.priority;
  /** @type {Map<string, string[]>} */
  const groups = new Map();
  for (const queue of queues.filter((it) => it.vhost === asked.vhost && it[kind.field])) {
    const [today, isMatched] = [queue[kind.field], matchesQueue(asked, queue, kind)];
    const isOwn = today === asked.name;
    if (!isMatched && !isOwn) continue;
    // If the queue follows another policy today, that one has precedence over the rest. So `asked` is compared only
    // with it.
    const rivals = others.filter((it) => (isOwn ? matchesQueue(it, queue, kind) : it.name === today));
    const rival = rivals.reduce((best, it) => (best === null || isBefore(it, best) ? it : best), null);
    const isNext = isMatched && (rival === null || isBefore(asked, rival));
    if (isNext && isOwn) continue;
    const why =
      rival?.priority === asked.priority ? "of equal priorities, the first by name applies" : "its priority is higher";
    const what =
      isNext || isOwn
        ? `would follow ${isNext ? "this one" : (rival?.name ?? "none")} instead of ${today}`
        : `would still follow ${today}: ${why}`;
    groups.set(what, [...(groups.get(what) ?? []), queue.name]);
  }
  return [...groups].map(([what, found]) => `${names(found)} ${what}.`);
}

/**
 * @param {Kind} kind
 * @param {any} policy null for a new one
 * @param {{ queues: () => any[] | null, policies: any[] }} known the queues are null if they are not known yet
 * @param {() => Promise<void>} refresh
 */
async function edit(kind, policy, { queues, policies }, refresh) {
  const vhosts = (await get("vhosts?columns=name"))
    .map((/** @type {any} */ vhost) => vhost.name)
    .filter((/** @type {string} */ vhost) => changes(kind, vhost));
  const matches = h("p", { role: "status" });
  const fields = [
    { name: "name", label: "Name", value: policy?.name, required: true, fixed: policy !== null, half: true },
    { name: "vhost", label: "Virtual host", choices: policy ? [policy.vhost] : vhosts, half: true },
    {
      name: "pattern",
      label: "Pattern",
      value: policy?.pattern ?? "^",
      required: true,
      hint: "A regular expression for names. ^ matches the start of a name, so ^ alone matches all.",
    },
    {
      name: "to",
      label: "Applies to",
      choices: Object.keys(APPLY_TO),
      value: policy?.["apply-to"],
      half: true,
    },
    {
      name: "priority",
      label: "Priority",
      kind: /** @type {const} */ ("number"),
      half: true,
      value: String(policy?.priority ?? 0),
      hint: "Of several that match, the highest applies; of equal ones, the first by name.",
    },
    {
      name: "definition",
      label: "Sets",
      required: true,
      kind: /** @type {const} */ ("area"),
      value: policy ? JSON.stringify(policy.definition, null, 1) : "",
      hint: 'As JSON, such as {"message-ttl": 60000} with times in ms. Others: max-length, max-length-bytes, overflow, expires, dead-letter-exchange, delivery-limit, …',
    },
  ];
  ask({
    title: policy ? `Change ${kind.one} ${policy.name}` : `New ${kind.one}`,
    text: matches,
    action: "Set",
    fields,
    act: async ({ vhost = "", name = "", pattern, to, priority, definition = "" }) => {
      const body = {
        pattern,
        priority: Number(priority),
        definition: readObject(definition),
        "apply-to": to,
      };
      const list = `${kind.where}/${path(vhost)}`;
      if (!policy) await mustBeNew(list, name, kind.one, "To change it, use the button in its row.");
      await put(`${list}/${path(name)}`, body);
      await refresh();
      return `The ${kind.one} ${name} applies now.`;
    },
  });
  const form = /** @type {HTMLFormElement} */ (matches.closest("form"));
  const show = () => {
    const value = (/** @type {string} */ name) => /** @type {HTMLInputElement} */ (form.elements.namedItem(name)).value;
    const asked = {
      name: value("name"),
      vhost: value("vhost"),
      pattern: value("pattern"),
      "apply-to": value("to"),
      priority: Number(value("priority")),
    };
    try {
      new RegExp(asked.pattern);
    } catch {
      fill(matches, "The pattern is not a valid regular expression.");
      return;
    }
    const all = queues();
    const found = all?.filter((it) => matchesQueue(asked, it, kind)).map((queue) => queue.name);
    fill(
      matches,
      !found
        ? "The queues that it matches are not known yet."
        : found.length === 0
          ? asked["apply-to"] === "exchanges"
            ? "It is for exchanges."
            : "It matches no queue now."
          : `It matches ${counted(found.length, "queue")}: ${names(found)}.`,
      changesOfPolicies(kind, asked, all ?? [], policies).map((sentence) => h("span", { class: "below" }, sentence)),
    );
  };
  form.addEventListener("input", show);
  show();
}

/**
 * @param {Kind} kind
 * @param {any} policy
 * @param {string[] | undefined} matched undefined if the queues are not known yet
 * @param {() => Promise<void>} refresh
 */
function drop(kind, policy, matched, refresh) {
  ask({
    title: `Delete ${kind.one} ${policy.name}?`,
    text: !matched
      ? "Queues may lose what it sets."
      : matched.length === 0
        ? "It applies to no queue."
        : `These queues lose what it sets: ${names(matched)}.`,
    action: `Delete the ${kind.one}`,
    destroys: true,
    act: async () => {
      await remove(`${kind.where}/${path(policy.vhost, policy.name)}`);
      await refresh();
      return `The ${kind.one} ${policy.name} is deleted.`;
    },
  });
}
