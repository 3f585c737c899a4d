// Who publishes to a queue or an exchange, and where the messages of an exchange or a channel go.

import { fill, h, link, named } from "../dom.js";
import { at, count, counted, names, perSecond } from "../format.js";

/** Maximum number of clients or queues that are listed. */
const SHOWN = 20;
/** Maximum number of names in the cell of a table. */
const IN_CELL = 5;
/** The name of the default exchange in paths. Its real name is empty. */
const DEFAULT = "amq.default";

/** @param {any} it an entry of one of the lists that the member adds to queues, exchanges and channels */
export const rateOf = (it) => at(it, "stats.publish_details.rate") ?? at(it, "stats.deliver_get_details.rate") ?? 0;
/** @param {any} it */
export const totalOf = (it) => at(it, "stats.publish") ?? at(it, "stats.deliver_get") ?? 0;

/**
 * @param {any[] | undefined} list
 * @returns {any[]} the busiest first
 */
export const byRate = (list) => [...(list ?? [])].sort((a, b) => rateOf(b) - rateOf(a) || totalOf(b) - totalOf(a));

/** @param {{ name: string, vhost: string }} exchange */
const exchangeLink = ({ name, vhost }) =>
  h("a", { href: link("exchanges", vhost, name || DEFAULT) }, named(name || "default exchange"));

/** @param {{ name: string, vhost: string }} queue */
const queueLink = ({ name, vhost }) => h("a", { href: link("queues", vhost, name) }, named(name));

/**
 * Names a client, with a link to its connection.
 *
 * @param {any} channel the `channel_details` of a consumer or a publisher
 */
export function clientOf(channel) {
  const { connection_name: connection, user_provided_name: own } = channel;
  return [
    h("a", { href: link("connections", connection) }, named(own || connection)),
    own && h("small", { class: "whole below" }, connection),
  ];
}

/**
 * Returns a table that scrolls if its card is narrow.
 *
 * @param {string[]} titles of the columns
 * @param {number} texts how many columns hold text; the columns after them hold numbers
 * @param {import("../dom.js").Child[][][]} rows
 */
export const table = (titles, texts, rows) =>
  h(
    "div",
    { class: "scrolls" },
    h(
      "table",
      {},
      h(
        "thead",
        {},
        h(
          "tr",
          {},
          titles.map((title, at) => h("th", { scope: "col", class: at >= texts && "number" }, title)),
        ),
      ),
      h(
        "tbody",
        {},
        rows.map((row) =>
          h(
            "tr",
            {},
            row.map((cell, at) => h("td", { class: at >= texts && "number", "data-title": titles[at] }, cell)),
          ),
        ),
      ),
    ),
  );

/** @param {any[]} publishers */
const publisherTable = (publishers) => [
  table(
    ["Client", "User", "Rate", "Messages"],
    2,
    publishers
      .slice(0, SHOWN)
      .map((it) => [
        clientOf(it.channel_details),
        [named(it.channel_details.user)],
        [perSecond(rateOf(it))],
        [count(totalOf(it))],
      ]),
  ),
  publishers.length > SHOWN && h("p", {}, `and ${count(publishers.length - SHOWN)} more`),
];

/**
 * Says who fills a queue.
 *
 * @param {HTMLElement} card
 * @param {any} queue
 * @param {string[]} graveOf the queues whose dead letters it gets
 */
export function drawPublishers(card, queue, graveOf) {
  const publishers = byRate(queue.publishers);
  const incoming = byRate(queue.incoming);
  const through = incoming
    .slice(0, IN_CELL)
    .map((it, place) => [place === 0 ? "Through " : ", ", exchangeLink(it.exchange), ` ${perSecond(rateOf(it))}`]);
  // Kafka's records pass no exchange, so only the stream's own count tells of producers that have left.
  const none =
    queue.next_offset > 0
      ? "No connected client is known to have published to it."
      : "No client has published to it since the members started.";
  const isAnonymous = publishers.length === 0 && incoming.length > 0;
  fill(
    card,
    h("h2", {}, `Publishers (${count(publishers.length)})`),
    publishers.length > 0 && publisherTable(publishers),
    isAnonymous && h("p", {}, "Its publishers have closed their channels."),
    through.length > 0 && h("p", {}, through.flat()),
    graveOf.length > 0 && h("p", {}, `It gets the dead letters of ${names(graveOf)}.`),
    incoming.length + publishers.length + graveOf.length === 0 && h("p", { class: "none" }, none),
  );
}

/**
 * Says who publishes to an exchange, and which queues get the messages.
 *
 * @param {HTMLElement} into
 * @param {HTMLElement} out
 * @param {any} exchange
 */
export function drawExchangePaths(into, out, exchange) {
  const [publishers, queues] = [byRate(exchange.incoming), byRate(exchange.outgoing)];
  fill(
    into,
    h("h2", {}, `Publishers (${count(publishers.length)})`),
    publishers.length === 0
      ? h("p", { class: "none" }, "No connected client has used it.")
      : publisherTable(publishers),
  );
  fill(
    out,
    h("h2", {}, `Messages went to ${counted(queues.length, "queue")}`),
    queues.length > 0 &&
      table(
        ["Queue", "Rate", "Messages"],
        1,
        queues.slice(0, SHOWN).map((it) => [[queueLink(it.queue)], [perSecond(rateOf(it))], [count(totalOf(it))]]),
      ),
    queues.length > SHOWN && h("p", {}, `and ${count(queues.length - SHOWN)} more`),
    queues.length === 0 && h("p", { class: "none" }, "No message has reached a queue since the members started."),
  );
}

/**
 * Lists exchanges or queues of a channel in the cell of a table, each with its rate.
 *
 * @param {any[] | undefined} list
 */
export function ends(list) {
  const all = byRate(list);
  const one = (/** @type {any} */ it) =>
    h("div", {}, it.exchange ? exchangeLink(it.exchange) : queueLink(it.queue), ` ${perSecond(rateOf(it))}`);
  return [
    ...all.slice(0, IN_CELL).map(one),
    all.length > IN_CELL && h("div", {}, `and ${count(all.length - IN_CELL)} more`),
  ];
}
