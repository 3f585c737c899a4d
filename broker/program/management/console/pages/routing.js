// The form "Where would this key go?" shows the queues to which the present bindings would route a message.

import { ApiError, path, post } from "../api.js";
import { readObject } from "../dialogs.js";
import { fill, h, link } from "../dom.js";

/**
 * @param {string} vhost
 * @param {string} exchange
 */
export function routeQuestion(vhost, exchange) {
  const key = h("input", {
    name: "key",
    placeholder: "routing key",
    "aria-label": "Routing key",
    autocomplete: "off",
    spellcheck: "false",
  });
  const headers = h("input", {
    name: "headers",
    placeholder: 'headers, such as {"kind": "a"}',
    "aria-label": "Headers as JSON",
    autocomplete: "off",
    spellcheck: "false",
  });
  const answer = h("p", { role: "status" });
  const look = async (/** @type {Event} */ event) => {
    event.preventDefault();
    try {
      const found = await post(`holdfast/exchanges/${path(vhost, exchange)}/route`, {
        routing_key: key.value,
        headers: readObject(headers.value),
      });
      const queues = found.queues.map((/** @type {string} */ name, /** @type {number} */ at) => [
        at > 0 ? ", " : "",
        h("a", { href: link("queues", vhost, name) }, name),
      ]);
      fill(
        answer,
        queues.length === 0
          ? "It would go to no queue: the message would be gone."
          : ["It would go to ", ...queues.flat(), "."],
      );
    } catch (error) {
      fill(answer, error instanceof ApiError || error instanceof SyntaxError ? error.message : String(error));
    }
  };
  return h(
    "section",
    { class: "card wide", "aria-label": "Where would this key go?" },
    h("h2", {}, "Where would this key go?"),
    h("form", { class: "line", onsubmit: look }, key, headers, h("button", { class: "main" }, "Show")),
    answer,
  );
}
