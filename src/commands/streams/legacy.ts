import type { Bytes } from "../../base/bytes.ts";
import { xxh3 } from "../../base/xxh3.ts";

export function legacyDigestOf(words: readonly Bytes[]): Bytes {
  const pairs: Bytes[] = [];
  for (let i = 0; i < words.length; i += 2) {
    pairs.push(`${words[i].length}:${words[i]}${words[i + 1].length}:${words[i + 1]}`);
  }
  const text = pairs.sort().join("");
  return [xxh3(text), xxh3(`${text}+`)].map((part) => part.toString(16).padStart(16, "0")).join("");
}
