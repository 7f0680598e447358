import type { CommandProgress } from "../../storage/metadata/pieces.ts";

/** A command that has not grown for this long holds up no other: its node may have failed. */
const STALLED_MS = 1500;

export interface PieceTurnsOptions {
  /** The unfinished commands of other nodes that began before this node's. */
  readonly earlier: () => readonly CommandProgress[];
  readonly bytesMax: () => number;
}

/**
 * Every node holds the pieces of all unfinished commands. So nodes take turns, in the order of
 * their first pieces, if their commands together exceed `command-memory-limit`.
 */
export class PieceTurns {
  readonly #options: PieceTurnsOptions;
  readonly #seen = new WeakMap<CommandProgress, { bytes: number; atMs: number }>();

  constructor(options: PieceTurnsOptions) {
    this.#options = options;
  }

  /** Whether this node's command of this size, which has begun, must wait for earlier ones. */
  mustWait(bytes: number, nowMs: number): boolean {
    const earlier = this.#options.earlier();
    if (earlier.reduce((sum, { total }) => sum + total, bytes) <= this.#options.bytesMax()) {
      return false;
    }
    for (const each of earlier) {
      if (this.#seen.get(each)?.bytes === each.bytes) continue;
      this.#seen.set(each, { bytes: each.bytes, atMs: nowMs });
    }
    return earlier.some((each) => nowMs - this.#seen.get(each)!.atMs < STALLED_MS);
  }
}
