// All that one user may do: its tags, limits, permissions, topic permissions and Kafka ACLs.

import { ApiError, get, path } from "../api.js";
import { card, fact, TableCard } from "../cards.js";
import { fill, h, link, named } from "../dom.js";
import { names } from "../format.js";
import { limitsText, OF_USERS } from "./limits.js";

const TAGS = new Map([
  ["administrator", "manages everything, including users and its own permissions"],
  ["monitoring", "sees all virtual hosts, connections and members"],
  ["policymaker", "sets policies and links in its virtual hosts"],
  ["management", "uses the console in its virtual hosts"],
  ["impersonator", "publishes under any user_id"],
]);
const PERMISSIONS = ["configure", "write", "read"];

const grantsNothing = (/** @type {string} */ text) => text === "" || text === "^$";
const pattern = (/** @type {string} */ text) => [grantsNothing(text) ? "nothing" : h("code", {}, named(text))];

/** @param {any} permissions those of one virtual host */
function writesToDefaultExchange({ write }) {
  try {
    return write !== "" && new RegExp(write, "u").test("amq.default");
  } catch {
    // JavaScript cannot read some patterns that the member can.
    return write.includes("default");
  }
}

/** @param {string} name */
export function page(name) {
  const facts = card("Tags and limits", "card wide");
  const permissions = new TableCard({
    title: "Permissions",
    columns: ["Vhost", "Configure", "Write", "Read"],
    texts: 4,
    row: (it) => [[named(it.vhost)], ...PERMISSIONS.map((kind) => pattern(it[kind]))],
    empty: "None in any virtual host.",
  });
  const topics = new TableCard({
    title: "Topic permissions",
    columns: ["Vhost", "Exchange", "Write routing keys", "Read routing keys"],
    texts: 4,
    row: (it) => [[named(it.vhost)], [named(it.exchange)], pattern(it.write), pattern(it.read)],
    empty: "None, so its permissions for an exchange cover all routing keys and MQTT topics.",
  });
  const acls = new TableCard({
    title: "Kafka ACLs",
    columns: ["Vhost", "Resource", "Name", "Operations"],
    texts: 4,
    row: (it) => [
      [named(it.vhost), " ", it.isManaged && h("span", { class: "tag" }, "managed by the operator")],
      [it.resource_type],
      [h("code", {}, named(it.name)), " ", it.pattern_type === "prefix" && h("span", { class: "tag" }, "prefix")],
      [it.operations.join(", ")],
    ],
    empty: "None. Its permissions also apply to Kafka's topics, groups and transactional ids.",
  });
  const overlap = h("p", { class: "warn" });
  const reach = h("p");
  const element = h(
    "div",
    {},
    h("p", { class: "path" }, h("a", { href: link("users") }, "Users and virtual hosts")),
    h("h1", {}, name),
    facts,
    permissions.element,
    reach,
    topics.element,
    acls.element,
    overlap,
  );

  /** @returns {Promise<any[]>} */
  async function aclSets() {
    if (acls.element.hidden) return [];
    return get(`holdfast/users/${path(name)}/acls`).catch((error) => {
      // During an upgrade, a member without ACLs may respond.
      if (!(error instanceof ApiError && error.status === 404)) throw error;
      acls.element.hidden = true;
      return [];
    });
  }

  async function refresh() {
    const where = `users/${path(name)}`;
    const [user, patterns, ofTopics, limits] = await Promise.all(
      [where, `${where}/permissions`, `${where}/topic-permissions`, `user-limits/${path(name)}`].map(get),
    );
    const tags = user.tags.map((/** @type {string} */ tag) => fact(tag, TAGS.get(tag) ?? ""));
    fill(
      facts,
      h("h2", {}, "Tags and limits"),
      user.managed_by_operator && h("p", {}, h("span", { class: "tag" }, "managed by the operator")),
      h(
        "dl",
        {},
        tags.length > 0 ? tags : fact("tags", "none, so it cannot use the console"),
        fact("limits", limitsText(OF_USERS, limits[0]?.value ?? {}) || "none"),
      ),
    );
    permissions.draw(patterns);
    const open = patterns.filter(writesToDefaultExchange).map((/** @type {any} */ it) => it.vhost);
    fill(
      reach,
      open.length > 0 &&
        `In virtual host ${names(open)}, the write permission covers amq.default. As in RabbitMQ, that lets this user ` +
          "publish to every queue and Kafka partition there, over AMQP, STOMP or OpenWire.",
    );
    topics.draw(ofTopics);
    const sets = await aclSets();
    acls.draw(sets.flatMap(byResource));
    const hasPatterns = (/** @type {string} */ vhost) =>
      patterns.some(
        (/** @type {any} */ it) => it.vhost === vhost && !PERMISSIONS.every((kind) => grantsNothing(it[kind])),
      );
    const both = sets.map((set) => set.vhost).filter(hasPatterns);
    fill(
      overlap,
      both.length > 0 &&
        `In virtual host ${names(both)}, the permissions apply to Kafka too: ACLs add to them, and restrict nothing.`,
    );
  }
  return { element, refresh, title: name };
}

/**
 * Joins the ACLs that differ only in their operation.
 *
 * @param {any} set those of one virtual host
 */
function byResource({ vhost, managed_by_operator: isManaged, acls }) {
  const rows = new Map();
  for (const acl of acls) {
    const key = `${acl.resource_type} ${acl.pattern_type} ${acl.name}`;
    if (!rows.has(key)) rows.set(key, { ...acl, vhost, isManaged, operations: [] });
    rows.get(key).operations.push(acl.operation);
  }
  return [...rows.values()];
}
