/** Returns the candidate most similar to `word`; undefined when none is similar enough. */
export function nearest(word: string, candidates: readonly string[]): string | undefined {
  const prefix = word.toLowerCase();
  const isCompletion = (c: string) => c.startsWith(prefix) && /[-_]/.test(c.charAt(prefix.length));
  const completion = candidates.find(isCompletion);
  if (word.length >= 3 && completion !== undefined) return completion;
  let best: string | undefined;
  let bestDistance = Math.max(1, Math.floor(word.length / 3)) + 1;
  for (const candidate of candidates) {
    const distance = editDistance(word.toLowerCase(), candidate);
    if (distance < bestDistance) [best, bestDistance] = [candidate, distance];
  }
  return best ?? (word.length >= 3 ? candidates.find((c) => c.startsWith(word)) : undefined);
}

/**
 * The number of insertions, deletions, replacements and swaps of neighbours between `a` and `b`.
 */
function editDistance(a: string, b: string): number {
  let twoAbove: number[] = [];
  let above = Array.from({ length: b.length + 1 }, (_, j) => j);
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const cost = a[i - 1] === b[j - 1] ? 0 : 1;
      row[j] = Math.min(above[j] + 1, row[j - 1] + 1, above[j - 1] + cost);
      const swapped = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
      if (swapped) row[j] = Math.min(row[j], twoAbove[j - 2] + 1);
    }
    [twoAbove, above] = [above, row];
  }
  return above[b.length];
}
