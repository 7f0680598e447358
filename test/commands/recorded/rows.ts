import { readdirSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { Bytes } from "../../../src/base/bytes.ts";
import { splitInline } from "../../../src/resp/inline.ts";

/** A command in inline syntax, and the reply of Redis as it came. */
export interface Row {
  readonly line: string;
  readonly reply: Bytes;
}

const DIRECTORY = fileURLToPath(new URL("./", import.meta.url).href);

/** The files of rows in this folder. */
export const ROW_FILES: readonly string[] = readdirSync(DIRECTORY)
  .filter((name) => name.endsWith(".txt"))
  .map((name) => join(DIRECTORY, name));

/** Reads rows: a command, and below it, indented, its reply as JSON. "# " begins a comment. */
export function parseRows(text: string): readonly Row[] {
  const rows: Row[] = [];
  for (const line of text.split("\n")) {
    if (line === "" || line.startsWith("# ")) continue;
    if (line.startsWith("  ")) rows.push({ line: rows.pop()!.line, reply: JSON.parse(line) });
    else rows.push({ line, reply: "" });
  }
  return rows;
}

/** The arguments of a row. */
export function argvOf({ line }: Row): readonly Bytes[] {
  return splitInline(line) ?? [];
}
