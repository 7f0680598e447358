import type { Bytes } from "../../../base/bytes.ts";
import { BATCH_BYTES_MAX } from "../../../constants.ts";
import type { Reply } from "../../../resp/reply.ts";
import { packReplyInto, unpackReplyFrom } from "../../../resp/reply_pack.ts";
import { argumentsBytes } from "../../entries/batch.ts";
import { NO_ARGUMENTS, type Ticket } from "../../entries/ticket.ts";

// The `notes` of a ticket: a Reader as JSON, and for each reply its number, structure and strings.

/** The settings of a client on which the replies of its reads depend. */
export interface ReaderSettings {
  /** See DataContext. */
  readonly deepestFirst?: boolean;
  /** Only if ACL rules restrict the user. */
  readonly user?: Bytes;
}

export interface NumberedReply {
  readonly number: number;
  readonly reply: Reply;
}

/** Encodes the notes. Omits the replies if they exceed one entry, since a ticket is not chunked. */
export function encodeNotes(
  reader: ReaderSettings | undefined,
  replies: readonly NumberedReply[],
): readonly Bytes[] {
  if (reader === undefined && replies.length === 0) return NO_ARGUMENTS;
  const args = [JSON.stringify(reader ?? {})];
  for (const each of replies) packNumbered(each, args);
  return argumentsBytes(args) > BATCH_BYTES_MAX ? [args[0]] : args;
}

export function readerIn({ notes }: Ticket): ReaderSettings {
  return notes.length === 0 ? {} : JSON.parse(notes[0]);
}

export function packNumbered({ number, reply }: NumberedReply, args: Bytes[]): void {
  // Reserve a place for the structure, which precedes the strings that packing appends.
  args.push(String(number), "");
  const at = args.length - 1;
  args[at] = packReplyInto(reply, args);
}

/** Decodes the replies that `packNumbered` has appended after the first argument. */
export function* unpackNumbered(all: readonly Bytes[]): Generator<NumberedReply> {
  const args = all.values();
  args.next();
  for (const number of args) {
    yield { number: Number(number), reply: unpackReplyFrom(args.next().value!, args) };
  }
}
