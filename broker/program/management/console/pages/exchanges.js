// The list of all exchanges, and the page of one exchange with a picture of its bindings.

import { get, mustBeNew, path, post, put, remove } from "../api.js";
import { ask, readObject } from "../dialogs.js";
import { fill, h, link, loading, named, svg } from "../dom.js";
import { at, count, counted, perSecond } from "../format.js";
import { declares, may } from "../session.js";
import { RemoteTable } from "../table.js";
import { publishForm } from "./messages.js";
import { drawExchangePaths } from "./publishers.js";
import { queueNames } from "./queues.js";
import { routeQuestion } from "./routing.js";

const KINDS = [
  "direct",
  "fanout",
  "topic",
  "headers",
  "x-consistent-hash",
  "x-modulus-hash",
  "x-random",
  "x-jms-topic",
  "x-delayed-message",
];
/** The name of the default exchange in paths. Its real name is empty. */
const DEFAULT = "amq.default";
/** Maximum number of bindings in the picture. */
const DRAWN = 24;

/** @param {string} name */
const shown = (name) => (name === "" ? "(default)" : name);

export function page() {
  const table = new RemoteTable({
    where: "exchanges",
    label: "exchanges",
    sort: "name",
    empty: "There is no exchange.",
    columns: [
      {
        title: "Exchange",
        sort: "name",
        show: (it) => h("a", { href: link("exchanges", it.vhost, it.name || DEFAULT) }, named(shown(it.name))),
      },
      { title: "Vhost", sort: "vhost", show: (it) => named(it.vhost) },
      { title: "Type", sort: "type", show: (it) => it.type },
      {
        title: "Features",
        show: (it) =>
          [!it.durable && "transient", it.internal && "internal", it.auto_delete && "auto-delete"].map(
            (word) => word && h("span", { class: "tag" }, word),
          ),
      },
      ...["In", "Out"].map((title) => {
        const field = `message_stats.publish_${title.toLowerCase()}_details.rate`;
        return { title, sort: field, number: true, show: (/** @type {any} */ it) => perSecond(at(it, field)) };
      }),
      { title: "Policy", sort: "policy", show: (it) => named(it.policy) },
    ],
  });
  if (declares()) table.tools.append(h("button", { type: "button", class: "main", onclick: declare }, "New exchange"));
  return {
    element: h("div", {}, h("h1", {}, "Exchanges"), table.element),
    refresh: () => table.refresh(),
    title: "Exchanges",
  };
}

async function declare() {
  const vhosts = (await get("vhosts?columns=name")).map((/** @type {any} */ vhost) => vhost.name).filter(declares);
  ask({
    title: "New exchange",
    action: "Declare",
    fields: [
      { name: "vhost", label: "Virtual host", choices: vhosts },
      { name: "name", label: "Name", required: true },
      { name: "type", label: "Type", choices: KINDS },
      {
        name: "arguments",
        label: "Arguments",
        kind: "area",
        hint: 'As JSON. x-delayed-message needs {"x-delayed-type": "direct"} or another type.',
      },
    ],
    act: async ({ vhost = "", name = "", type, arguments: written = "" }) => {
      const rules = readObject(written);
      const instead = "Its type and arguments cannot be changed. Its page adds and removes bindings.";
      await mustBeNew(`exchanges/${path(vhost)}`, name, "exchange", instead);
      await put(`exchanges/${path(vhost, name)}`, { type, durable: true, arguments: rules });
      location.hash = link("exchanges", vhost, name);
      return `Exchange ${name} is declared.`;
    },
  });
}

/**
 * @param {string} vhost
 * @param {string} name
 */
export function one(vhost, name) {
  const where = `exchanges/${path(vhost, name)}`;
  const facts = h("p", {});
  const picture = h("section", { class: "card wide", "aria-label": "Bindings" }, loading());
  const publishers = h("section", { class: "card", "aria-label": "Publishers" }, loading());
  const queues = h("section", { class: "card", "aria-label": "Queues" }, loading());
  const actions = h("div", { class: "actions" });
  const title = name === DEFAULT ? "(default)" : name;
  const element = h(
    "div",
    {},
    h("p", { class: "path" }, h("a", { href: link("exchanges") }, "Exchanges"), ` in virtual host ${vhost}`),
    h("header", { class: "title" }, h("h1", {}, title), actions),
    facts,
    h("div", { class: "columns" }, publishers, queues),
    routeQuestion(vhost, name),
    picture,
  );
  const isOwn = !name.startsWith("amq.") && may("configure", vhost, name);
  fill(
    actions,
    may("write", vhost, name) &&
      h("button", { type: "button", onclick: () => publishForm(vhost, name, refresh) }, "Publish"),
    name !== DEFAULT &&
      may("read", vhost, name) &&
      h("button", { type: "button", onclick: () => bind(vhost, name, refresh) }, "Add binding"),
    isOwn && h("button", { type: "button", class: "destroys", onclick: () => drop(vhost, name) }, "Delete"),
  );

  async function refresh() {
    const [exchange, bindings] = await Promise.all([get(where), get(`${where}/bindings/source`)]);
    const rules = Object.keys(exchange.arguments).length === 0 ? "" : `, with ${JSON.stringify(exchange.arguments)}`;
    const [into, out] = ["in", "out"].map((way) => at(exchange, `message_stats.publish_${way}_details.rate`));
    fill(facts, `Type ${exchange.type}${rules}. It gets ${perSecond(into)} and passes ${perSecond(out)} to queues.`);
    drawExchangePaths(publishers, queues, exchange);
    const isOpen = picture.querySelector("details")?.open ?? bindings.length <= 8;
    fill(
      picture,
      h("h2", {}, `Leads to ${counted(bindings.length, "binding")}`),
      bindings.length === 0
        ? h("p", { class: "none" }, "Nothing is bound to it: messages published here are dropped.")
        : [draw(title, bindings.slice(0, DRAWN)), bindingList(vhost, bindings, isOpen, refresh)],
    );
  }
  return { element, refresh, title };
}

/**
 * Draws the exchange on the left, the destinations of its bindings on the right, and the routing keys on the lines.
 *
 * @param {string} exchange
 * @param {any[]} bindings
 */
function draw(exchange, bindings) {
  const targets = [...new Set(bindings.map((it) => `${it.destination_type} ${it.destination}`))];
  const [row, width] = [34, 860];
  const height = Math.max(targets.length, 2) * row;
  const middle = height / 2;
  const place = (/** @type {string} */ target) => targets.indexOf(target) * row + row / 2;
  const keys = new Map();
  for (const it of bindings) {
    const target = `${it.destination_type} ${it.destination}`;
    keys.set(target, [
      ...(keys.get(target) ?? []),
      it.routing_key ||
        Object.keys(it.arguments)
          .map((key) => `${key}=${it.arguments[key]}`)
          .join(" "),
    ]);
  }
  const lines = targets.map((target) => {
    const y = place(target);
    const words = keys.get(target).filter(Boolean);
    const text = words.slice(0, 2).join(", ") + (words.length > 2 ? ` +${words.length - 2}` : "");
    return svg(
      "g",
      {},
      svg("path", { d: `M 210 ${middle} C 330 ${middle}, 330 ${y}, 560 ${y}`, class: "wire" }),
      svg("text", { x: 548, y: y - 5, class: "key", "text-anchor": "end" }, clip(text, 34)),
    );
  });
  const boxes = targets.map((target) => {
    const [kind = "", ...rest] = target.split(" ");
    const y = place(target);
    return svg(
      "g",
      { class: kind },
      svg("rect", { x: 560, y: y - 13, width: 292, height: 26, rx: kind === "queue" ? 4 : 13 }),
      svg("text", { x: 572, y: y + 4 }, clip(rest.join(" "), 38)),
    );
  });
  const self = svg(
    "g",
    { class: "exchange" },
    svg("rect", { x: 8, y: middle - 16, width: 202, height: 32, rx: 16 }),
    svg("text", { x: 22, y: middle + 5 }, clip(exchange, 26)),
  );
  return svg(
    "svg",
    {
      viewBox: `0 0 ${width} ${height}`,
      class: "bindings",
      role: "img",
      "aria-label": `${exchange} leads to ${targets.length} destinations, which the list below names`,
    },
    ...lines,
    ...boxes,
    self,
  );
}

/**
 * @param {string} text
 * @param {number} most
 */
const clip = (text, most) => (text.length > most ? `${text.slice(0, most - 1)}…` : text);

/**
 * @param {string} vhost
 * @param {any[]} bindings
 * @param {boolean} isOpen
 * @param {() => Promise<void>} refresh
 */
function bindingList(vhost, bindings, isOpen, refresh) {
  const row = (/** @type {any} */ it) =>
    h(
      "tr",
      {},
      h("td", {}, it.destination_type),
      h(
        "td",
        {},
        h(
          "a",
          { href: link(it.destination_type === "queue" ? "queues" : "exchanges", vhost, it.destination) },
          named(it.destination),
        ),
      ),
      h("td", {}, h("code", {}, it.routing_key)),
      h("td", {}, Object.keys(it.arguments).length > 0 && h("code", {}, JSON.stringify(it.arguments))),
      h(
        "td",
        {},
        it.source !== "" &&
          may("read", vhost, it.source) &&
          may("write", vhost, it.destination) &&
          h(
            "button",
            {
              type: "button",
              class: "destroys",
              "aria-label": `Remove the binding to ${it.destination}`,
              onclick: () => unbind(vhost, it, refresh),
            },
            "Remove",
          ),
      ),
    );
  return h(
    "details",
    { open: isOpen },
    h("summary", {}, `All ${count(bindings.length)}`),
    h(
      "table",
      {},
      h(
        "thead",
        {},
        h(
          "tr",
          {},
          ["Kind", "To", "Key", "Arguments", "Actions"].map((title) => h("th", { scope: "col" }, title)),
        ),
      ),
      h("tbody", {}, bindings.slice(0, 500).map(row)),
    ),
  );
}

/**
 * @param {string} vhost
 * @param {string} name
 * @param {() => Promise<void>} refresh
 */
function bind(vhost, name, refresh) {
  ask({
    title: `Bind to ${name}`,
    action: "Bind",
    fields: [
      { name: "kind", label: "What", choices: ["queue", "exchange"] },
      { name: "to", label: "Its name", required: true, suggest: queueNames(vhost) },
      { name: "key", label: "Routing key" },
      { name: "arguments", label: "Arguments", kind: "area", hint: "As JSON, for a headers exchange." },
    ],
    act: async ({ kind, to = "", key, arguments: written = "" }) => {
      await post(`bindings/${path(vhost)}/e/${path(name)}/${kind === "queue" ? "q" : "e"}/${path(to)}`, {
        routing_key: key,
        arguments: readObject(written),
      });
      await refresh();
      return `${to} is bound.`;
    },
  });
}

/**
 * @param {string} vhost
 * @param {any} binding
 * @param {() => Promise<void>} refresh
 */
function unbind(vhost, binding, refresh) {
  ask({
    title: "Remove this binding?",
    text: `${binding.source} will not lead to ${binding.destination} with key "${binding.routing_key}" any more.`,
    action: "Remove the binding",
    destroys: true,
    act: async () => {
      const kind = binding.destination_type === "queue" ? "q" : "e";
      await remove(
        `bindings/${path(vhost)}/e/${path(binding.source)}/${kind}/${path(binding.destination)}/${path(binding.properties_key)}`,
      );
      await refresh();
      return "The binding is removed.";
    },
  });
}

/**
 * @param {string} vhost
 * @param {string} name
 */
function drop(vhost, name) {
  ask({
    title: `Delete exchange ${name}?`,
    text: "The exchange and its bindings will be gone for good. Applications that publish to it get an error.",
    action: "Delete the exchange",
    destroys: true,
    act: async () => {
      await remove(`exchanges/${path(vhost, name)}`);
      location.hash = link("exchanges");
      return `Exchange ${name} is deleted.`;
    },
  });
}
