import { type Buffer, type Bytes, sliceBytes } from "../../../src/base/bytes.ts";
import { detachedRecord } from "../../../src/storage/cache/record.ts";
import { BY_NAME, keyOfName } from "../../../src/storage/collections/layout.ts";
import type { MemberFinder } from "../../../src/storage/collections/types.ts";
import {
  entrySize,
  type EntryValue,
  PackedPage,
  PAGE_HEADER_BYTES,
} from "../../../src/storage/pages/page.ts";
import { RUN, type Run } from "../../../src/storage/pages/run.ts";

export interface ModelElement {
  readonly name?: Bytes;
  readonly insertion?: number;
  readonly value?: EntryValue;
}

/** Each element as a run of its own. */
export function* runsOf(elements: Iterable<ModelElement>): Iterable<Run> {
  for (const { name = "", insertion = 0, value = "" } of elements) {
    const record = detachedRecord(PAGE_HEADER_BYTES + entrySize(name, insertion, value));
    const page = new PackedPage().clear(record, 0);
    page.insert(0, BY_NAME, keyOfName(name), name, insertion, value);
    page.read(RUN.clear(0, false), 0, 1, 1);
    yield RUN;
  }
}

/** The name and the value of each element of some runs. */
export function pairsIn(runs: Iterable<Run>): [Bytes, Bytes][] {
  const pairs: [Bytes, Bytes][] = [];
  for (const run of runs) {
    for (let at = 0; at < run.count; at++) pairs.push([run.name(at), run.value(at)]);
  }
  return pairs;
}

export function namesIn(runs: Iterable<Run>): Bytes[] {
  return pairsIn(runs).map(([name]) => name);
}

export function finderOf(input: { score(name: Bytes): number | undefined }): MemberFinder {
  return {
    score: (_hash: number, source: Buffer, start: number, end: number) =>
      input.score(sliceBytes(source, start, end)) ?? NaN,
  };
}
