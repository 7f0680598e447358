import { readdir } from "node:fs/promises";
import { setImmediate } from "node:timers/promises";

/** Names that share this many characters are sorted together: about 1,000 segments of a backup. */
const PREFIX_LENGTH = 13;
const NAMES_PER_TURN = 4096;

interface DenoFiles {
  readonly Deno?: { readDir(path: string): AsyncIterable<{ readonly name: string }> };
}

/**
 * The names in a directory from `first` on, in ascending order. They are sorted as they are taken,
 * so that 100,000 of them do not stop the event loop. Rejects with the system's error.
 */
export async function sortedNames(path: string, first = ""): Promise<Iterable<string>> {
  const groups = new Map<string, string[]>();
  let count = 0;
  // On Deno 2.9.6, node:fs takes four times the memory, and blocks for half a second.
  for await (const entry of (globalThis as DenoFiles).Deno?.readDir(path) ?? await readdir(path)) {
    if (++count % NAMES_PER_TURN === 0) await setImmediate();
    const name = typeof entry === "string" ? entry : entry.name;
    if (name < first) continue;
    const prefix = name.slice(0, PREFIX_LENGTH);
    if (!groups.has(prefix)) groups.set(prefix, []);
    groups.get(prefix)!.push(name);
  }
  return inOrder(groups);
}

function* inOrder(groups: Map<string, string[]>): Iterable<string> {
  for (const prefix of [...groups.keys()].sort()) {
    yield* groups.get(prefix)!.sort();
    groups.delete(prefix);
  }
}
