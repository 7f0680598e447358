import type { Bytes } from "../../../base/bytes.ts";
import type { DataContext } from "../../../commands/data_context.ts";
import type { EffectsView, Replicated } from "../../../commands/effects_view.ts";
import { hashContentOf } from "../../../commands/hashes/rewrites.ts";
import type { Commands, Rewrite } from "../../../commands/rewrite.ts";
import type { Waiting } from "../../../commands/waiting_part.ts";
import { dumpPayload, valueOf, wholeBytes } from "../../../commands/keys/dump.ts";
import { needsNewerVersion } from "../../../commands/rdb/write.ts";
import { encodeRequest } from "../../../resp/encoder.ts";
import { ErrorReply, type Reply } from "../../../resp/reply.ts";
import { SINCE } from "../../../state_versions.ts";
import { databaseNumber } from "../../../storage/databases.ts";
import { isSignalOnly, type TouchKind } from "../../../storage/metadata/change_recorder.ts";
import type { StreamTable } from "../../../storage/metadata/stream_position.ts";
import { NO_EXPIRY } from "../../../storage/redis_operations.ts";
import type { StreamId } from "../../../storage/streams/id.ts";
import { EVICT_NAME } from "../eviction/evict_command.ts";
import { isDefect } from "../../writes/undo.ts";
import type { Addition } from "./backlog.ts";
import { legacyRewriteOf } from "./legacy.ts";

/** An entry that adds more than this starts a new stream, because a full sync needs less memory. */
const ENTRY_BYTES_MAX = 384 * 2 ** 20;
/** On small nodes, the limit is `factor` times `command-memory-limit`, but at least `bytesMin`. */
const SMALL_NODE = { factor: 1.25, bytesMin: 20 * 2 ** 20 } as const;
/** Commands are concatenated in groups, because a separate string takes ten times its size. */
const GROUP_COMMANDS = 1024;
/** The first commands stay separate, because `#endCommand` must count and inspect them. */
const UNGROUPED_COMMANDS = 3;
/** The approximate RESP overhead of an argument. */
const ARGUMENT_BYTES = 8;

export interface EffectsListener {
  /** An entry has added to the stream. */
  onAdded(addition: Addition): void;
  /** A write could not be added, so a new stream has begun. */
  onFailure(error: unknown): void;
  /** Announces the memory for a copy of commands. */
  onAllocate(bytes: number): void;
}

/** A changed key, or a flushed or swapped database. */
interface Touch {
  readonly kind: TouchKind;
  readonly db: number;
  readonly key: Bytes;
}

/**
 * Generates one tenant's command stream for Redis replicas as a function of the log: each entry
 * adds the same bytes on every node. A command is added as its `rewrite` returns it, or else as the
 * new content of the changed keys.
 */
export class Effects implements EffectsView {
  readonly #table: StreamTable;
  readonly #listener: EffectsListener;
  /** The version of the state machine. The bytes of the stream depend on it. */
  #version = 0;
  /** The bytes that the entry has added. */
  #entryBytes = 0;
  #entryBytesMax = ENTRY_BYTES_MAX;
  /** Why a write of the current entry could not be added to the stream. */
  #failure: Error | undefined;
  /** The entries that the running command has trimmed from a key of the stream data type. */
  #trimmedIds: StreamId[] = [];
  /** The changes that are not in the stream yet, by `:db:key`, or `kind:db:key` for a database. */
  #touches = new Map<string, Touch>();
  /** What the running logged command has added to the stream. */
  #commands: Bytes[] = [];
  /** The index in `#commands` at which the next group begins. */
  #groupAt = UNGROUPED_COMMANDS;
  #entryText: Bytes = "";
  /** The database that is selected in the stream; -1 if some replica may not know which one is. */
  #db = -1;

  constructor(table: StreamTable, listener: EffectsListener) {
    this.#table = table;
    this.#listener = listener;
  }

  touched(kind: TouchKind, db: number, key: Bytes): void {
    const isOfDatabase = kind === "flush" || kind === "swap";
    const id = `${isOfDatabase ? kind : ""}:${db}:${key}`;
    // Do not let a change of a stream's consumer groups overwrite a change of the value.
    if (isSignalOnly(kind) && this.#touches.has(id)) return;
    this.#touches.set(id, { kind, db, key });
  }

  /** An entry begins while the stream is on. */
  beginEntry(version: number, commandMemoryBytes: number): void {
    const fittingBytes = Math.max(SMALL_NODE.bytesMin, SMALL_NODE.factor * commandMemoryBytes);
    this.#entryBytesMax = Math.min(
      ENTRY_BYTES_MAX,
      version < SINCE.streamWithinMemory ? Infinity : fittingBytes,
    );
    this.#version = version;
    this.#entryBytes = 0;
    this.#failure = undefined;
    this.#trimmedIds = [];
    const { syncs, db } = this.#table.state;
    this.#entryText = "";
    // During a full sync, any entry may be the first that a replica receives.
    this.#db = syncs > 0 ? -1 : db;
    this.#takeCommands();
    this.#touches.clear();
  }

  onCommandRun(
    context: DataContext,
    db: number,
    command: Replicated,
    argv: readonly Bytes[],
    reply: Reply | Waiting,
  ): void {
    // Evicted keys are sent one by one and outside a transaction, like expired keys.
    if (argv[0] === EVICT_NAME || (this.#touches.size === 0 && !command.changesFunctions)) return;
    const mayRewrite = !(reply instanceof ErrorReply) && !context.hasSeenExpired;
    this.#guarded(context, () => {
      context.db = db;
      const isOfGroups = [...this.#touches.values()].every(({ kind }) => isSignalOnly(kind));
      const changes = { isOfGroups, trimmed: this.#trimmedIds };
      const commands = mayRewrite
        ? rewritten(command, argv, reply as Reply, context, changes)
        : undefined;
      if (commands === undefined) this.#addContents(context, command.changesExpiryOnly === true);
      else for (const each of commands) this.#addTo(db, each);
    });
  }

  replace(db: number, key: Bytes, commands: Commands): void {
    if (this.#version < SINCE.exactReplication) return;
    this.#touches.delete(`:${db}:${key}`);
    for (const command of commands) this.#addTo(db, command);
  }

  onEntryTrimmed({ ms, seq }: StreamId): void {
    this.#trimmedIds.push({ ms, seq });
  }

  /** Called when a logged command has completed, including all commands that it has run. */
  endCommand(context: DataContext): void {
    this.#guarded(context, () => this.#endCommand(context));
  }

  /** Runs `add`. A bug in generating the stream must not fail the write or stop the node. */
  #guarded(context: DataContext, add: () => void): void {
    const { db } = context;
    try {
      if (this.#failure === undefined) add();
    } catch (error) {
      // Earlier releases fail the write, and all nodes must do the same.
      if (!isDefect(error) || this.#version < SINCE.exactReplication) throw error;
      this.#failure = error as Error;
    }
    context.db = db;
    this.#touches.clear();
    if (this.#trimmedIds.length > 0) this.#trimmedIds = [];
  }

  #endCommand(context: DataContext): void {
    // Without commands, the remaining changes are expiries or evictions. Those are independent of
    // each other, so they are not wrapped in one MULTI.
    const hasCommandEffects = this.#commands.length > 0;
    if (this.#touches.size > 0) {
      this.#addContents(context, /* isExpiryOnly */ false, /* isAlone */ !hasCommandEffects);
    }
    if (this.#commands.length === 0) return;
    const commands = this.#takeCommands();
    this.#listener.onAllocate(lengthOf(commands));
    if (!hasCommandEffects) {
      this.#entryText += commands.join("");
      return;
    }
    // A leading SELECT stays outside MULTI if only one command follows, which then needs no MULTI.
    // Before version 6, as in Redis 7.0, a leading SELECT always stayed outside.
    const isSelectOutside = commands[0].startsWith(SELECT_PREFIX) &&
      (commands.length <= 2 || this.#version < SINCE.redis88Replication);
    if (isSelectOutside) this.#entryText += commands.shift();
    const isSingleCommand = commands.length === 1;
    this.#entryText += isSingleCommand
      ? commands[0]
      : [encodeRequest(["MULTI"]), ...commands, encodeRequest(["EXEC"])].join("");
  }

  #takeCommands(): Bytes[] {
    const commands = this.#commands;
    this.#commands = [];
    this.#groupAt = UNGROUPED_COMMANDS;
    return commands;
  }

  cannotReplicate(reason: string): void {
    this.#failure ??= new Error(reason);
  }

  admits(bytes: number): boolean {
    return this.#version < SINCE.streamWithinMemory || this.#fits(bytes);
  }

  #fits(moreBytes: number): boolean {
    if (this.#entryBytes + moreBytes <= this.#entryBytesMax) return true;
    this.#failure ??= new Error(
      `a write has more than ${Math.floor(this.#entryBytesMax / 2 ** 20)} MiB`,
    );
    return false;
  }

  forceSelect(): void {
    this.#db = -1;
  }

  add(command: readonly Bytes[]): void {
    const text = encodeRequest(command);
    this.#listener.onAllocate(text.length);
    this.#commands.push(text);
    if (this.#commands.length < this.#groupAt + GROUP_COMMANDS) return;
    const group = this.#commands.splice(this.#groupAt++);
    this.#listener.onAllocate(lengthOf(group));
    this.#commands.push(group.join(""));
  }

  /** The entry is applied. */
  endEntry(index: number): void {
    const text = this.#entryText;
    // `beginEntry` is not called for entries without commands.
    this.#entryText = "";
    // The entry has removed the tenant. Its replicas must keep their data.
    if (!this.#table.isSet) return;
    if (this.#failure !== undefined) {
      this.#takeCommands();
      this.#table.restart();
      return this.#listener.onFailure(this.#failure);
    }
    const { run, offset, db } = this.#table.state;
    if (text === "" && db === this.#db) return;
    this.#table.update({ offset: offset + text.length, db: this.#db });
    if (text !== "") this.#listener.onAdded({ index, run, offset, text });
  }

  #addTo(db: number, command: readonly Bytes[]): void {
    for (const { length } of command) this.#entryBytes += length + ARGUMENT_BYTES;
    if (this.#version >= SINCE.exactReplication && !this.#fits(0)) return;
    const select = db === this.#db ? "" : encodeRequest(["SELECT", numberOf(db)]);
    this.#db = db;
    if (this.#version >= SINCE.streamWithinMemory) this.#entryBytes += select.length;
    if (select !== "") this.#commands.push(select);
    this.add(command);
  }

  /**
   * Adds the new content of the changed keys. With `isAlone`, no enclosing MULTI will be added, so
   * a key that needs several commands gets its own transaction.
   */
  #addContents(context: DataContext, isExpiryOnly: boolean, isAlone = false): void {
    const { db: selectedDb } = context;
    for (const { kind, db, key } of this.#touches.values()) {
      context.db = db;
      if (kind === "flush") this.#addTo(db, ["FLUSHDB"]);
      else if (kind === "swap") this.#addTo(db, ["SWAPDB", numberOf(db), numberOf(Number(key))]);
      else {
        const commands = contentOf(context, key, isExpiryOnly);
        const isTransaction = isAlone && commands.length > 1;
        if (isTransaction) this.#addTo(db, ["MULTI"]);
        for (const command of commands) this.#addTo(db, command);
        if (isTransaction) this.#addTo(db, ["EXEC"]);
      }
    }
    context.db = selectedDb;
  }
}

/** The number by which a replica knows a database. */
function numberOf(db: number): Bytes {
  return String(databaseNumber(db));
}

function lengthOf(texts: readonly Bytes[]): number {
  return texts.reduce((sum, { length }) => sum + length, 0);
}

/** Returns what a replica receives for a command that has changed something. */
function rewritten(command: Replicated, ...request: Parameters<Rewrite>): Commands | undefined {
  const [argv, , { version }] = request;
  if (version < SINCE.exactReplication) return legacyRewriteOf(command, argv)?.(...request);
  // Internal commands, whose names begin with a zero byte, have no rewrite.
  return argv[0].charCodeAt(0) === 0 ? undefined : command.rewrite?.(...request);
}

/** The commands that give a key its present content. */
function contentOf(context: DataContext, key: Bytes, isExpiryOnly: boolean): Commands {
  const record = context.ops.findWithoutUse(context.db, key);
  if (record === undefined) return [["DEL", key]];
  const expires = record.expireAtMs !== NO_EXPIRY;
  const atMs = expires ? String(Math.floor(context.wallTimeOf(record.expireAtMs))) : "0";
  if (isExpiryOnly) return [expires ? ["PEXPIREAT", key, atMs] : ["PERSIST", key]];
  if (context.effects?.admits(wholeBytes(context, key, record)) === false) return [];
  if (record.type === "string") {
    return [["SET", key, record.value, ...expires ? ["PXAT", atMs] : []]];
  }
  const value = valueOf(context, key, record);
  if (value.type === "hash" && value.fields.length === 0) return [["DEL", key]];
  if (value.type === "hash" && needsNewerVersion(value)) {
    const commands = hashContentOf(key, value.fields);
    return expires ? [...commands, ["PEXPIREAT", key, atMs]] : commands;
  }
  return [["RESTORE", key, atMs, dumpPayload(context, key, record), "REPLACE", "ABSTTL"]];
}

const SELECT_PREFIX = "*2\r\n$6\r\nSELECT\r\n";
