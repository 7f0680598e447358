// Formats JSON by its tokens. A parser would round numbers, and reorder or merge names.

const TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^ \t\r\n"{}[\],:]+/g;
const INDENT_MAX = 40;

/** Why a text is not JSON; undefined if it is. */
export function jsonProblem(text: string): string | undefined {
  try {
    JSON.parse(text);
    return undefined;
  } catch (error) {
    return `This is not valid JSON: ${(error as Error).message}`;
  }
}

/** Valid JSON without white space between its tokens. */
export function compact(json: string): string {
  return (json.match(TOKEN) ?? []).join("");
}

/** Valid JSON with one value on each line. */
export function indented(json: string): string {
  const tokens = json.match(TOKEN) ?? [];
  const opens = (token?: string) => token === "{" || token === "[";
  const closes = (token?: string) => token === "}" || token === "]";
  let depth = 0;
  const newLine = () => `\n${"  ".repeat(Math.min(depth, INDENT_MAX))}`;
  return tokens.map((token, i) => {
    if (opens(token) && !closes(tokens[i + 1])) {
      depth++;
      return token + newLine();
    }
    if (closes(token) && !opens(tokens[i - 1])) {
      depth--;
      return newLine() + token;
    }
    return token === "," ? token + newLine() : token === ":" ? ": " : token;
  }).join("");
}
