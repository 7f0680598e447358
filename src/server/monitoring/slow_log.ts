import type { Bytes } from "../../base/bytes.ts";
import { headOf, type JoinedBytes, joinedIn } from "../../base/joined_bytes.ts";
import type { SlowLogEntry } from "../../commands/local_context.ts";
import { redacted } from "./redacted.ts";
import type { KeptWords, Limits } from "../limits.ts";
import type { Session } from "../clients/session.ts";

/** The slow log: the latest commands that took longer than a limit, newest first. */
export class SlowLog {
  entries: SlowLogEntry[] = [];
  #nextId = 0;

  add(
    session: Session,
    argv: readonly Bytes[],
    durationMs: number,
    nowMs: number,
    { slowLogMax, slowLogWords }: Pick<Limits, "slowLogMax" | "slowLogWords">,
  ) {
    this.entries.unshift({
      id: this.#nextId++,
      atMs: nowMs,
      durationUs: Math.round(durationMs * 1000),
      argv: trim(redacted(argv), slowLogWords, joinedIn(argv)),
      remoteAddress: session.remoteAddress,
      clientName: session.name,
    });
    if (this.entries.length > slowLogMax) this.entries.length = slowLogMax;
  }

  reset(): void {
    this.entries = [];
  }
}

function trim(
  argv: readonly Bytes[],
  { wordsMax, bytesMax }: KeptWords,
  joined: readonly JoinedBytes[] | undefined,
): Bytes[] {
  const kept = argv.slice(0, argv.length > wordsMax ? wordsMax - 1 : wordsMax).map((arg) => {
    const more = arg.length - bytesMax;
    return more > 0 ? `${headOf(arg, bytesMax, joined)}... (${more} more bytes)` : arg;
  });
  const missing = argv.length - kept.length;
  return missing > 0 ? [...kept, `... (${missing} more arguments)`] : kept;
}
