// Which cluster this is, and what its user may do. The console offers only actions that would not be refused.

import { ApiError, get } from "./api.js";

/** @typedef {"configure" | "write" | "read"} Permission */

/** @type {any} null until the member has answered. Until then, the console offers every action. */
let about = null;

/** Grows with each log-in, so that a late answer about the previous user is ignored. */
let logIns = 0;

/**
 * Asks the member.
 *
 * @returns {Promise<boolean>} whether something has changed
 */
export async function learn() {
  const [before, asked] = [JSON.stringify(about), logIns];
  const found = await get("holdfast/about").catch((error) => {
    // During an upgrade, a member of an earlier version may answer, which does not know this path.
    if (error instanceof ApiError && error.status === 404) return about;
    throw error;
  });
  if (asked === logIns) about = found;
  return JSON.stringify(about) !== before;
}

export function forget() {
  logIns += 1;
  about = null;
}

/** @returns {{ cluster: string, version: string, member: string, user: string, tags: string[] } | null} */
export function session() {
  return about;
}

/** @returns {string[]} what the member has found wrong at its start */
export function startWarnings() {
  return about?.warnings ?? [];
}

/** @param {...string} tags */
export function hasTag(...tags) {
  return about === null || about.tags.some((/** @type {string} */ tag) => tags.includes(tag));
}

export const isAdministrator = () => hasTag("administrator");
export const isMonitor = () => hasTag("monitoring", "administrator");

/**
 * Whether the user has a permission for a queue or exchange. The default exchange counts as `amq.default`.
 *
 * @param {Permission} permission
 * @param {string} vhost
 * @param {string} name
 */
export function may(permission, vhost, name) {
  if (about === null) return true;
  const pattern = about.permissions.find((/** @type {any} */ it) => it.vhost === vhost)?.[permission] ?? "";
  if (pattern === "") return false;
  try {
    return new RegExp(pattern, "u").test(name);
  } catch {
    // JavaScript cannot read some patterns that the member can. The member then decides.
    return true;
  }
}

/**
 * Whether the user may declare queues and exchanges, if only under some names.
 *
 * @param {string} [vhost] without it, in any virtual host
 */
export function declares(vhost) {
  const isHere = (/** @type {any} */ it) => it.configure !== "" && (vhost === undefined || it.vhost === vhost);
  return about === null || about.permissions.some(isHere);
}

/** @param {string} vhost */
export function makesPolicies(vhost) {
  const enters = about?.permissions.some((/** @type {any} */ it) => it.vhost === vhost);
  return isAdministrator() || (hasTag("policymaker") && enters);
}
