// Users with their permissions, and virtual hosts.

import { ApiError, get, mustBeNew, path, put, remove } from "../api.js";
import { ask } from "../dialogs.js";
import { fill, h, link, loading, named } from "../dom.js";
import { names } from "../format.js";
import { editLimits, limitsText, OF_USERS, OF_VHOSTS } from "./limits.js";

const TAGS = ["", "management", "policymaker", "monitoring", "administrator"];

/**
 * @param {string[]} titles
 * @param {(import("../dom.js").Child | import("../dom.js").Child[])[][]} rows
 */
function table(titles, rows) {
  return h(
    "table",
    {},
    h(
      "thead",
      {},
      h(
        "tr",
        {},
        titles.map((title) => h("th", { scope: "col" }, title)),
      ),
    ),
    h(
      "tbody",
      {},
      rows.map((row) =>
        h(
          "tr",
          {},
          row.map((cell) => h("td", {}, cell)),
        ),
      ),
    ),
  );
}

/**
 * Says in one line for each virtual host what a user may do there.
 *
 * @param {any[]} permissions
 * @param {any[]} aclSets
 */
function grantsByVhost(permissions, aclSets) {
  const vhosts = new Set([...permissions, ...aclSets].map((it) => it.vhost));
  return [...vhosts].map((vhost) => {
    const { configure, write, read } = permissions.find((it) => it.vhost === vhost) ?? {};
    const patterns = `configure ${configure || "nothing"}, write ${write || "nothing"}, read ${read || "nothing"}`;
    const withAcls = [configure, write, read].some((it) => it && it !== "^$")
      ? `${patterns}, and Kafka ACLs`
      : "only Kafka ACLs";
    return h("div", {}, h("b", {}, named(vhost)), " ", aclSets.some((it) => it.vhost === vhost) ? withAcls : patterns);
  });
}

export function page() {
  const users = h("section", { class: "card wide", "aria-label": "Users" }, loading());
  const vhosts = h("section", { class: "card wide", "aria-label": "Virtual hosts" }, loading());

  async function refresh() {
    const [people, hosts, permissions, userLimits, vhostLimits] = await Promise.all(
      ["users", "vhosts", "permissions", "user-limits", "vhost-limits"].map(get),
    );
    const aclSets = await get("holdfast/acls?columns=vhost,user").catch((error) => {
      // During an upgrade, a member without ACLs may respond.
      if (error instanceof ApiError && error.status === 404) return [];
      throw error;
    });
    const ofUser = (/** @type {string} */ name) =>
      userLimits.find((/** @type {any} */ it) => it.user === name)?.value ?? {};
    const ofVhost = (/** @type {string} */ name) =>
      vhostLimits.find((/** @type {any} */ it) => it.vhost === name)?.value ?? {};
    const button = (
      /** @type {string} */ text,
      /** @type {string} */ label,
      /** @type {() => void} */ act,
      kind = "",
    ) => h("button", { type: "button", class: kind, "aria-label": label, onclick: act }, text);
    const rows = people.map((/** @type {any} */ user) => {
      const own = permissions.filter((/** @type {any} */ it) => it.user === user.name);
      const acls = aclSets.filter((/** @type {any} */ it) => it.user === user.name);
      const list = grantsByVhost(own, acls);
      return [
        h("a", { href: link("users", user.name) }, h("b", {}, named(user.name))),
        user.tags.map((/** @type {string} */ tag) => h("span", { class: "tag" }, tag)),
        list.length > 0 ? list : "none",
        limitsText(OF_USERS, ofUser(user.name)),
        [
          button("Permissions", `Permissions of ${user.name}`, () => permit(user.name, hosts, own, refresh)),
          button("Tags", `Tags of ${user.name}`, () => setTags(user, refresh)),
          button("Password", `Password of ${user.name}`, () => setPassword(user, refresh)),
          button("Limits", `Limits of ${user.name}`, () => editLimits(OF_USERS, user.name, ofUser(user.name), refresh)),
          button("Delete", `Delete ${user.name}`, () => dropUser(user.name, refresh), "destroys"),
        ],
      ];
    });
    fill(
      users,
      h(
        "header",
        { class: "title" },
        h("h2", {}, "Users"),
        h("button", { type: "button", class: "main", onclick: () => newUser(hosts, refresh) }, "New user"),
      ),
      table(["Name", "Tags", "Permissions", "Limits", "Actions"], rows),
    );
    const hostRows = hosts.map((/** @type {any} */ host) => [
      h("b", {}, named(host.name)),
      host.description,
      host.default_queue_type === "undefined" ? "" : host.default_queue_type,
      limitsText(OF_VHOSTS, ofVhost(host.name)),
      [
        button("Limits", `Limits of virtual host ${host.name}`, () =>
          editLimits(OF_VHOSTS, host.name, ofVhost(host.name), refresh),
        ),
        button("Delete", `Delete ${host.name}`, () => dropVhost(host.name, refresh), "destroys"),
      ],
    ]);
    fill(
      vhosts,
      h(
        "header",
        { class: "title" },
        h("h2", {}, "Virtual hosts"),
        h("button", { type: "button", class: "main", onclick: () => newVhost(refresh) }, "New virtual host"),
      ),
      table(["Name", "Description", "Default queue type", "Limits", "Actions"], hostRows),
    );
  }
  return {
    element: h("div", {}, h("h1", {}, "Users and virtual hosts"), users, vhosts),
    refresh,
    title: "Users and virtual hosts",
  };
}

/**
 * @param {any[]} hosts
 * @param {() => Promise<void>} refresh
 */
function newUser(hosts, refresh) {
  ask({
    title: "New user",
    action: "Create",
    fields: [
      { name: "name", label: "Name", required: true },
      { name: "password", label: "Password", kind: "password", required: true },
      {
        name: "tag",
        label: "Tag",
        choices: TAGS,
        hint: "Applications need none. People need one to use this console.",
      },
      { name: "vhost", label: "All permissions in", choices: ["", ...hosts.map((host) => host.name)] },
    ],
    act: async ({ name = "", password, tag, vhost }) => {
      await mustBeNew("users", name, "user", "To change it, use the buttons in its row.");
      await put(`users/${path(name)}`, { password, tags: tag });
      if (vhost) await put(`permissions/${path(vhost, name)}`, { configure: ".*", write: ".*", read: ".*" });
      await refresh();
      return `User ${name} is created.`;
    },
  });
}

/**
 * @param {any} user
 * @param {() => Promise<void>} refresh
 */
function setPassword(user, refresh) {
  ask({
    title: `New password of ${user.name}`,
    action: "Set",
    fields: [
      { name: "password", label: "Password", kind: "password", required: true },
      { name: "close", label: "Close the user's connections", kind: "check", hint: "Otherwise they stay open." },
    ],
    act: async ({ password, close }) => {
      if (close === "true") {
        await put(`holdfast/users/${path(user.name)}/password`, { password, close_connections: true });
        await refresh();
        return "The password is set, and the connections are closed.";
      }
      // The tags may have changed since the table was drawn.
      const { tags } = await get(`users/${path(user.name)}`);
      await put(`users/${path(user.name)}`, { password, tags: tags.join(",") });
      await refresh();
      return "The password is set.";
    },
  });
}

/**
 * @param {any} user
 * @param {() => Promise<void>} refresh
 */
function setTags(user, refresh) {
  ask({
    title: `Tags of ${user.name}`,
    text: "Applications need none. People need one to use this console.",
    action: "Set",
    fields: [
      {
        name: "tags",
        label: "Tags",
        value: user.tags.join(", "),
        suggest: TAGS.filter(Boolean),
        hint: "management, policymaker, monitoring or administrator; several with commas.",
      },
    ],
    act: async ({ tags }) => {
      const { password_hash, hashing_algorithm } = await get(`users/${path(user.name)}`);
      await put(`users/${path(user.name)}`, { password_hash, hashing_algorithm, tags });
      await refresh();
      return tags ? `${user.name} has these tags: ${tags}.` : `${user.name} has no tag.`;
    },
  });
}

/**
 * @param {string} user
 * @param {any[]} hosts
 * @param {any[]} own
 * @param {() => Promise<void>} refresh
 */
function permit(user, hosts, own, refresh) {
  const patternsIn = (/** @type {string} */ vhost) =>
    own.find((it) => it.vhost === vhost) ?? { vhost, configure: ".*", write: ".*", read: ".*" };
  const first = patternsIn(own[0]?.vhost ?? hosts[0]?.name ?? "/");
  const pattern = "A regular expression for names of queues and exchanges. Empty: none.";
  ask({
    title: `Permissions of ${user}`,
    action: "Set",
    fields: [
      { name: "vhost", label: "In virtual host", choices: hosts.map((host) => host.name), value: first.vhost },
      { name: "configure", label: "Configure: declare and delete", value: first.configure, hint: pattern },
      { name: "write", label: "Write: publish and bind to", value: first.write },
      { name: "read", label: "Read: consume and bind from", value: first.read },
      { name: "none", label: "Revoke all access to this virtual host", kind: "check" },
    ],
    act: async ({ vhost = "", none, ...patterns }) => {
      if (none === "true") {
        if (own.some((it) => it.vhost === vhost)) await remove(`permissions/${path(vhost, user)}`);
        await refresh();
        return `${user} has no access to ${vhost}.`;
      }
      await put(`permissions/${path(vhost, user)}`, patterns);
      await refresh();
      return `${user} has these permissions in ${vhost}.`;
    },
  });
  const choice = /** @type {HTMLSelectElement} */ (document.getElementById("field-vhost"));
  choice.addEventListener("change", () => {
    const patterns = patternsIn(choice.value);
    for (const name of ["configure", "write", "read"]) {
      /** @type {HTMLInputElement} */ (document.getElementById(`field-${name}`)).value = patterns[name];
    }
  });
}

/**
 * @param {string} name
 * @param {() => Promise<void>} refresh
 */
function dropUser(name, refresh) {
  ask({
    title: `Delete user ${name}?`,
    text: "The user and its permissions will be gone, and its connections are closed.",
    action: "Delete the user",
    destroys: true,
    act: async () => {
      await remove(`users/${path(name)}`);
      await refresh();
      return `User ${name} is deleted.`;
    },
  });
}

/** @param {() => Promise<void>} refresh */
function newVhost(refresh) {
  ask({
    title: "New virtual host",
    action: "Create",
    fields: [
      { name: "name", label: "Name", required: true },
      { name: "description", label: "Description" },
      { name: "kind", label: "Default queue type", choices: ["", "classic", "quorum", "stream"] },
    ],
    act: async ({ name = "", description, kind }) => {
      await mustBeNew("vhosts", name, "virtual host", "Its row has a button for its limits.");
      await put(`vhosts/${path(name)}`, { description, default_queue_type: kind });
      await refresh();
      return `Virtual host ${name} is created.`;
    },
  });
}

/**
 * @param {string} name
 * @param {() => Promise<void>} refresh
 */
async function dropVhost(name, refresh) {
  const queues = (await get(`queues/${path(name)}?columns=name`)).map((/** @type {any} */ queue) => queue.name);
  const what =
    queues.length === 0 ? "It has no queue." : `Its queues and their messages will be gone for good: ${names(queues)}.`;
  ask({
    title: `Delete virtual host ${name}?`,
    text: `${what} Its clients' connections are closed.`,
    action: "Delete the virtual host",
    destroys: true,
    act: async () => {
      await remove(`vhosts/${path(name)}`);
      await refresh();
      return `Virtual host ${name} is deleted.`;
    },
  });
}
