// Shows the broker's findings: what is in trouble, and what to do.

import { ApiError, get, path } from "./api.js";
import { fill, h, link } from "./dom.js";
import { count, duration } from "./format.js";

/** Maximum number of notices on the first page, until all are asked for. More severe findings are always shown. */
const SHOWN = 6;
/** @type {Record<string, string>} */
const PAGES = { queue: "queues", stream: "streams", topic: "topics", group: "groups", exchange: "exchanges" };

/**
 * The worst come first. During an upgrade, a member that does not know this path may answer.
 *
 * @param {string} [vhost]
 * @returns {Promise<any[]>}
 */
export function findings(vhost) {
  return get(vhost === undefined ? "holdfast/findings" : `holdfast/findings/${path(vhost)}`).catch((error) => {
    if (error instanceof ApiError && error.status === 404) return [];
    throw error;
  });
}

/** @param {any} finding */
export const levelOf = ({ severity }) => (severity === "notice" ? "warn" : "bad");

/** @param {any} finding */
export const titleOf = ({ type, name }) =>
  type === "queue" || type === "member" ? name : `${type.charAt(0).toUpperCase()}${type.slice(1)} ${name}`;

/** @param {any} finding */
function linkTo(finding) {
  const { type, vhost, name, stream } = finding;
  const other = type === "consumer" ? link("streams", vhost, stream) : type === "client" && link("connections");
  const page = PAGES[type];
  const href = page ? link(page, vhost, name) : other;
  return href ? h("a", { href }, titleOf(finding)) : h("b", {}, titleOf(finding));
}

/**
 * @param {any} finding
 * @param {import("./dom.js").Child} subject
 */
function row(finding, subject) {
  const age = duration(Math.max(1000, Date.now() - finding.since_ms));
  return h(
    "li",
    { class: levelOf(finding), "data-severity": finding.severity },
    subject,
    h("span", {}, ` ${finding.summary}. `, finding.client?.description),
    h("em", {}, finding.advice),
    h("code", {}, finding.next_step),
    h("small", {}, `${finding.severity} ${finding.kind}, for ${age}`, finding.vhost && `, in ${finding.vhost}`),
  );
}

/** The list on the first page. */
export function findingsCard() {
  const element = h("section", { class: "card attention findings", "aria-label": "Findings" });
  let showsAll = false;

  /** @param {any[]} all */
  function draw(all) {
    const shown = all.filter((it, place) => showsAll || place < SHOWN || it.severity !== "notice");
    const showAll = () => {
      showsAll = true;
      draw(all);
    };
    const more = all.length - shown.length;
    // Drawing again would end the selection with which a command is copied.
    if (element.querySelector("li") && isSelectedIn(element)) return;
    fill(
      element,
      h("h2", {}, "Findings"),
      all.length === 0 && h("p", { class: "none" }, "None. No queue, group or client is in trouble."),
      h(
        "ul",
        {},
        shown.map((it) => row(it, linkTo(it))),
      ),
      more > 0 && h("button", { type: "button", onclick: showAll }, `Show ${count(more)} more`),
    );
  }
  return { element, draw };
}

/** @param {HTMLElement} element */
function isSelectedIn(element) {
  const selection = getSelection();
  return selection !== null && !selection.isCollapsed && element.contains(selection.anchorNode);
}

/**
 * Shows the findings about one queue, stream, topic or group on its own page, with those about its readers.
 *
 * @param {HTMLElement} list
 * @param {{ type: string, vhost: string, name: string }} object
 * @param {import("./dom.js").Child} [first] a row that comes before them
 */
export async function drawFindings(list, { type, vhost, name }, first) {
  const isItself = (/** @type {any} */ it) => it.type === type && it.name === name;
  const own = (await findings(vhost)).filter((it) => isItself(it) || it[type] === name).slice(0, SHOWN);
  if (isSelectedIn(list)) return;
  list.hidden = own.length === 0 && !first;
  fill(
    list,
    first,
    own.map((it) => row(it, isItself(it) ? h("span", {}, "It") : linkTo(it))),
  );
}
