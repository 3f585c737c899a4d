// Indents JSON as text. `JSON.parse` only checks the syntax, because its result changes numbers with many digits.

/** Longer texts are shown as they are. */
const MOST = 200_000;
/** A string, one of the signs that form objects and lists, white space, or anything else that is not white space. */
const TOKENS = /"(?:[^"\\]|\\.)*"|[{}[\],:]|\s+|[^\s"{}[\],:]+/g;

/**
 * Returns an object or a list in several lines, or null if the text is neither.
 *
 * @param {string} text
 */
export function indentJson(text) {
  if (text.length > MOST || !/^\s*[{[]/.test(text)) return null;
  try {
    JSON.parse(text);
  } catch {
    return null;
  }
  const tokens = (text.match(TOKENS) ?? []).filter((token) => token.trim() !== "");
  let depth = 0;
  const line = () => `\n${"  ".repeat(depth)}`;
  let written = "";
  tokens.forEach((token, at) => {
    const isEmpty = "{[".includes(tokens[at - 1] ?? " ") && "}]".includes(token);
    if ("}]".includes(token)) {
      depth -= 1;
      written += isEmpty ? token : line() + token;
    } else {
      // The first value of an object or a list begins a line of its own.
      if (at > 0 && "{[".includes(tokens[at - 1] ?? " ")) written += line();
      written += token === ":" ? ": " : token;
      if ("{[".includes(token)) depth += 1;
      if (token === ",") written += line();
    }
  });
  return written;
}
