// Exports and imports definitions, which are everything except messages. RabbitMQ's exports can be imported, too. Also
// shows the global parameters, which no other page has.

import { ApiError, get, mustBeNew, path, post, put, remove } from "../api.js";
import { ask } from "../dialogs.js";
import { fill, h } from "../dom.js";
import { counted } from "../format.js";

export function page() {
  const result = h("div", { role: "status" });
  const input = h("input", {
    type: "file",
    accept: ".json,application/json",
    "aria-label": "Definitions file",
    required: true,
  });

  const save = async () => {
    const text = JSON.stringify(await get("definitions"), null, 2);
    const address = URL.createObjectURL(new Blob([text], { type: "application/json" }));
    h("a", { href: address, download: "definitions.json" }).click();
    URL.revokeObjectURL(address);
  };

  const load = async (/** @type {Event} */ event) => {
    event.preventDefault();
    const file = input.files?.[0];
    if (!file) return;
    try {
      const text = (await file.text()).replace(/^\uFEFF/, "");
      /** @type {{ warnings?: { reason: string }[] } | null} */
      const answer = await post("definitions?report_differences=true", JSON.parse(text));
      fill(
        result,
        h("p", { class: "good" }, `${file.name} is imported. Objects that are not in the file are unchanged.`),
        (answer?.warnings ?? []).map((it) => h("p", { role: "alert" }, `Warning: ${it.reason}`)),
      );
    } catch (error) {
      const refused = error instanceof ApiError ? error.refused : [];
      const why =
        error instanceof SyntaxError
          ? `${file.name} is not JSON: ${error.message}`
          : refused.length > 0
            ? `${counted(refused.length, "object")} of ${file.name} could not be imported:`
            : error instanceof ApiError
              ? error.message
              : String(error);
      const rows = refused.map((it) =>
        h("li", {}, `${it.kind} `, h("b", {}, it.name ?? it.user ?? it.source ?? it.place), `: ${it.reason}`),
      );
      const others = rows.length > 0 && h("p", {}, "All others are imported.");
      fill(result, h("p", { class: "failure" }, why), h("ul", {}, rows), others);
    }
  };

  const parameters = h("section", { class: "card wide", "aria-label": "Global parameters" });
  const refresh = async () => showParameters(parameters, await get("global-parameters"), refresh);

  const element = h(
    "div",
    {},
    h("h1", {}, "Definitions"),
    h(
      "section",
      { class: "card wide" },
      h("h2", {}, "Export"),
      h("p", {}, "Users, virtual hosts, permissions, policies, exchanges, queues and bindings, without messages."),
      h("button", { type: "button", class: "main", onclick: save }, "Download"),
    ),
    h(
      "section",
      { class: "card wide" },
      h("h2", {}, "Import"),
      h(
        "p",
        {},
        "Adds what the file has. It replaces users, with their passwords, permissions and policies of the same name. RabbitMQ's exports also work.",
      ),
      h("form", { class: "line", onsubmit: load }, input, h("button", { class: "main" }, "Import")),
      result,
    ),
    parameters,
  );
  return { element, refresh, title: "Definitions" };
}

/**
 * @param {Element} section
 * @param {any[]} parameters
 * @param {() => Promise<void>} refresh
 */
function showParameters(section, parameters, refresh) {
  const button = (/** @type {string} */ text, /** @type {string} */ name, /** @type {() => void} */ act, kind = "") =>
    h("button", { type: "button", class: kind, "aria-label": `${text} ${name}`, onclick: act }, text);
  const rows = parameters.map(({ name, value }) =>
    h(
      "li",
      {},
      h("b", {}, name),
      " ",
      h("code", {}, JSON.stringify(value)),
      " ",
      button("Change", name, () => setParameter({ name, value }, refresh)),
      " ",
      button("Delete", name, () => dropParameter(name, refresh), "destroys"),
    ),
  );
  fill(
    section,
    h(
      "header",
      { class: "title" },
      h("h2", {}, "Global parameters"),
      h("button", { type: "button", class: "main", onclick: () => setParameter(null, refresh) }, "New parameter"),
    ),
    h("p", {}, "Values for the whole cluster, which tools read. ", h("b", {}, "cluster_name"), " is its name."),
    h("ul", {}, rows),
  );
}

/**
 * @param {{ name: string, value: unknown } | null} known the parameter to change; null for a new one
 * @param {() => Promise<void>} refresh
 */
function setParameter(known, refresh) {
  ask({
    title: known ? `Change ${known.name}` : "New parameter",
    action: "Set",
    fields: [
      { name: "name", label: "Name", value: known?.name, required: true, fixed: known !== null },
      {
        name: "value",
        label: "Value",
        value: known ? JSON.stringify(known.value) : "",
        hint: 'JSON, such as "a text".',
      },
    ],
    act: async ({ name = "", value = "" }) => {
      const read = JSON.parse(value);
      if (!known) await mustBeNew("global-parameters", name, "parameter", "To change it, use the button beside it.");
      await put(`global-parameters/${path(name)}`, { value: read });
      await refresh();
      return `${name} is set.`;
    },
  });
}

/**
 * @param {string} name
 * @param {() => Promise<void>} refresh
 */
function dropParameter(name, refresh) {
  ask({
    title: `Delete ${name}?`,
    text:
      name === "cluster_name" ? "The cluster will use its id as its name." : "Tools that read it no longer find it.",
    action: "Delete",
    destroys: true,
    act: async () => {
      await remove(`global-parameters/${path(name)}`);
      await refresh();
      return `${name} is deleted.`;
    },
  });
}
