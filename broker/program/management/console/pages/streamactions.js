// The actions for one stream: publish, bind, trim, delete; move or delete a stored offset.

import { path, post, put, remove } from "../api.js";
import { button } from "../cards.js";
import { ask } from "../dialogs.js";
import { counted, readTime } from "../format.js";
import { may } from "../session.js";
import { publishForm } from "./messages.js";
import { bind, drop } from "./queueactions.js";

export const PLACES = "An offset, first, last, next, or a local time such as 2026-12-24 09:41.";

/**
 * Reads a place in a stream that the user has written. Returns it as the API takes it.
 *
 * @param {string} key the name of the field for an offset
 * @param {string} written
 * @returns {Record<string, string>}
 */
export function readPlace(key, written) {
  const text = written.trim();
  if (/^(\d+|first|last|next)$/.test(text)) return { [key]: text };
  return { [`${key}_ms`]: String(readTime(text, `That is not a valid position. ${PLACES}`)) };
}

/**
 * Returns the buttons of a stream's page.
 *
 * @param {string} vhost
 * @param {string} name
 * @param {object} page
 * @param {() => any} page.stream the stream as it was shown last
 * @param {() => Promise<void>} page.refresh
 * @param {() => Promise<void>} page.again shows the messages again, too
 */
export function streamActions(vhost, name, { stream, refresh, again }) {
  const configures = may("configure", vhost, name);
  return [
    may("write", vhost, "amq.default") && button("Publish", () => publishForm(vhost, "amq.default", again, name)),
    may("write", vhost, name) && button("Add binding", () => bind(vhost, name, refresh)),
    configures && button("Trim", () => trim(vhost, name, again), "destroys"),
    configures && button("Delete", () => drop(`queues/${path(vhost, name)}`, stream(), "stream"), "destroys"),
  ];
}

/**
 * @param {string} vhost
 * @param {string} name
 * @param {() => Promise<void>} again
 */
function trim(vhost, name, again) {
  ask({
    title: `Trim ${name}?`,
    text: "The messages before this position will be gone for good, including those that a consumer has not read.",
    fields: [{ name: "place", label: "Remove all before", required: true, hint: PLACES }],
    action: "Trim the stream",
    destroys: true,
    act: async ({ place = "" }) => {
      const done = await post(`holdfast/streams/${path(vhost, name)}/trim`, readPlace("before", place));
      await again();
      return `${counted(done.trimmed, "message")} removed. ${name} begins at offset ${done.first_offset}.`;
    },
  });
}

/**
 * Returns the buttons for the stored offset of a named consumer.
 *
 * @param {any} consumer
 * @param {() => Promise<void>} refresh
 */
export function offsetActions({ vhost, stream, name, offset, active }, refresh) {
  const where = `holdfast/streams/${path(vhost, stream)}/consumers/${path(name)}`;
  const reset = () =>
    ask({
      title: `Reset the offset of ${name}`,
      text: `It is at ${offset}. An earlier position redelivers messages, and a later one skips messages. An active consumer continues there at once.`,
      fields: [{ name: "place", label: "Continue at", required: true, hint: PLACES }],
      action: "Reset the offset",
      act: async ({ place = "" }) => {
        const done = await put(where, readPlace("to", place));
        await refresh();
        return `${name} continues at offset ${done.offset}.`;
      },
    });
  const forget = () =>
    ask({
      title: `Forget ${name}?`,
      text: `Its stored offset ${offset} will be gone. The next consumer of this name begins where its x-stream-offset says.`,
      action: "Delete the offset",
      destroys: true,
      act: async () => {
        await remove(where);
        await refresh();
        return `The offset of ${name} is deleted.`;
      },
    });
  return [button("Reset", reset), !active && button("Forget", forget, "destroys")];
}
