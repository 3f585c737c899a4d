// Dialogs that ask the user something, and short notices of what was done.

import { ApiError } from "./api.js";
import { fill, h } from "./dom.js";
import { session } from "./session.js";

/** @typedef {import("./dom.js").Child} Child */

const notices = h("div", { class: "notices", role: "status", "aria-live": "polite" });

/** @param {string} text */
export function notice(text, kind = "good") {
  if (!notices.isConnected) document.body.append(notices);
  const item = h("p", { class: `notice ${kind}` }, text);
  notices.append(item);
  setTimeout(() => item.remove(), 6000);
}

/**
 * Shows the warnings of a response until the user dismisses them, or leaves the page.
 *
 * @param {string[]} warnings
 */
export function warn(warnings) {
  if (!notices.isConnected) document.body.append(notices);
  for (const text of warnings) {
    const dismiss = () => item.remove();
    const button = h("button", { type: "button", onclick: dismiss }, "Dismiss");
    const item = h("p", { class: "notice warn" }, `Warning: ${text}`, button);
    notices.append(item);
    addEventListener("hashchange", dismiss, { once: true });
  }
}

/**
 * One field of a form. With `choices` it is a list to choose from.
 *
 * @typedef {object} Field
 * @property {string} name
 * @property {string} label
 * @property {string} [value]
 * @property {string} [hint]
 * @property {"text" | "password" | "number" | "area" | "check"} [kind]
 * @property {string[]} [choices]
 * @property {string} [none] the name of the empty choice
 * @property {boolean} [required]
 * @property {boolean} [fixed] shown, but not to be changed
 * @property {boolean} [hidden] until `showField` shows it
 * @property {boolean} [half] shares its line with the next field
 * @property {string[] | Promise<string[]>} [suggest] names to choose from while typing; they may come later
 */

/** @param {Field} field */
function control(field) {
  const common = {
    name: field.name,
    id: `field-${field.name}`,
    required: field.required,
    readonly: field.fixed,
    "aria-describedby": field.hint ? `hint-${field.name}` : undefined,
  };
  if (field.choices) {
    return h(
      "select",
      common,
      field.choices.map((choice) =>
        h("option", { value: choice, selected: choice === field.value }, choice || (field.none ?? "(none)")),
      ),
    );
  }
  if (field.kind === "area") return h("textarea", { ...common, rows: 6, spellcheck: "false" }, field.value ?? "");
  if (field.kind === "check") return h("input", { ...common, type: "checkbox", checked: field.value === "true" });
  return h("input", {
    ...common,
    type: field.kind ?? "text",
    value: field.value ?? "",
    autocomplete: "off",
    spellcheck: "false",
    list: field.suggest ? `names-${field.name}` : undefined,
  });
}

/** @param {Field} field */
function suggestions(field) {
  if (!field.suggest) return null;
  const list = h("datalist", { id: `names-${field.name}` });
  suggest(list, field.suggest);
  return list;
}

/**
 * Replaces the names that a field suggests.
 *
 * @param {Element} list the field's `datalist`, which has the id `names-` and the name of the field
 * @param {string[] | Promise<string[]>} names
 */
export function suggest(list, names) {
  const show = (/** @type {string[]} */ found) =>
    fill(
      list,
      found.map((name) => h("option", { value: name })),
    );
  // Without suggestions the user can still type the name.
  Promise.resolve(names).then(show, () => {});
}

/**
 * Shows or hides a field of the open dialog. A hidden check box is cleared.
 *
 * @param {string} name
 * @param {boolean} isShown
 */
export function showField(name, isShown) {
  const input = document.getElementById(`field-${name}`);
  if (!(input instanceof HTMLInputElement) || !input.parentElement) return;
  input.parentElement.hidden = !isShown;
  input.checked &&= isShown;
}

/**
 * Asks the user, and calls `act` if the user agrees. If `act` fails, the dialog stays open and shows the reason.
 *
 * @param {object} question
 * @param {string} question.title
 * @param {Child | Child[]} [question.text]
 * @param {Field[]} [question.fields]
 * @param {string} question.action the words on the button
 * @param {string} [question.dismissal] the words on the button that only closes the dialog
 * @param {boolean} [question.destroys] whether `act` deletes something
 * @param {(values: Record<string, string>) => Promise<string | void>} question.act returns a notice to show afterwards
 */
export function ask({ title, text, fields = [], action, dismissal = "Cancel", destroys = false, act }) {
  const failure = h("p", { class: "failure", role: "alert" });
  const submit = h("button", { class: destroys ? "destroys" : "main" }, action);
  const rows = fields.map((field) => {
    const label = h("label", { for: `field-${field.name}` }, field.label);
    const hint = field.hint ? h("small", { id: `hint-${field.name}` }, field.hint) : null;
    const kind = `field ${field.kind === "check" ? "check" : ""} ${field.half ? "half" : ""}`;
    return h("div", { class: kind, hidden: field.hidden }, label, control(field), suggestions(field), hint);
  });
  const form = h(
    "form",
    { method: "dialog" },
    h("h2", { id: "question" }, title),
    h("div", { class: "text" }, text ?? null),
    destroys && session() && h("p", {}, "On cluster ", h("b", {}, session()?.cluster), "."),
    h("div", { class: "fields" }, rows),
    failure,
    h("menu", {}, h("button", { type: "button", onclick: () => dialog.close() }, dismissal), submit),
  );
  const opener = document.activeElement;
  const around = /** @type {HTMLElement | null | undefined} */ (opener?.closest("section, main"));
  const close = () => {
    dialog.remove();
    // The button that has opened the dialog may belong to something that does not exist any more.
    if (opener?.isConnected || !around) return;
    around.tabIndex = -1;
    around.focus({ preventScroll: true });
  };
  const dialog = h("dialog", { "aria-labelledby": "question", onclose: close }, form);
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    submit.disabled = true;
    fill(submit, "Working …");
    fill(failure);
    const values = Object.fromEntries(
      fields.map((field) => {
        const element = /** @type {HTMLInputElement} */ (form.elements.namedItem(field.name));
        return [field.name, field.kind === "check" ? String(element.checked) : element.value];
      }),
    );
    try {
      const said = await act(values);
      dialog.close();
      if (said) notice(said);
    } catch (error) {
      fill(
        failure,
        error instanceof ApiError || error instanceof SyntaxError || error instanceof RangeError
          ? error.message
          : `This went wrong: ${error}`,
      );
      fill(submit, action);
      submit.disabled = false;
    }
  });
  document.body.append(dialog);
  dialog.showModal();
  const first = /** @type {HTMLElement | null} */ (
    dialog.querySelector(".field:not([hidden]) > :is(input, select, textarea)")
  );
  (first ?? submit).focus();
}

/**
 * Reads a whole number above 0 from a field that may be empty.
 *
 * @param {string} text
 * @param {string} what begins the error's message
 */
export function readWhole(text, what) {
  if (text.trim() === "") return undefined;
  const value = Number(text);
  if (!Number.isInteger(value) || value < 1) throw new RangeError(`${what} must be a whole number above 0.`);
  return value;
}

/**
 * Reads arguments or properties that the user has written as JSON.
 *
 * @param {string} text
 * @returns {Record<string, unknown>}
 */
export function readObject(text) {
  if (text.trim() === "") return {};
  let read;
  try {
    read = JSON.parse(text);
  } catch (error) {
    throw new SyntaxError(`That is not JSON: ${error instanceof Error ? error.message : error}`);
  }
  if (typeof read !== "object" || read === null || Array.isArray(read)) {
    throw new SyntaxError('Write an object, such as {"x-max-length": 1000}.');
  }
  return read;
}
