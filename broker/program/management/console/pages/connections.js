// The clients of all members and their channels, and the button to close a connection.

import { get, path, remove } from "../api.js";
import { TableCard } from "../cards.js";
import { RateChart } from "../chart.js";
import { ask } from "../dialogs.js";
import { fill, h, link, loading, named } from "../dom.js";
import { at, count, duration, perSecond, size, sizePerSecond } from "../format.js";
import { isAdministrator, session } from "../session.js";
import { RemoteTable } from "../table.js";
import { byRate, ends, rateOf, totalOf } from "./publishers.js";
import { topicLink } from "./topics.js";

/** @param {any} connection */
const product = ({ client_properties: { product = "", version = "" } = {} }) =>
  [product, version].filter(Boolean).join(" ");

/**
 * The name that a program has given its connection, or the address if it has given none.
 *
 * @param {any} connection
 */
export const clientName = (connection) =>
  connection.client_properties?.connection_name || connection.user_provided_name || connection.name;

/** @param {any} channel */
const prefetchOf = ({ prefetch_count: each, global_prefetch_count: all }) =>
  [each > 0 && count(each), all > 0 && `${count(all)} in all`].filter(Boolean).join(", ") || "no limit";

/** @param {any} connection */
const ageOf = ({ connected_at: at }) => duration(at === undefined ? undefined : Date.now() - at);

/**
 * @param {string} title
 * @param {string} field
 * @param {(value: number | undefined) => string} format
 * @returns {import("../table.js").Column}
 */
const rate = (title, field, format) => ({ title, sort: field, number: true, show: (it) => format(at(it, field)) });

/** @param {string} user */
export const mayClose = (user) => isAdministrator() || user === session()?.user;

export function page() {
  const table = new RemoteTable({
    where: "connections",
    whereIn: (vhost) => `vhosts/${path(vhost)}/connections`,
    label: "connections",
    finds: "name, user, virtual host or application",
    // Who causes the load comes first.
    sort: "message_stats.publish_details.rate",
    descending: true,
    empty: "No client is connected.",
    columns: [
      {
        title: "Client",
        sort: "name",
        show: (it) => [
          h("a", { href: link("connections", it.name) }, named(clientName(it))),
          clientName(it) !== it.name && h("small", { class: "whole below" }, it.name),
        ],
      },
      { title: "User", sort: "user", show: (it) => named(it.user) },
      { title: "Vhost", sort: "vhost", show: (it) => named(it.vhost) },
      { title: "Protocol", sort: "protocol", show: (it) => it.protocol },
      {
        title: "State",
        sort: "state",
        show: (it) => [
          h("span", { class: `state ${it.state === "running" ? "good" : "warn"}` }, it.state),
          it.hold_reason && h("small", { class: "below" }, it.hold_reason),
        ],
      },
      { title: "Channels", sort: "channels", number: true, show: (it) => count(it.channels) },
      rate("In", "message_stats.publish_details.rate", perSecond),
      rate("Out", "message_stats.deliver_get_details.rate", perSecond),
      rate("Bytes in", "recv_oct_details.rate", sizePerSecond),
      rate("Bytes out", "send_oct_details.rate", sizePerSecond),
      {
        title: "Connected",
        sort: "connected_at",
        number: true,
        show: ageOf,
      },
      {
        title: "Actions",
        show: (it) =>
          mayClose(it.user) &&
          h(
            "button",
            {
              type: "button",
              class: "destroys",
              "aria-label": `Close ${it.name}`,
              onclick: () => close(it, () => table.refresh()),
            },
            "Close",
          ),
      },
    ],
  });
  return {
    element: h("div", {}, h("h1", {}, "Connections"), table.element),
    refresh: () => table.refresh(),
    title: "Connections",
  };
}

/** The page of the channels of all clients. */
export function channels() {
  const perSecondOr0 = (/** @type {number | undefined} */ value) => perSecond(value ?? 0);
  const number = (/** @type {string} */ title, /** @type {string} */ field) => rate(title, field, count);
  const table = new RemoteTable({
    where: "channels",
    whereIn: (vhost) => `vhosts/${path(vhost)}/channels`,
    label: "channels",
    finds: "name, user, virtual host or application",
    sort: "message_stats.publish_details.rate",
    descending: true,
    empty: "No client has a channel.",
    columns: [
      {
        title: "Channel",
        sort: "name",
        show: (it) => {
          const { name: connection, user_provided_name: client } = it.connection_details;
          return [
            h("a", { href: link("connections", connection) }, named(client || it.name)),
            client && h("small", { class: "whole below" }, it.name),
          ];
        },
      },
      { title: "User", sort: "user", show: (it) => named(it.user) },
      { title: "Vhost", sort: "vhost", show: (it) => named(it.vhost) },
      number("Consumers", "consumer_count"),
      { title: "Prefetch", sort: "prefetch_count", number: true, show: prefetchOf },
      number("Unacked", "messages_unacknowledged"),
      rate("In", "message_stats.publish_details.rate", perSecondOr0),
      rate("Out", "message_stats.deliver_get_details.rate", perSecondOr0),
    ],
  });

  return {
    element: h("div", {}, h("h1", {}, "Channels"), table.element),
    refresh: () => table.refresh(),
    title: "Channels",
  };
}

/**
 * @param {any} connection
 * @param {() => unknown} then
 */
export function close(connection, then) {
  ask({
    title: `Close the connection ${clientName(connection)}?`,
    text: `${connection.name} of user ${connection.user} will be closed. What it has not acknowledged goes back to its queues. Most applications reconnect automatically.`,
    action: "Close the connection",
    destroys: true,
    act: async () => {
      await remove(`connections/${path(connection.name)}`);
      await then();
      return "The connection is closed.";
    },
  });
}

/** @param {string} name */
export function one(name) {
  const facts = h("p", {});
  const heading = h("h1", {}, name);
  const chart = new RateChart([
    { name: "in", kind: "one" },
    { name: "out", kind: "two" },
    { name: "acked", kind: "three" },
  ]);
  const rows = h("tbody", {}, h("tr", {}, h("td", { colspan: 9 }, loading())));
  const titles = ["Channel", "Mode", "Publishes to", "Fills", "Consumes from", "Prefetch", "Unacked", "In", "Out"];
  /** @type {any} */
  let connection = { name };
  const topics = new TableCard({
    title: "Topics",
    columns: ["Topic", "Role", "Rate", "Records"],
    texts: 2,
    row: (it) => [
      [topicLink(connection.vhost, it.topic)],
      ["publish" in it.stats ? "producer" : "consumer"],
      [perSecond(rateOf(it))],
      [count(totalOf(it))],
    ],
    empty: "This connection has carried no records. A Kafka client often has several connections.",
  });
  const leave = () => {
    location.hash = link("connections");
  };
  const closing = h(
    "button",
    { type: "button", class: "destroys", hidden: true, onclick: () => close(connection, leave) },
    "Close",
  );
  const element = h(
    "div",
    {},
    h("p", { class: "path" }, h("a", { href: link("connections") }, "Connections")),
    h("header", { class: "title" }, heading, closing),
    facts,
    h("section", { class: "card wide", "aria-label": "Rates" }, h("h2", {}, "Messages"), chart.element),
    h(
      "section",
      { class: "card wide", "aria-label": "Channels" },
      h("h2", {}, "Channels"),
      h(
        "table",
        {},
        h(
          "thead",
          {},
          h(
            "tr",
            {},
            titles.map((title, at) => h("th", { scope: "col", class: at > 4 && "number" }, title)),
          ),
        ),
        rows,
      ),
    ),
  );

  async function refresh() {
    const [found, channels] = await Promise.all([
      get(`connections/${path(name)}`),
      get(`connections/${path(name)}/channels`),
    ]);
    connection = found;
    shown.title = clientName(connection);
    fill(heading, shown.title);
    closing.hidden = !mayClose(connection.user);
    if (connection.produces) {
      // Kafka has no channels.
      if (rows.isConnected) rows.closest("section")?.replaceWith(topics.element);
      topics.draw(byRate([...connection.produces, ...connection.fetches]));
    }
    const consumers = await get(`consumers/${path(connection.vhost)}`);
    // A consumer may not have got any message yet.
    const sources = (/** @type {any} */ channel) => {
      const known = channel.deliveries ?? [];
      const own = consumers.filter((/** @type {any} */ it) => it.channel_details.name === channel.name);
      const isNew = (/** @type {any} */ it) =>
        !known.some((/** @type {any} */ one) => one.queue.name === it.queue.name);
      return ends([...known, ...own.filter(isNew)]);
    };
    fill(
      facts,
      `${[connection.name, product(connection)].filter(Boolean).join(", ")}. User ${connection.user} in ${connection.vhost}, for `,
      `${ageOf(connection)}: ${size(connection.recv_oct)} received, ${size(connection.send_oct)} sent.`,
    );
    chart.add(
      ["publish", "deliver_get", "ack"].map((kind) => at(connection, `message_stats.${kind}_details.rate`) ?? 0),
    );
    fill(
      rows,
      channels.map((/** @type {any} */ it) =>
        h(
          "tr",
          {},
          h("td", {}, count(it.number)),
          h("td", {}, it.confirm ? "confirms" : it.transactional ? "transactions" : ""),
          h("td", {}, ends(it.publishes)),
          h("td", {}, ends(it.fills)),
          h("td", {}, sources(it)),
          h("td", { class: "number" }, prefetchOf(it)),
          h("td", { class: "number" }, count(it.messages_unacknowledged)),
          h("td", { class: "number" }, perSecond(at(it, "message_stats.publish_details.rate") ?? 0)),
          h("td", { class: "number" }, perSecond(at(it, "message_stats.deliver_get_details.rate") ?? 0)),
        ),
      ),
    );
  }
  const shown = { element, refresh, title: name };
  return shown;
}
