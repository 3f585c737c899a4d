// Formats numbers, sizes and times for people.

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat("en", { maximumFractionDigits: 1 });
/** The time of the day. */
export const clock = new Intl.DateTimeFormat("en", {
  hour: "2-digit",
  minute: "2-digit",
  second: "2-digit",
  hour12: false,
});

/** @param {number | undefined | null} number */
export function count(number) {
  return number === undefined || number === null ? "–" : whole.format(number);
}

/**
 * Returns a number and its noun, with an "s" unless the number is 1.
 *
 * @param {number} number
 * @param {string} noun
 */
export function counted(number, noun) {
  if (number === 1) return `1 ${noun}`;
  return `${whole.format(number)} ${noun.endsWith("y") ? `${noun.slice(0, -1)}ies` : `${noun}s`}`;
}

/** @param {number | undefined | null} rate */
export function perSecond(rate) {
  return rate === undefined || rate === null ? "–" : `${(rate < 10 ? short : whole).format(rate)}/s`;
}

/** @param {number | undefined | null} bytes */
export function size(bytes) {
  if (bytes === undefined || bytes === null) return "–";
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let unit = 0;
  let left = bytes;
  while (left >= 1024 && unit < units.length - 1) {
    left /= 1024;
    unit += 1;
  }
  return `${(left < 10 ? short : whole).format(left)} ${units[unit]}`;
}

/** @param {number | undefined | null} bytes */
export function sizePerSecond(bytes) {
  return bytes === undefined || bytes === null ? "–" : `${size(bytes)}/s`;
}

/**
 * Returns the value at a path such as `message_stats.publish`.
 *
 * @param {any} object
 * @param {string} path
 */
export function at(object, path) {
  return path.split(".").reduce((value, key) => value?.[key], object);
}

/** @param {number | undefined | null} ms */
export function milliseconds(ms) {
  return ms === undefined || ms === null ? "–" : `${(ms < 10 ? short : whole).format(ms)} ms`;
}

/** @param {number | undefined | null} ms */
export function duration(ms) {
  if (ms === undefined || ms === null) return "–";
  const steps = /** @type {const} */ ([
    ["d", 86_400_000],
    ["h", 3_600_000],
    ["min", 60_000],
    ["s", 1000],
  ]);
  for (const [unit, length] of steps) {
    if (ms >= length) return `${whole.format(Math.floor(ms / length))} ${unit}`;
  }
  return `${whole.format(ms)} ms`;
}

/**
 * Returns a local date and time, in the form in which users can also write one.
 *
 * @param {number | undefined | null} ms since 1970
 */
export function moment(ms) {
  if (ms === undefined || ms === null) return "–";
  const local = new Date(ms - new Date(ms).getTimezoneOffset() * 60_000);
  return local.toISOString().slice(0, 19).replace("T", " ");
}

export const TIME_EXAMPLE = "2026-12-24 09:41";

/**
 * Reads a local date and time that the user has written, as milliseconds since 1970.
 *
 * @param {string} text
 * @param {string} [complaint] the error's message
 */
export function readTime(text, complaint = `That is not a valid time. Write a local time such as ${TIME_EXAMPLE}.`) {
  const [, year, month, day, time = "00:00"] = /^(\d{4})-(\d\d)-(\d\d)(?:[ T](\d\d:\d\d(?::\d\d)?))?$/.exec(text) ?? [];
  const date = new Date(`${year}-${month}-${day}T${time}`);
  // A day that the month lacks would become one of the next month.
  if (date.getDate() !== Number(day) || date.getTime() < 0) throw new RangeError(complaint);
  return date.getTime();
}

/**
 * Says how old the figures of a queue or a member are if it was too slow to send new ones.
 *
 * @param {{ stale_since_ms?: number | null }} object
 */
export function ageOfFigures({ stale_since_ms: since }) {
  return since ? `figures ${duration(Date.now() - since)} old` : "";
}

/**
 * Returns names as part of a sentence: "a, b and 3 more".
 *
 * @param {string[]} names
 * @param {number} [total] number of all names, if `names` has only the first ones
 * @param {number} [most]
 */
export function names(names, total = names.length, most = 3) {
  const shown = names.slice(0, most);
  const more = total - shown.length;
  if (more > 0) return `${shown.join(", ")} and ${whole.format(more)} more`;
  return shown.length < 2 ? shown.join("") : `${shown.slice(0, -1).join(", ")} and ${shown.at(-1)}`;
}
