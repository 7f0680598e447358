import { BulkWriter } from "../../resp/bulk_writer.ts";
import type { BulkArray } from "../../resp/reply.ts";
import { idText } from "../../storage/streams/id.ts";
import type { EntryInPlace, StreamEntry } from "../../storage/streams/types.ts";
import type { DataContext } from "../data_context.ts";

/** Builds the array of entries in the reply of XRANGE or XREAD. */
export class EntriesReply {
  /** The number of entries so far. */
  length = 0;
  readonly #context: DataContext;
  readonly #writer = new BulkWriter();

  constructor(context: DataContext) {
    this.#context = context;
  }

  /** Adds an entry, and counts it with `DataContext.chargeReply`. Returns its size in RESP2. */
  add(entry: StreamEntry | EntryInPlace): number {
    const writer = this.#writer;
    const bytesBefore = writer.bytes;
    const { ms, seq } = entry;
    writer.beginArray(2);
    if (typeof ms === "number" && typeof seq === "number") writer.addHyphenated(ms, seq);
    else writer.addText(idText(entry));
    if ("words" in entry) this.#addWords(entry);
    else this.#addWordsInPlace(entry);
    this.length++;
    return writer.bytes - bytesBefore;
  }

  #addWords({ words }: StreamEntry): void {
    this.#context.chargeReply(words.reduce((bytes, word) => bytes + word.length, 0));
    this.#writer.beginArray(words.length);
    for (const word of words) this.#writer.addText(word);
  }

  #addWordsInPlace({ bytes, wordCount, wordBytes, bounds }: EntryInPlace): void {
    this.#context.chargeReply(wordBytes);
    this.#writer.beginArray(wordCount);
    for (let at = 0; at < 2 * wordCount; at += 2) {
      this.#writer.add(bytes, bounds[at], bounds[at + 1]);
    }
  }

  finish(): BulkArray {
    return this.#writer.finish("array", this.length);
  }
}
