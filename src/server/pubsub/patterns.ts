import type { Bytes } from "../../base/bytes.ts";
import { PrefixIndex } from "../../base/prefix_index.ts";
import { globMatches } from "../../commands/glob.ts";

/** The memory that a pattern takes in the index. */
export const INDEXED_PATTERN_BYTES = 320;
/** The literal start of a pattern. Its limit bounds the lookups for a channel. */
const LITERAL_START = /^[^*?[\\]{0,128}/;

/** The patterns of PSUBSCRIBE. A channel is tried only with those whose literal start it has. */
export class Patterns {
  /** How often a pattern has been tried. */
  tries = 0;
  readonly #index = new PrefixIndex<Bytes>();

  add(pattern: Bytes): void {
    this.#index.add(startOf(pattern), pattern);
  }

  delete(pattern: Bytes): void {
    this.#index.delete(startOf(pattern), pattern);
  }

  /** The patterns that match a channel, oldest first. */
  matching(channel: Bytes): readonly Bytes[] {
    const found = this.#index.find(channel);
    this.tries += found.length;
    return found.length === 0 ? found : found.filter((pattern) => globMatches(pattern, channel));
  }
}

function startOf(pattern: Bytes): Bytes {
  return LITERAL_START.exec(pattern)![0];
}
