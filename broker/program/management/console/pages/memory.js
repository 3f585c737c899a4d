// Who holds what on each member.

import { path, remove } from "../api.js";
import { ask } from "../dialogs.js";
import { h, named } from "../dom.js";
import { size } from "../format.js";
import { isAdministrator } from "../session.js";
import { RemoteTable } from "../table.js";

export function page() {
  /** @param {any} held */
  const action = (held) => {
    if (held.remedy) return `To free it, ${held.remedy}.`;
    if (!isAdministrator() || held.vhost === "" || (held.name === "topology" && held.user === "")) return "";
    return h("button", { type: "button", onclick: () => free(held, () => table.refresh()) }, "Free");
  };
  /** @type {RemoteTable} */
  const table = new RemoteTable({
    where: "holdfast/holdings",
    label: "holdings",
    finds: "kind, virtual host or user",
    sort: "bytes",
    descending: true,
    empty: "No client holds any memory.",
    columns: [
      { title: "Vhost", sort: "vhost", show: (held) => (held.vhost === "" ? "not logged in" : named(held.vhost)) },
      { title: "User", sort: "user", show: (held) => (held.user === "" ? "–" : named(held.user)) },
      { title: "Kind", sort: "name", show: (held) => held.name },
      { title: "Member", sort: "member", show: (held) => held.member },
      { title: "Size", sort: "bytes", number: true, show: (held) => size(held.bytes) },
      { title: "Action", show: action },
    ],
  });
  return {
    element: h("div", {}, h("h1", {}, "Memory"), table.element),
    refresh: () => table.refresh(),
    title: "Memory",
  };
}

/**
 * @param {any} held
 * @param {() => Promise<void>} refresh
 */
function free({ name, vhost, user, effect }, refresh) {
  const owner = user === "" ? `all users of ${vhost}` : `${user} in ${vhost}`;
  ask({
    title: `Free ${name}`,
    text: `For ${owner}, this ${effect}. It cannot be undone.`,
    action: "Free",
    destroys: true,
    act: async () => {
      await remove(`holdfast/holdings/${user === "" ? path(vhost, name) : path(vhost, name, user)}`);
      await refresh();
      return `Freed the ${name} of ${owner}.`;
    },
  });
}
