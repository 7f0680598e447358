import { splitInline } from "../src/resp/inline.ts";
import type { Bytes } from "./bytes.ts";

/** Splits a line as redis-cli does; undefined if it is empty or has quotes that are not closed. */
export function splitLine(line: Bytes): Bytes[] | undefined {
  const words = splitInline(line);
  return words?.length === 0 ? undefined : words;
}
