import type { Bytes } from "../../base/bytes.ts";
import type { RunnableCommand } from "../../commands/command.ts";
import type { Budget } from "../../commands/local_context.ts";
import { parseInt32 } from "../../commands/parse.ts";
import { COMMAND_BYTES_MAX } from "../../constants.ts";
import { siblingDatabase } from "../../storage/tenant_traits.ts";
import type { SettingsTable } from "../../storage/metadata/settings.ts";
import { ITEM_BYTES } from "../../storage/meters/memory_meter.ts";
import { ARGUMENT_OVERHEAD_BYTES } from "../../resp/decoder.ts";

/** A command queued after MULTI. */
export interface QueuedCommand {
  readonly command: RunnableCommand;
  readonly argv: readonly Bytes[];
  readonly db: number;
}

type Databases = Pick<SettingsTable, "databaseCount">;

/** The database that a command selects; undefined unless it is a valid SELECT. */
export function selectedBy(
  { command, argv, db }: QueuedCommand,
  settings: Databases,
): number | undefined {
  const number = command.name === "select" ? parseInt32(argv[1]) : undefined;
  if (typeof number !== "number") return undefined;
  return siblingDatabase(db, number, settings.databaseCount);
}

/** The size limit of a queue, because EXEC turns the queue into one command. */
export const QUEUED_BYTES_MAX = COMMAND_BYTES_MAX - 1024;

/**
 * What a queued command counts toward `command-memory-limit`. Its first five arguments count as one
 * item, so that `SET key value EX 60` does. Each further argument is another item.
 */
export function countedBytes(argv: readonly Bytes[], bytes: number): number {
  const furtherArguments = Math.max(0, argv.length - 5);
  return bytes + ITEM_BYTES * (1 + furtherArguments);
}

/** The commands that a session has queued since MULTI. */
export class Transaction {
  readonly commands: QueuedCommand[] = [];
  /** The encoded size of the commands. */
  bytes = 0;
  /** What the commands count toward `command-memory-limit`. */
  countedBytes = 0;
  /** The commands' memory on this node, including the overhead of each command and argument. */
  memoryBytes = 0;
  /** Whether the client has sent a write after MULTI, even one that `push` did not keep. */
  writes = false;
  /** Shared by the queued searches; undefined without one. */
  searchBudget: Budget | undefined;
  /** A command was refused: EXEC will fail. */
  isBroken = false;
  /** The database that the queued SELECT commands end in; undefined without one. */
  db: number | undefined;
  /** In a sharded cluster, at EXEC: the hash slot of all keys. */
  slot: number | undefined;

  /** Whether `commands` has a write. Unlike `writes`, it ignores those after a refused command. */
  get hasWrites(): boolean {
    return this.commands.some(({ command }) => command.path === "write");
  }

  push(queued: QueuedCommand, bytes: number, settings: Databases): void {
    this.db = selectedBy(queued, settings) ?? this.db;
    // EXEC will fail, so no command of the queue will run.
    if (this.isBroken) return;
    this.commands.push(queued);
    this.bytes += bytes;
    this.countedBytes += countedBytes(queued.argv, bytes);
    this.memoryBytes += bytes + ITEM_BYTES + queued.argv.length * ARGUMENT_OVERHEAD_BYTES;
  }
}
