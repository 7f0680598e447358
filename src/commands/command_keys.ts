// Finds the keys of a request by interpreting Redis's key specifications, as COMMAND INFO shows
// them.

import type { Bytes } from "../base/bytes.ts";
import type { RunnableCommand } from "./command.ts";
import type { FoundKey } from "./found_key.ts";
import { parseOffset } from "./parse.ts";
import { statusesOf } from "./command_docs/metadata.ts";
import { type CommandMetadata, type KeySpec } from "./command_docs/types.ts";

/** Whether any request of the command can name a key. */
export function mayHaveKeys(metadata: CommandMetadata): boolean {
  return keySpecs(metadata).length > 0;
}

/**
 * Returns the keys of `argv` by the key specifications; empty without keys. Expects a valid arity.
 */
export function findKeys(
  { keysAndFlags }: RunnableCommand,
  metadata: CommandMetadata,
  argv: readonly Bytes[],
): readonly FoundKey[] {
  const specs = keySpecs(metadata);
  const flagsVary = specs.some((spec) => statusesOf(spec.flags).includes("variable_flags"));
  // The command's own function decides if the flags vary, or if the specifications do not apply.
  const found = flagsVary && keysAndFlags !== undefined ? undefined : findBySpecs(specs, argv);
  return found ?? keysAndFlags?.(argv) ?? [];
}

function keySpecs(metadata: CommandMetadata): readonly KeySpec[] {
  // Element 7 holds the key specifications, and "~" marks a RESP3 set in the metadata.
  return metadata.info[7]["~"].filter((spec) => !statusesOf(spec.flags).includes("not_key"));
}

/** Returns undefined when one of the specifications does not apply to these arguments. */
function findBySpecs(specs: readonly KeySpec[], argv: readonly Bytes[]): FoundKey[] | undefined {
  const found: FoundKey[] = [];
  for (const spec of specs) {
    const begin = beginOf(spec, argv);
    const range = begin === undefined ? undefined : rangeOf(spec, argv, begin);
    if (range === undefined) return undefined;
    const { first, last, step } = range;
    if (last >= argv.length || last < first || first >= argv.length) return undefined;
    const flags = statusesOf(spec.flags);
    for (let i = first; i <= last; i += step) found.push({ key: argv[i], flags });
    if (flags.includes("incomplete")) return undefined;
  }
  return found;
}

function beginOf({ begin_search }: KeySpec, argv: readonly Bytes[]): number | undefined {
  if (begin_search.type === "index") return begin_search.spec.index;
  if (begin_search.type === "unknown") return undefined;
  const { keyword, startfrom } = begin_search.spec;
  // A negative `startfrom` counts from the end, and the search then goes backwards.
  const start = startfrom > 0 ? startfrom : argv.length + startfrom;
  const end = startfrom > 0 ? argv.length - 1 : 1;
  const step = startfrom > 0 ? 1 : -1;
  for (let i = start; i !== end && i < argv.length && i > 0; i += step) {
    if (argv[i].toLowerCase() === keyword.toLowerCase()) return i + 1;
  }
  return undefined;
}

function rangeOf(
  { find_keys }: KeySpec,
  argv: readonly Bytes[],
  begin: number,
): { first: number; last: number; step: number } | undefined {
  if (find_keys.type === "unknown") return undefined;
  if (find_keys.type === "range") {
    const { lastkey, keystep, limit } = find_keys.spec;
    if (lastkey >= 0) return { first: begin, last: begin + lastkey, step: keystep };
    // With a `limit` of N, only the first 1/N of the remaining arguments are keys, as in XREAD.
    const last = limit === 0
      ? argv.length + lastkey
      : begin + Math.trunc((argv.length - begin) / limit) + lastkey;
    return { first: begin, last, step: keystep };
  }
  const { keynumidx, firstkey, keystep } = find_keys.spec;
  const count = begin + keynumidx < argv.length ? parseOffset(argv[begin + keynumidx]) : undefined;
  if (count === undefined || count < 0) return undefined;
  const first = begin + firstkey;
  return { first, last: first + (count - 1) * keystep, step: keystep };
}
