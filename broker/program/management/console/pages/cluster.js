// The first page: the members by zone, what stops if a zone is lost, findings, and repairs.

import { get } from "../api.js";
import { RateChart, ratesOf } from "../chart.js";
import { fill, h, link, loading } from "../dom.js";
import { findings, findingsCard, levelOf, titleOf } from "../findings.js";
import { at, count, counted, duration, names, perSecond, size } from "../format.js";
import { lostByCluster, stateOf } from "../majority.js";
import { archiveOfCluster, verdictOf } from "./archive.js";
import { clientName } from "./connections.js";
import { troubledLinks } from "./links.js";
import { trouble, weightOf, zoneCard } from "./members.js";

/** Maximum number of links that are shown. */
const SHOWN = 6;
/** How often members record the rates of all queues together. They record those of each queue once a minute. */
const SUMS_STEP_MS = 10_000;
/** How bad trouble of the archive is, beside that of queues and members. */
const ARCHIVE_WEIGHTS = { good: 0, warn: 350, bad: 850 };
/** The same for a link that is down or blocked. */
const LINK_WEIGHT = 600;
const OTHERS = "Members, links and archive";
/** @type {Record<string, number>} */
const FINDING_WEIGHTS = { notice: 300, warning: 900, critical: 1000 };
/** Number of refreshes between two fetches of the clients that publish most. */
const BUSIEST_EVERY = 5;
const PUBLISHED = "message_stats.publish_details.rate";
const BUSIEST = `connections?page=1&page_size=3&sort=${PUBLISHED}&sort_reverse=true&columns=name,client_properties,${PUBLISHED}`;
const COLUMNS = [
  "name",
  "vhost",
  "type",
  "state",
  "stale_since_ms",
  "members",
  "online",
  "copies.name",
  "copies.voter",
  "messages_ready",
  "messages_unacknowledged",
  "message_stats.publish_details.rate",
  "message_stats.deliver_get_details.rate",
  "kafka_topic",
].join(",");

export function page() {
  const chart = new RateChart(
    [
      { name: "published", kind: "one" },
      { name: "delivered", kind: "two" },
    ],
    async (query) => ratesOf((await get(`overview?${query}`)).message_stats, ["publish", "deliver_get"]),
    SUMS_STEP_MS,
  );
  const headline = h("h1", {}, "Cluster");
  const zones = h("section", { class: "zones", "aria-label": "Members by zone" });
  const attention = findingsCard();
  const others = h("section", { class: "card attention", "aria-label": OTHERS, hidden: true });
  const healing = h("section", { class: "card", "aria-label": "Repairs under way" });
  const totals = h("p", { class: "totals" });
  const busiest = h("p", { class: "busiest", hidden: true });
  const rates = h(
    "section",
    { class: "card", "aria-label": "Rates" },
    h("h2", {}, "Messages"),
    totals,
    chart.element,
    busiest,
  );
  const element = h(
    "div",
    { class: "overview" },
    headline,
    zones,
    h("div", { class: "halves" }, h("div", {}, attention.element, others), h("div", {}, rates, healing)),
  );

  fill(attention.element, h("h2", {}, "Findings"), loading());
  fill(healing, h("h2", {}, "Repairs under way"), loading());
  let refreshes = 0;

  async function refresh() {
    const asked = get(`queues?columns=${COLUMNS}`);
    // If the next request fails, nobody awaits this one, and its error must not count as unhandled.
    asked.catch(() => {});
    const listed = findings();
    listed.catch(() => {});
    const cluster = await get("holdfast/cluster");
    if (refreshes === 0) {
      if (!cluster.has_quorum) drawHeadline(headline, cluster, [], { enabled: false }, []);
      drawMembers(cluster, null);
    }
    const [queues, found, archive, links] = await Promise.all([asked, listed, archiveOfCluster(), troubledLinks()]);
    refreshes += 1;
    drawHeadline(headline, cluster, found, archive, links);
    drawMembers(cluster, queues);
    attention.draw(found);
    drawOthers(others, cluster.members.filter(trouble), verdictOf(archive), links);
    fill(healing, h("h2", {}, "Repairs under way"), repairs(cluster, shortNames(queues), stoppedOf(queues).length));
    drawTotals(queues);
    if (refreshes % BUSIEST_EVERY === 1) drawBusiest(busiest, (await get(BUSIEST)).items);
  }

  /**
   * @param {any} cluster
   * @param {any[] | null} queues null as long as they are not known
   */
  function drawMembers(cluster, queues) {
    const [short, stopped] = [shortNames(queues ?? []), queues && stoppedOf(queues)];
    fill(
      zones,
      cluster.zones.map((/** @type {any} */ zone) => zoneCard(zone, cluster, short, stopped)),
    );
  }

  /** @param {any[]} queues */
  function drawTotals(queues) {
    // The messages of streams wait for nobody.
    const plain = queues.filter((queue) => queue.type !== "stream");
    const streams = queues.filter((queue) => queue.type === "stream" && !queue.kafka_topic);
    const topics = new Set(queues.filter((it) => it.kafka_topic).map((it) => `${it.vhost}\n${it.kafka_topic}`));
    const all = (/** @type {string} */ name) =>
      count(plain.reduce((/** @type {number} */ sum, /** @type {any} */ queue) => sum + (queue[name] ?? 0), 0));
    fill(
      totals,
      h("b", {}, all("messages_ready")),
      " ready, ",
      h("b", {}, all("messages_unacknowledged")),
      ` unacked, in ${counted(plain.length, "queue")}`,
      streams.length > 0 && `; ${counted(streams.length, "stream")}`,
      topics.size > 0 && `; ${counted(topics.size, "topic")}`,
    );
    const sumOf = (/** @type {string} */ name) =>
      queues.reduce(
        (/** @type {number} */ all, /** @type {any} */ queue) => all + (queue.message_stats?.[name]?.rate ?? 0),
        0,
      );
    chart.add([sumOf("publish_details"), sumOf("deliver_get_details")]);
  }
  return { element, refresh, title: "Cluster" };
}

/**
 * Names the clients that publish most.
 *
 * @param {HTMLElement} line
 * @param {any[]} clients
 */
function drawBusiest(line, clients) {
  const publishing = clients.filter((client) => at(client, PUBLISHED) > 0);
  line.hidden = publishing.length === 0;
  const names = publishing.map((client, place) => [
    place === 0 ? "Most from " : ", ",
    h("a", { href: link("connections", client.name) }, clientName(client)),
    ` ${perSecond(at(client, PUBLISHED))}`,
  ]);
  fill(line, ...names);
}

/** @param {any[]} queues */
const stoppedOf = (queues) => queues.filter((queue) => ["lost", "leaderless"].includes(stateOf(queue)));

/**
 * Names the worst of several problems.
 *
 * @param {any[]} members those with a problem
 * @param {any[]} found
 * @param {import("./archive.js").Verdict} archive
 * @param {any[]} links those with a problem
 */
function worstOf(members, found, archive, links) {
  const all = [
    ...found.map((it) => ({ weight: FINDING_WEIGHTS[it.severity] ?? 0, name: titleOf(it), what: it.summary })),
    ...members.map((it) => ({ weight: weightOf(it), name: it.name, what: trouble(it) })),
    ...links.map((it) => ({ weight: LINK_WEIGHT, name: `The link ${it.name}`, what: `is ${it.state}` })),
  ];
  if (archive.level !== "good") {
    all.push({ weight: ARCHIVE_WEIGHTS[archive.level], name: "The archive", what: archive.what });
  }
  const worst = all.reduce((one, other) => (other.weight > one.weight ? other : one));
  return h("small", {}, all.length > 1 ? " The worst: " : " ", h("b", {}, worst.name), ` ${worst.what}`);
}

/**
 * @param {HTMLElement} headline
 * @param {any} cluster
 * @param {any[]} found
 * @param {any} archive
 * @param {any[]} links those with a problem
 */
function drawHeadline(headline, cluster, found, archive, links) {
  const verdict = verdictOf(archive);
  const lost = lostByCluster(cluster);
  const members = cluster.members.filter(trouble);
  // A member is counted once, not again for its finding.
  const concerns = found.filter(
    (it) => it.type !== "member" || !members.some((/** @type {any} */ one) => one.name === it.name),
  );
  const sum = members.length + concerns.length + links.length + (verdict.level === "good" ? 0 : 1);
  const words = sum === 0 ? "All is well" : `${counted(sum, "thing")} ${sum === 1 ? "needs" : "need"} attention`;
  fill(headline, lost || [words, sum > 0 && worstOf(members, concerns, verdict, links)]);
  const isDown = cluster.members.some((/** @type {any} */ it) => it.joined && !it.live);
  const isBad = lost !== "" || isDown || verdict.level === "bad" || found.some((it) => levelOf(it) === "bad");
  headline.className = isBad ? "bad" : sum === 0 ? "good" : "warn";
}

/**
 * Lists what the headline counts besides queues.
 *
 * @param {HTMLElement} card
 * @param {any[]} members those with a problem
 * @param {import("./archive.js").Verdict} archive
 * @param {any[]} links those with a problem
 */
function drawOthers(card, members, archive, links) {
  const rows = members.map((it) => h("li", { class: "warn" }, h("b", {}, it.name), h("span", {}, ` ${trouble(it)}.`)));
  if (archive.level !== "good") {
    const name = h("a", { href: link("archive") }, "The archive");
    rows.push(h("li", { class: archive.level }, name, h("span", {}, ` ${archive.what}.`)));
  }
  for (const it of links.slice(0, SHOWN)) {
    const name = h("a", { href: link("links") }, `The link ${it.name}`, it.resource && ` of ${it.resource}`);
    rows.push(
      h("li", { class: "bad" }, name, h("span", {}, ` in ${it.vhost} is ${it.state}. `), h("em", {}, it.error)),
    );
  }
  const more = links.length > SHOWN && h("a", { href: link("links") }, `and ${count(links.length - SHOWN)} more`);
  card.hidden = rows.length === 0;
  fill(card, h("h2", {}, OTHERS), h("ul", {}, rows), more && h("p", {}, more));
}

/**
 * Returns a function that takes the virtual host off the full name of a queue, such as "shop/orders". Both parts may
 * contain slashes, so only the list of queues tells where the name begins.
 *
 * @param {any[]} queues
 * @returns {(full: string) => string}
 */
function shortNames(queues) {
  const known = new Map(queues.map((queue) => [`${queue.vhost}/${queue.name}`, queue.name]));
  return (full) => known.get(full) ?? full;
}

/**
 * @param {any} cluster
 * @param {(full: string) => string} short
 * @param {number} stopped number of queues that nobody can use now
 */
function repairs(cluster, short, stopped) {
  if (!cluster.has_quorum) return h("p", { class: "none" }, "None can begin before a majority of the members is back.");
  const led = stopped === 0 ? "Other members lead its queues." : "Others lead its queues that have quorum.";
  const silent = cluster.members
    .filter((/** @type {any} */ member) => member.joined && !member.live)
    .map((/** @type {any} */ member) => h("li", {}, `${member.name} does not respond. ${led}`));
  const moves = cluster.repairs.slice(0, 4).map((/** @type {any} */ repair) => {
    const what = repair.queues.length === 0 ? "the metadata" : names(repair.queues.map(short));
    const since = repair.since_ms > 0 ? `, for ${duration(Date.now() - repair.since_ms)}` : "";
    const state = repair.state === "held" ? "waits" : "is being copied";
    return h("li", {}, `${what} ${state}${since}: ${repair.why}`);
  });
  const more = cluster.repairs.length - moves.length;
  const left = cluster.bytes_to_move > 0 && h("li", {}, `About ${size(cluster.bytes_to_move)} left to move.`);
  if (silent.length + moves.length === 0 && !left)
    return h("p", { class: "none" }, "None. Lost replicas are rebuilt automatically.");
  return h("ul", {}, silent, moves, more > 0 && h("li", {}, `and ${count(more)} more`), left);
}
