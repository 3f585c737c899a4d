// Requests to the management API of the member that serves this page.

import { accessToken, isSignedOn, signOff } from "./signon.js";

/** The key of the log-in in the session storage, which the browser deletes when the tab is closed. */
const KEY = "holdfast-login";

/** An answer that is an error. */
export class ApiError extends Error {
  /**
   * @param {number} status 0 if there was no answer
   * @param {string} reason
   * @param {any[]} [refused] the objects that an import did not take
   */
  constructor(status, reason, refused = []) {
    super(reason);
    this.status = status;
    this.refused = refused;
  }
}

/**
 * @param {string} user
 * @param {string} password
 */
export function logIn(user, password) {
  signOff();
  const bytes = new TextEncoder().encode(`${user}:${password}`);
  sessionStorage.setItem(KEY, btoa(String.fromCharCode(...bytes)));
}

export function logOut() {
  signOff();
  sessionStorage.removeItem(KEY);
}

export function isLoggedIn() {
  return sessionStorage.getItem(KEY) !== null || isSignedOn();
}

/**
 * Returns the path of an object. Names may contain any character, even slashes.
 *
 * @param {...string} segments
 */
export function path(...segments) {
  return segments.map(encodeURIComponent).join("/");
}

/**
 * @param {string} method
 * @param {string} where below `/api/`
 * @param {unknown} [body]
 * @returns {Promise<any>} the answer's JSON; null if it has none
 */
async function send(method, where, body) {
  // A page may still be asking when its user logs out.
  if (!isLoggedIn()) throw new ApiError(401, "You have logged out.");
  const authorization = isSignedOn() ? `Bearer ${await accessToken()}` : `Basic ${sessionStorage.getItem(KEY) ?? ""}`;
  const headers = { authorization, "x-holdfast-console": "1" };
  const content = body === undefined ? {} : { body: JSON.stringify(body) };
  let answer;
  try {
    // The path is relative, since a proxy may serve the console below a prefix.
    answer = await fetch(`api/${where}`, {
      method,
      headers: { ...headers, "content-type": "application/json" },
      ...content,
    });
  } catch {
    throw new ApiError(0, "This member does not respond.");
  }
  const text = await answer.text();
  let json = null;
  try {
    json = text === "" ? null : JSON.parse(text);
  } catch {
    throw new ApiError(answer.status, `The response is not JSON (${answer.status}).`);
  }
  if (!answer.ok) {
    throw new ApiError(answer.status, json?.reason ?? `The member responded with ${answer.status}.`, json?.refused);
  }
  return json;
}

/** @param {string} where */
export const get = (where) => send("GET", where);
/**
 * @param {string} where
 * @param {unknown} [body]
 */
export const put = (where, body) => send("PUT", where, body ?? {});
/**
 * @param {string} where
 * @param {unknown} [body]
 */
export const post = (where, body) => send("POST", where, body ?? {});
/** @param {string} where */
export const remove = (where) => send("DELETE", where);

/**
 * Returns the object with exactly this name, if there is one. Asks the list, because the browser logs an answer that
 * says "not found" as an error.
 *
 * @param {string} list the path of the list below `/api/`
 * @param {string} name
 * @param {Record<string, string>} [wanted] further parts of the query
 * @returns {Promise<any>}
 */
export async function lookUp(list, name, wanted = {}) {
  const pattern = `^${name.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&")}$`;
  // The pattern ignores upper and lower case.
  const query = new URLSearchParams({ name: pattern, use_regex: "true", page: "1", page_size: "500", ...wanted });
  const { items } = await get(`${list}?${query}`);
  return items.find((/** @type {any} */ it) => it.name === name);
}

/**
 * Whether a list has an object with exactly this name.
 *
 * @param {string} list the path of the list below `/api/`
 * @param {string} name
 */
export async function has(list, name) {
  return (await lookUp(list, name, { columns: "name", disable_stats: "true" })) !== undefined;
}

/**
 * Fails if a list has an object with this name already, which a `PUT` would replace.
 *
 * @param {string} list the path of the list below `/api/`
 * @param {string} name
 * @param {string} kind what the objects are, in the singular
 * @param {string} instead what the user can do to change the object
 */
export async function mustBeNew(list, name, kind, instead) {
  if (await has(list, name)) throw new RangeError(`The ${kind} ${name} exists already. ${instead}`);
}
