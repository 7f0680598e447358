/** The commands that `rename-command` has renamed or disabled. */

import type { Bytes } from "../base/bytes.ts";

/** The replicated setting that holds the leader's RenamedCommands, for scripts. */
export const RENAMED_IN_EFFECT = "\0renamed-commands";

/**
 * Maps each affected name, in lower case, to the original name of its command, or to "" if the name
 * no longer refers to a command.
 */
export type RenamedCommands = ReadonlyMap<Bytes, Bytes>;

export function renamedText(renamed: RenamedCommands | undefined): Bytes {
  return renamed === undefined ? "" : JSON.stringify([...renamed]);
}

export function parseRenamed(text: Bytes | undefined): RenamedCommands | undefined {
  return text ? new Map(JSON.parse(text)) : undefined;
}

/** The request with the original name of its command; undefined if no command has its name. */
export function withOriginalName(
  renamed: RenamedCommands,
  argv: readonly Bytes[],
): readonly Bytes[] | undefined {
  const name = renamed.get(argv[0].toLowerCase()) ?? argv[0];
  if (name === "") return undefined;
  const request = name === argv[0] ? argv : argv.with(0, name);
  if (name.toLowerCase() !== "idempotent" || argv.length < 4) return request;
  // IDEMPOTENT wraps another command, whose name is at index 3.
  const inner = renamed.get(argv[3].toLowerCase()) ?? argv[3];
  return inner === "" ? undefined : request.with(3, inner);
}

/** The names that no longer refer to a command, sorted. New names are secret and are omitted. */
export function unavailableNames(renamed: RenamedCommands | undefined): Bytes[] {
  return [...renamed ?? []].flatMap(([name, original]) => original === "" ? [name] : []).sort();
}
