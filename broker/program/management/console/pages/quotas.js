// What virtual hosts and users use of their quotas.

import { h, named } from "../dom.js";
import { perSecond, size, sizePerSecond } from "../format.js";
import { RemoteTable } from "../table.js";

/** @type {Record<string, (amount: number) => string>} */
const UNITS = {
  "max-stored-bytes": size,
  "max-publish-bytes-per-second": sizePerSecond,
  "max-read-bytes-per-second": sizePerSecond,
};

/**
 * @param {any} quota
 * @param {number} amount
 */
const shown = (quota, amount) => (UNITS[quota.name] ?? perSecond)(amount);

/** @param {any} quota */
function share({ used, limit }) {
  const part = limit === 0 ? 1 : used / limit;
  const bar = h("meter", { value: String(part), low: "0.8", high: "0.95", optimum: "0", "aria-label": "Share used" });
  return h("span", {}, bar, ` ${Math.round(100 * part)} %`);
}

export function page() {
  const table = new RemoteTable({
    where: "holdfast/quotas",
    label: "quotas",
    finds: "quota, virtual host or user",
    sort: "vhost",
    empty: "No quota is set. An administrator sets them as limits of users and virtual hosts.",
    columns: [
      { title: "Vhost", sort: "vhost", show: (quota) => (quota.vhost === undefined ? "–" : named(quota.vhost)) },
      { title: "User", sort: "user", show: (quota) => (quota.user === undefined ? "–" : named(quota.user)) },
      { title: "Quota", sort: "name", show: (quota) => quota.name },
      { title: "Used", sort: "used", number: true, show: (quota) => shown(quota, quota.used) },
      { title: "Limit", sort: "limit", number: true, show: (quota) => shown(quota, quota.limit) },
      { title: "Share", show: share },
    ],
  });
  return {
    element: h("div", {}, h("h1", {}, "Quotas"), table.element),
    refresh: () => table.refresh(),
    title: "Quotas",
  };
}
