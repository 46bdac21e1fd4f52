// Formats JSON as text, token by token. Parsing it would round numbers above 2^53.

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s{}[\],:"]+/g;
/** Without a limit, the output would be quadratic in the depth of the input. */
const MAX_INDENT = 24;

export function jsonError(text: string) {
  try {
    JSON.parse(text);
    return null;
  } catch (error) {
    return (error as Error).message;
  }
}

export function compactJson(text: string) {
  return (text.match(TOKEN) ?? []).join("");
}

export function prettyJson(text: string) {
  const tokens = text.match(TOKEN) ?? [];
  const opens = (token?: string) => token === "{" || token === "[";
  const closes = (token?: string) => token === "}" || token === "]";
  let depth = 0;
  const newline = () => "\n" + "  ".repeat(Math.max(0, Math.min(depth, MAX_INDENT)));
  const pieces = tokens.map((token, index) => {
    if (opens(token)) {
      depth += 1;
      return closes(tokens[index + 1]) ? token : token + newline();
    }
    if (closes(token)) {
      depth -= 1;
      return opens(tokens[index - 1]) ? token : newline() + token;
    }
    if (token === ",") return token + newline();
    return token === ":" ? ": " : token;
  });
  return pieces.join("");
}

/** Returns the text of an object whose members are already JSON text. */
export function jsonObject(members: Record<string, string | undefined>) {
  const present = Object.entries(members).filter(([, text]) => text !== undefined);
  return `{${present.map(([name, text]) => `${JSON.stringify(name)}:${text}`).join(",")}}`;
}
