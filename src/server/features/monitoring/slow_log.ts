import type { Bytes } from "../../../base/bytes.ts";
import type { Clock } from "../../../base/clock.ts";
import { headOf, type JoinedBytes, joinedIn } from "../../../base/joined_bytes.ts";
import type { SlowLogEntry } from "../../../commands/local_context.ts";
import { resolve } from "../../../commands/table.ts";
import { ErrorReply, type Reply } from "../../../resp/reply.ts";
import { encodedBytes } from "../../../resp/reply_slices.ts";
import type { Session } from "../../clients/session.ts";
import type { KeptArguments, Limits, SizeLogLimits } from "../../limits.ts";
import type { Account } from "../../memory/budget.ts";
import { redacted } from "./redacted.ts";

/** The overhead of an entry and of each of its arguments, besides their text. */
const ENTRY_BYTES = 128;
const ARGUMENT_BYTES = 48;

/** How often commands were slow, and for how long. */
export class SlowCounts {
  count = 0;
  totalMs = 0;
  maxMs = 0;

  add(durationMs: number): void {
    this.count++;
    this.totalMs += durationMs;
    this.maxMs = Math.max(this.maxMs, durationMs);
  }
}

/** The latest commands that exceeded a limit, newest first. */
export class CommandLog {
  readonly entries: SlowLogEntry[] = [];
  bytes = 0;
  #nextId = 0;

  /** Adds an entry. `amount`: what exceeded the limit, in microseconds or bytes. */
  keep(
    session: Session,
    argv: readonly Bytes[],
    amount: number,
    nowMs: number,
    { entriesMax, argvLimits }: { readonly entriesMax: number; readonly argvLimits: KeptArguments },
  ): void {
    if (entriesMax > 0 && !session.skipsCommandLogs) {
      this.entries.unshift({
        id: this.#nextId++,
        atMs: nowMs,
        amount,
        argv: truncateArguments(redacted(argv), argvLimits, joinedIn(argv)),
        remoteAddress: session.remoteAddress,
        clientName: session.name,
      });
      this.bytes += bytesOf(this.entries[0]);
    }
    while (this.entries.length > entriesMax) this.bytes -= bytesOf(this.entries.pop()!);
  }

  shrink(bytes: number): void {
    while (this.bytes > bytes) this.bytes -= bytesOf(this.entries.pop()!);
  }

  reset(): void {
    this.shrink(0);
  }
}

/** An owner of the account `slowlog`. When the account shrinks, each log keeps an equal share. */
export function accountOf(logs: () => CommandLog[]): Account {
  return {
    bytes: () => logs().reduce((sum, { bytes }) => sum + bytes, 0),
    shrink: (bytes) => logs().forEach((log, _, all) => log.shrink(bytes / all.length)),
  };
}

function bytesOf({ argv, clientName }: SlowLogEntry): number {
  return argv.reduce(
    (sum, arg) => sum + ARGUMENT_BYTES + arg.length,
    ENTRY_BYTES + clientName.length,
  );
}

/** The log of slow commands, with their counts since the start or the last CONFIG RESETSTAT. */
export class SlowLog extends CommandLog {
  counts = new SlowCounts();
  /** By full command name. */
  readonly countsByCommand = new Map<string, SlowCounts>();

  add(
    session: Session,
    argv: readonly Bytes[],
    durationMs: number,
    nowMs: number,
    { slowLogMax, slowLogArguments }: Pick<Limits, "slowLogMax" | "slowLogArguments">,
  ): void {
    const limits = { entriesMax: slowLogMax, argvLimits: slowLogArguments };
    this.keep(session, argv, Math.round(durationMs * 1000), nowMs, limits);
    if (slowLogMax === 0 || session.skipsCommandLogs) return;
    this.counts.add(durationMs);
    const command = resolve(argv);
    if (command instanceof ErrorReply) return;
    this.countsByCommand.getOrInsertComputed(command.name, () => new SlowCounts()).add(durationMs);
  }

  resetCounts(): void {
    this.counts = new SlowCounts();
    this.countsByCommand.clear();
  }
}

/** Truncates a command's argument list and each argument, with a note of how much is omitted. */
export function truncateArguments(
  argv: readonly Bytes[],
  { argumentsMax, bytesMax }: KeptArguments,
  joined: readonly JoinedBytes[] | undefined,
): Bytes[] {
  const keptCount = argv.length > argumentsMax ? argumentsMax - 1 : argumentsMax;
  const kept = argv.slice(0, keptCount).map((arg) => {
    const omitted = arg.length - bytesMax;
    return omitted > 0 ? `${headOf(arg, bytesMax, joined)}... (${omitted} more bytes)` : arg;
  });
  const omittedCount = argv.length - kept.length;
  return omittedCount > 0 ? [...kept, `... (${omittedCount} more arguments)`] : kept;
}

/** The logs of COMMANDLOG for commands with large requests, and with large replies. */
export class LargeCommandLogs {
  readonly requests: CommandLog = new CommandLog();
  readonly replies: CommandLog = new CommandLog();
  readonly #limits: Limits;
  readonly #clock: Clock;

  constructor(limits: Limits, clock: Clock) {
    this.#limits = limits;
    this.#clock = clock;
  }

  /** Logs a command that ran, if it was large. */
  recordCommand(session: Session, argv: readonly Bytes[], reply: Reply): void {
    const { largeRequests, largeReplies } = this.#limits;
    if (largeRequests.bytes >= 0) {
      this.#logIfLarge(this.requests, largeRequests, session, argv, encodedBytes(argv, 2));
    }
    if (largeReplies.bytes >= 0) {
      const bytes = encodedBytes(reply, session.protocol);
      this.#logIfLarge(this.replies, largeReplies, session, argv, bytes);
    }
  }

  #logIfLarge(
    log: CommandLog,
    limits: SizeLogLimits,
    session: Session,
    argv: readonly Bytes[],
    bytes: number,
  ): void {
    if (bytes < limits.bytes) return;
    const kept = { entriesMax: limits.entriesMax, argvLimits: this.#limits.slowLogArguments };
    log.keep(session, argv, bytes, this.#clock.wallMs(), kept);
  }
}
