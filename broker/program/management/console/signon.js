// Single sign-on: the authorization code flow with PKCE. The member talks to the issuer; this tab keeps the tokens.

/** Keys in the session storage: the login that is under way, and the tokens. */
const [PENDING, TOKENS] = ["holdfast-sign-on", "holdfast-tokens"];
/** A token is refreshed after this part of its lifetime. */
const REFRESH_AFTER = 0.75;
const RETRY_AFTER_MS = 5000;
/** The lifetime of a token whose issuer does not name one. */
const USUAL_LIFETIME_S = 300;

/** @typedef {{ issuer: string, access: string, refresh: string | null, refreshAt: number }} Tokens */

/** @type {Promise<void> | null} All requests share one refresh, since a refresh token may work only once. */
let refreshing = null;

/** @returns {Tokens | null} */
const tokens = () => JSON.parse(sessionStorage.getItem(TOKENS) ?? "null");
/** @returns {string} */
const redirectUri = () => new URL(".", location.href).href;

/**
 * @param {object} step
 * @returns {Promise<any>}
 */
async function ask(step) {
  const response = await fetch("api/holdfast/sign-on", { method: "POST", body: JSON.stringify(step) });
  const body = await response.json();
  if (!response.ok) throw new Error(body.reason);
  return body;
}

/**
 * @param {string} issuer
 * @param {Record<string, string>} grant
 * @returns {Promise<Tokens>}
 */
async function redeem(issuer, grant) {
  const got = await ask({ issuer, grant });
  const refreshAt = Date.now() + REFRESH_AFTER * 1000 * (Number(got.expires_in) || USUAL_LIFETIME_S);
  return { issuer, access: got.access_token, refresh: got.refresh_token ?? grant.refresh_token ?? null, refreshAt };
}

/** @returns {Promise<{ issuer: string, label: string }[]>} */
export async function choices() {
  try {
    return (await (await fetch("api/auth")).json()).single_sign_on ?? [];
  } catch {
    return [];
  }
}

/**
 * Leaves for the issuer's login page.
 *
 * @param {string} issuer
 */
export async function begin(issuer) {
  const { url, state, verifier } = await ask({ issuer, redirect_uri: redirectUri() });
  sessionStorage.setItem(PENDING, JSON.stringify({ issuer, state, verifier, page: location.hash }));
  location.assign(url);
}

/** @returns {boolean} whether an issuer has sent the browser here */
export function isReturning() {
  const query = new URLSearchParams(location.search);
  return query.has("state") && (query.has("code") || query.has("error"));
}

/** Redeems the code in the address, and goes back to the page where the login began. */
export async function finish() {
  const query = new URLSearchParams(location.search);
  const pending = JSON.parse(sessionStorage.getItem(PENDING) ?? "null");
  sessionStorage.removeItem(PENDING);
  history.replaceState(null, "", redirectUri() + (pending?.page ?? ""));
  if (query.get("state") !== pending?.state || (query.get("iss") ?? pending.issuer) !== pending.issuer) {
    throw new Error("This login did not begin in this tab. Try again.");
  }
  const code = query.get("code");
  if (code === null) throw new Error(`The issuer says: ${query.get("error_description") ?? query.get("error")}`);
  const got = await redeem(pending.issuer, { code, verifier: pending.verifier, redirect_uri: redirectUri() });
  sessionStorage.setItem(TOKENS, JSON.stringify(got));
}

/** @returns {boolean} */
export const isSignedOn = () => tokens() !== null;

export function signOff() {
  sessionStorage.removeItem(TOKENS);
}

/** @returns {Promise<string>} the access token. If a refresh fails, the old one serves until it expires. */
export async function accessToken() {
  const old = tokens();
  if (old?.refresh && Date.now() >= old.refreshAt) {
    refreshing ??= redeem(old.issuer, { refresh_token: old.refresh })
      .catch(() => ({ ...old, refreshAt: Date.now() + RETRY_AFTER_MS }))
      .then((next) => {
        // The user may have logged out meanwhile.
        if (tokens()?.access === old.access) sessionStorage.setItem(TOKENS, JSON.stringify(next));
        refreshing = null;
      });
    await refreshing;
  }
  return tokens()?.access ?? "";
}
