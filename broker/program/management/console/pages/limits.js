// The limits of a user or a virtual host, such as the most connections.

import { path, put, remove } from "../api.js";
import { ask } from "../dialogs.js";
import { count } from "../format.js";

/**
 * One kind of limits: the path of their list, and for each name of a limit the word that people read.
 *
 * @typedef {{ where: string, limits: Record<string, string> }} Limited
 */

const RATES = {
  "max-publish-messages-per-second": "messages a second",
  "max-publish-bytes-per-second": "bytes a second",
  "max-read-bytes-per-second": "bytes read a second",
};

/** @type {Limited} */
export const OF_USERS = {
  where: "user-limits",
  limits: {
    "max-connections": "connections",
    "max-channels": "channels",
    ...RATES,
    "max-new-producers-per-second": "new Kafka producers a second",
  },
};
/** @type {Limited} */
export const OF_VHOSTS = {
  where: "vhost-limits",
  limits: { "max-connections": "connections", "max-queues": "queues", ...RATES, "max-stored-bytes": "stored bytes" },
};

/**
 * @param {Limited} kind
 * @param {Record<string, number>} values
 */
export function limitsText(kind, values) {
  const set = Object.entries(kind.limits).filter(([name]) => values[name] !== undefined);
  return set.map(([name, words]) => `${count(values[name])} ${words}`).join(", ") || "none";
}

/**
 * @param {Limited} kind
 * @param {string} owner the name of the user or of the virtual host
 * @param {Record<string, number>} values
 * @param {() => Promise<void>} refresh
 */
export function editLimits(kind, owner, values, refresh) {
  const entries = Object.entries(kind.limits);
  ask({
    title: `Limits of ${owner}`,
    text: "A lower limit does not remove what already exists.",
    action: "Set",
    fields: entries.map(([name, words]) => ({
      name,
      label: `Maximum ${words}`,
      kind: "number",
      value: values[name] === undefined ? "" : String(values[name]),
      hint: "Empty: no limit.",
      half: true,
    })),
    act: async (written) => {
      for (const [name, words] of entries) {
        if (!/^\d*$/.test(written[name] ?? "")) throw new RangeError(`Maximum ${words}: write a whole number.`);
      }
      for (const [name] of entries) {
        const where = `${kind.where}/${path(owner, name)}`;
        if (written[name]) await put(where, { value: Number(written[name]) });
        else if (values[name] !== undefined) await remove(where);
      }
      await refresh();
      return `The limits of ${owner} are set.`;
    },
  });
}
