import type { Bytes } from "../../../base/bytes.ts";
import { PrefixIndex } from "../../../base/prefix_index.ts";
import { globMatches } from "../../../commands/glob.ts";

/** The literal prefix of a pattern. The length limit bounds the index lookups for a channel. */
const LITERAL_PREFIX = /^[^*?[\\]{0,128}/;

/** The patterns of PSUBSCRIBE. A channel is matched only against patterns with a fitting prefix. */
export class Patterns {
  /** The number of pattern matches attempted so far. */
  tries = 0;
  readonly #index = new PrefixIndex<Bytes>();

  add(pattern: Bytes): void {
    this.#index.add(literalPrefixOf(pattern), pattern);
  }

  delete(pattern: Bytes): void {
    this.#index.delete(literalPrefixOf(pattern), pattern);
  }

  /** The patterns that match a channel, oldest first. */
  matching(channel: Bytes): readonly Bytes[] {
    const found = this.#index.find(channel);
    this.tries += found.length;
    return found.length === 0 ? found : found.filter((pattern) => globMatches(pattern, channel));
  }
}

function literalPrefixOf(pattern: Bytes): Bytes {
  return LITERAL_PREFIX.exec(pattern)![0];
}
