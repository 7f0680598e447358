import type { Bytes } from "../../../base/bytes.ts";
import { postingName, POSTINGS, postings } from "../index/layout.ts";
import type { SearchIndex } from "../index/search_index.ts";

/** The most postings of one term that are looked up in other lists. */
const SAMPLES_MAX = 256;

/**
 * The number of documents that have a term in any of some posting lists.
 *
 * The longest list is counted. A posting of another list counts unless a longer list has the same
 * document. If there are too many such postings, evenly spaced samples give an estimate, which is
 * the same on all nodes.
 */
export function documentsWith(index: SearchIndex, lists: readonly number[], term: Bytes): number {
  const { tree } = index;
  const sized = lists.map((list) => ({ list, size: index.count(postings(list, term)) }))
    .filter(({ size }) => size > 0).sort((a, b) => b.size - a.size);
  const otherPostings = sized.slice(1).reduce((sum, { size }) => sum + size, 0);
  const stride = Math.ceil(otherPostings / SAMPLES_MAX);
  let documents = sized[0]?.size ?? 0;
  // The position of the next sample. It continues from one list into the next.
  let position = 0;
  for (let at = 1; at < sized.length; at++) {
    const { list, size } = sized[at];
    const longer = sized.slice(0, at);
    const firstRank = tree.rankOf(POSTINGS, list, postings(list, term).from);
    for (; position < size; position += stride) {
      const walk = tree.walk(POSTINGS, firstRank + position);
      walk.next();
      const name = postingName(term, walk.tag);
      if (!longer.some((other) => tree.seek(POSTINGS, other.list, name))) documents += stride;
    }
    position -= size;
  }
  return documents;
}
