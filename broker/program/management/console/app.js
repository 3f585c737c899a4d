// The frame of the console: log-in, navigation, and the refresh of the page that is shown.

import { ApiError, get, isLoggedIn, logIn, logOut } from "./api.js";
import { fill, h, link } from "./dom.js";
import { clock } from "./format.js";
import * as access from "./pages/access.js";
import * as archive from "./pages/archive.js";
import * as cluster from "./pages/cluster.js";
import * as connections from "./pages/connections.js";
import * as definitions from "./pages/definitions.js";
import * as exchanges from "./pages/exchanges.js";
import * as group from "./pages/group.js";
import * as groups from "./pages/groups.js";
import * as links from "./pages/links.js";
import * as memory from "./pages/memory.js";
import * as policies from "./pages/policies.js";
import * as queue from "./pages/queue.js";
import * as queues from "./pages/queues.js";
import * as quotas from "./pages/quotas.js";
import * as stream from "./pages/stream.js";
import * as streams from "./pages/streams.js";
import * as topic from "./pages/topic.js";
import * as topics from "./pages/topics.js";
import * as oneUser from "./pages/user.js";
import { forget, hasTag, learn, session, startWarnings } from "./session.js";
import * as signOn from "./signon.js";

/**
 * @typedef {object} Page
 * @property {HTMLElement} element
 * @property {() => Promise<void>} refresh
 * @property {string} title may change with a refresh
 * @property {() => Promise<void>} [start] is called once, after the first refresh
 */

/** Time between two refreshes of a page. */
const REFRESH_EVERY_MS = 2000;
/** After a slow refresh, the pause is this many times the duration of that refresh. */
const PAUSE_FACTOR = 5;
/** The longest pause, unless the refresh itself took even longer. */
const LONG_PAUSE_MS = 15_000;
/** While text is selected, at most this many refreshes in a row are skipped. */
const MOST_WAITS = 10;
/** The range of colours for the names of clusters, from green to violet, in degrees. */
const [FIRST_HUE, LAST_HUE] = [90, 290];
const THEMES = /** @type {const} */ (["auto", "light", "dark"]);

/** The pages, by the first part of their address. If a page has `tags`, only users with one of these tags see it. */
const PAGES = [
  { name: "", title: "Cluster", make: cluster.page, tags: ["monitoring", "administrator"] },
  { name: "queues", title: "Queues", make: queues.page, one: queue.page },
  { name: "streams", title: "Streams", make: streams.page, one: stream.page },
  { name: "topics", title: "Topics", make: topics.page, one: topic.page },
  { name: "groups", title: "Groups", make: groups.page, one: group.page },
  { name: "exchanges", title: "Exchanges", make: exchanges.page, one: exchanges.one },
  { name: "connections", title: "Connections", make: connections.page, one: connections.one },
  { name: "channels", title: "Channels", make: connections.channels },
  { name: "memory", title: "Memory", make: memory.page, tags: ["monitoring", "administrator"] },
  { name: "users", title: "Users and virtual hosts", make: access.page, one: oneUser.page, tags: ["administrator"] },
  { name: "policies", title: "Policies", make: policies.page },
  { name: "quotas", title: "Quotas", make: quotas.page },
  { name: "links", title: "Links", make: links.page, tags: ["policymaker", "monitoring", "administrator"] },
  { name: "definitions", title: "Definitions", make: definitions.page, tags: ["administrator"] },
  { name: "archive", title: "Archive", make: archive.page, tags: ["monitoring", "administrator"] },
];

const app = /** @type {HTMLElement} */ (document.getElementById("app"));
const nav = h("nav", { "aria-label": "Pages" });
const main = h("main", { id: "main", tabindex: "-1" });
const trouble = h("p", { class: "banner", role: "alert", hidden: true });
const warnings = h("div", {});
/** @type {Page | null} */
let shown = null;
/** @type {ReturnType<typeof setTimeout> | undefined} */
let timer;
let waited = 0;
/** When the page that is shown got its figures; null if it has none yet. */
let freshAt = /** @type {number | null} */ (null);

function theme() {
  return THEMES.find((name) => name === localStorage.getItem("holdfast-theme")) ?? "auto";
}

/** @param {string} name */
function setTheme(name) {
  localStorage.setItem("holdfast-theme", name);
  document.documentElement.dataset.theme = name;
}

/** @param {{ tags?: string[] }} page */
const isFor = ({ tags }) => !tags || hasTag(...tags);

/** @returns {Page | null} */
function makePage() {
  const [name = "", ...rest] = location.hash.replace(/^#\/?/, "").split("/").map(decodeURIComponent);
  const known = PAGES.find((page) => page.name === name);
  if (!known || !isFor(known)) return null;
  const one = /** @type {((...names: string[]) => Page) | undefined} */ (known.one);
  return rest.length > 0 && one ? one(...rest) : known.make();
}

/** Names the cluster in a colour of its own, so that nobody takes production for another one. */
function clusterCard() {
  const known = session();
  if (!known) return null;
  const card = h(
    "p",
    { class: "cluster", "aria-label": "Cluster" },
    h("b", {}, known.cluster),
    h("small", {}, `Version ${known.version}`),
  );
  let hue = 0;
  for (const letter of known.cluster) hue = (hue * 31 + (letter.codePointAt(0) ?? 0)) % 360;
  // Red and amber are left out, since elsewhere they mean trouble.
  card.style.setProperty("--hue", String(FIRST_HUE + hue * ((LAST_HUE - FIRST_HUE) / 360)));
  return card;
}

function drawFrame() {
  drawNav();
  fill(
    warnings,
    startWarnings().map((text) => h("p", { class: "banner" }, `Warning: ${text}.`)),
  );
}

function drawNav() {
  const at = location.hash.replace(/^#\/?/, "").split("/")[0] ?? "";
  const choice = h(
    "select",
    { "aria-label": "Colours", onchange: () => setTheme(choice.value) },
    THEMES.map((name) => h("option", { value: name, selected: name === theme() }, name)),
  );
  fill(
    nav,
    h("a", { class: "brand", href: "#/" }, h("img", { src: "icon.svg", alt: "", width: 24, height: 24 }), "Holdfast"),
    clusterCard(),
    h(
      "ul",
      {},
      PAGES.filter(isFor).map((page) =>
        h(
          "li",
          {},
          h("a", { href: link(page.name), "aria-current": page.name === at ? "page" : undefined }, page.title),
        ),
      ),
    ),
    h(
      "footer",
      {},
      session() && h("p", {}, "User ", h("b", {}, session()?.user)),
      choice,
      h(
        "button",
        {
          type: "button",
          onclick: () => {
            logOut();
            showLogIn();
          },
        },
        "Log out",
      ),
    ),
  );
}

/** Whether a refresh must wait because it would undo the selection of text. After `MOST_WAITS` calls, it need not. */
function isCopying() {
  const selection = getSelection();
  const isSelected = selection !== null && !selection.isCollapsed && main.contains(selection.anchorNode);
  waited = isSelected && waited < MOST_WAITS ? waited + 1 : 0;
  return waited > 0;
}

/**
 * Remembers which element of the page has the focus.
 *
 * @returns {() => void} call it after a refresh: it gives the focus to the element that has replaced the old one
 */
function heldFocus() {
  const held = document.activeElement;
  /** @type {number[]} */
  const places = [];
  for (let at = held; at && at !== main; at = at.parentElement) {
    places.unshift([...(at.parentElement?.children ?? [])].indexOf(at));
  }
  return () => {
    if (!held || held.isConnected || document.activeElement !== document.body) return;
    /** @type {Element | undefined} */
    let found = main;
    for (const place of places) found = found?.children[place];
    if (found instanceof HTMLElement && found.outerHTML === held.outerHTML) found.focus({ preventScroll: true });
  };
}

/** Says that the member that serves this page does not answer, and how to open the console of another member. */
function silence() {
  const member = session()?.member;
  return [
    member ? `The member ${member}, which serves this page, does not respond.` : "This member does not respond.",
    freshAt !== null && `What you see below is from ${clock.format(freshAt)}.`,
    "Every member has the console: open the address of another one.",
    "On Kubernetes, reload the page: the Service leads to another member.",
    "Trying again.",
  ]
    .filter(Boolean)
    .join(" ");
}

/** @param {Page} page */
function drawTitle(page) {
  document.title = [page.title, session()?.cluster, "Holdfast"].filter(Boolean).join(" · ");
}

async function refresh() {
  clearTimeout(timer);
  const page = shown;
  if (!page) return;
  const began = performance.now();
  try {
    // While an object is being deleted, a refresh of its page could fail because the object does not exist.
    const isDeleting = document.querySelector("dialog button.destroys:disabled") !== null;
    if (!document.hidden && !isDeleting && !isCopying()) {
      const focus = heldFocus();
      await page.refresh();
      focus();
      if (page === shown) {
        freshAt = Date.now();
        drawTitle(page);
      }
    }
    trouble.hidden = true;
    main.classList.remove("outdated");
  } catch (error) {
    // The user has turned to another page, or logged out.
    if (page !== shown) return;
    if (error instanceof ApiError && error.status === 401 && !(await mayLogIn())) {
      showLogIn("The login is no longer valid.");
      return;
    }
    const isSilent = error instanceof ApiError && error.status === 0;
    const why = error instanceof ApiError ? error.message : `This page failed: ${error}`;
    fill(trouble, isSilent ? silence() : why);
    trouble.hidden = false;
    main.classList.toggle("outdated", isSilent);
  }
  const took = performance.now() - began;
  const pause = Math.max(REFRESH_EVERY_MS, took, Math.min(PAUSE_FACTOR * took, LONG_PAUSE_MS));
  if (page === shown) timer = setTimeout(refresh, pause);
}

/** Whether the log-in is still valid. If it is, a 401 means that the user lacks a permission for the page. */
async function mayLogIn() {
  return get("whoami?again").then(
    () => true,
    (error) => error.status === 0,
  );
}

async function showPage() {
  clearTimeout(timer);
  const asked = location.hash;
  // If this fails, the page itself says why: its requests fail, too.
  const learned = learn().catch(() => false);
  // Waits for the answer only if the member has never answered before.
  if (session() === null) await learned;
  else learned.then((isNew) => isNew && drawFrame());
  if (location.hash !== asked || !isLoggedIn()) return;
  if (["", "#", "#/"].includes(asked) && !isFor(PAGES[0] ?? {})) {
    location.replace("#/queues");
    return;
  }
  drawFrame();
  trouble.hidden = true;
  main.classList.remove("outdated");
  freshAt = null;
  shown = makePage();
  if (!shown) {
    fill(
      main,
      h("h1", {}, "There is no such page"),
      h("p", {}, "The address is wrong, or the page needs a tag that your user does not have."),
    );
    return;
  }
  const page = shown;
  drawTitle(page);
  fill(main, page.element);
  main.focus({ preventScroll: true });
  await refresh();
  if (page === shown)
    await page.start?.().catch((/** @type {Error} */ error) => {
      fill(trouble, error.message);
      trouble.hidden = false;
    });
}

/**
 * @param {unknown} error
 * @param {string} usual what a refusal without a reason means
 * @returns {string}
 */
function whyRefused(error, usual) {
  if (!(error instanceof ApiError && error.status === 401))
    return String(error instanceof Error ? error.message : error);
  const lacksTag = /management user/i.test(error.message);
  return lacksTag ? "This user has none of the tags management, policymaker, monitoring and administrator." : usual;
}

async function finishSignOn() {
  try {
    await signOn.finish();
    await get("whoami");
    start();
  } catch (error) {
    logOut();
    showLogIn(whyRefused(error, "The broker does not accept your token. Its log says why."));
  }
}

/** @param {string} [why] */
function showLogIn(why = "") {
  forget();
  shown = null;
  clearTimeout(timer);
  const user = h("input", { id: "user", name: "user", autocomplete: "username", required: true });
  const password = h("input", {
    id: "password",
    name: "password",
    type: "password",
    autocomplete: "current-password",
    required: true,
  });
  const failure = h("p", { class: "failure", role: "alert" }, why);
  const submit = async (/** @type {Event} */ event) => {
    event.preventDefault();
    logIn(user.value, password.value);
    try {
      await get("whoami");
      start();
    } catch (error) {
      logOut();
      fill(failure, whyRefused(error, "The name or the password is wrong."));
    }
  };
  fill(
    app,
    h(
      "main",
      { class: "login" },
      h(
        "form",
        { onsubmit: submit },
        h("img", { src: "icon.svg", alt: "", width: 48, height: 48 }),
        h("h1", {}, "Holdfast"),
        h("label", { for: "user" }, "User"),
        user,
        h("label", { for: "password" }, "Password"),
        password,
        failure,
        h("button", { class: "main" }, "Log in"),
      ),
    ),
  );
  user.focus();
  signOn.choices().then((choices) => {
    for (const { issuer, label } of choices) {
      const onclick = () => signOn.begin(issuer).catch((/** @type {Error} */ error) => fill(failure, error.message));
      user.form?.append(h("button", { type: "button", onclick }, `Continue with ${label}`));
    }
  });
}

function start() {
  fill(
    app,
    h(
      "a",
      {
        class: "skip",
        href: "#main",
        onclick: (/** @type {Event} */ event) => {
          event.preventDefault();
          main.focus();
        },
      },
      "Skip to the page",
    ),
    h("div", { class: "frame" }, nav, h("div", { class: "page" }, warnings, trouble, main)),
  );
  showPage();
}

document.documentElement.dataset.theme = theme();
addEventListener("hashchange", () => {
  if (isLoggedIn()) showPage();
});
document.addEventListener("visibilitychange", () => {
  if (!document.hidden && isLoggedIn()) refresh();
});
if (signOn.isReturning()) finishSignOn();
else if (isLoggedIn()) start();
else showLogIn();
