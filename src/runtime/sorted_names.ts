import { readdir, stat } from "node:fs/promises";
import { setImmediate } from "node:timers/promises";

/**
 * Names are grouped by a prefix of this length, and each group is sorted when it is reached. A
 * group holds about 1,000 log segments of a backup.
 */
const PREFIX_LENGTH = 13;
/** The listing yields to the event loop after this many names. */
const NAMES_PER_TURN = 4096;
/** One system call reads at least this many names, so a listing this short has no gaps. */
const ATOMIC_NAMES = 256;
/** A directory modified this recently may be growing. Allows for clock skew of a network share. */
const RECENT_MS = 120_000;

interface DenoFiles {
  readonly Deno?: { readDir(path: string): AsyncIterable<{ readonly name: string }> };
}

/**
 * The names in a directory from `first` on, in ascending order. They are sorted lazily, so that
 * 100,000 names do not block the event loop. A writer may add names in ascending order meanwhile,
 * as a backup does with its log segments: the result then omits no name before its last one.
 * Rejects with the system's error.
 */
export async function sortedNames(path: string, first = ""): Promise<Iterable<string>> {
  const startMs = Date.now();
  const { groups, count, last } = await readGroups(path, (name) => name >= first);
  if (count <= ATOMIC_NAMES || (await stat(path)).mtimeMs < startMs - RECENT_MS) {
    return inOrder(groups);
  }
  // Directory order is arbitrary, so one pass may see a new name but miss a name that was added
  // just before it. A second pass sees all names up to `last`.
  groups.clear();
  return inOrder((await readGroups(path, (name) => name >= first && name <= last)).groups);
}

async function readGroups(
  path: string,
  isWanted: (name: string) => boolean,
): Promise<{ groups: Map<string, string[]>; count: number; last: string }> {
  const groups = new Map<string, string[]>();
  let count = 0;
  let last = "";
  // On Deno 2.9.6, node:fs takes four times the memory, and blocks for half a second.
  for await (const entry of (globalThis as DenoFiles).Deno?.readDir(path) ?? await readdir(path)) {
    if (++count % NAMES_PER_TURN === 0) await setImmediate();
    const name = typeof entry === "string" ? entry : entry.name;
    if (!isWanted(name)) continue;
    if (name > last) last = name;
    const prefix = name.slice(0, PREFIX_LENGTH);
    if (!groups.has(prefix)) groups.set(prefix, []);
    groups.get(prefix)!.push(name);
  }
  return { groups, count, last };
}

function* inOrder(groups: Map<string, string[]>): Iterable<string> {
  for (const prefix of [...groups.keys()].sort()) {
    yield* groups.get(prefix)!.sort();
    groups.delete(prefix);
  }
}
