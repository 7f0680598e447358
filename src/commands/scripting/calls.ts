import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import {
  LEGACY_SCRIPT_HEAP_BYTES_MAX,
  SCRIPT_HEAP_BYTES_MAX,
  SCRIPT_UNITS_MAX,
} from "../../constants.ts";
import { DB_OUT_OF_RANGE, err, ErrorReply, OK, PONG, type Reply } from "../../resp/reply.ts";
import type { ScriptHost } from "../../scripting/lua_instance.ts";
import { SINCE } from "../../state_versions.ts";
import { isLaterSubcommand, loadedCatalog } from "../acl/catalog.ts";
import { denialOf } from "../acl/check.ts";
import { type Denial, scriptDenialReply } from "../acl/denial.ts";
import {
  type Command,
  countsAsWrite,
  type DataCommand,
  isForReadOnlyToken,
  isRefusedAtReplica,
  READ_ONLY as NO_WRITES_HERE,
  type RunnableCommand,
} from "../command.ts";
import { OUT_OF_MEMORY } from "../memory_limit.ts";
import type { LuaSource } from "../../scripting/lua_engine.ts";
import { isPublishName, usedResultsOf } from "./used_results.ts";
import { NOT_COUNTED, receiversFromCounts } from "../pubsub/logged_counts.ts";
import { protocolSample } from "../server/debug.ts";
import { timeReply } from "../server/time.ts";
import { parseWait, parseWaitAof } from "../server/wait.ts";
import type { DataContext } from "../data_context.ts";
import { ITEM_BYTES, MemoryMeter } from "../../storage/meters/memory_meter.ts";
import { noopReplyOf } from "../noops.ts";
import { runCommand } from "../run.ts";
import { formatDouble, formatShortDouble } from "../numbers/double.ts";
import { optionName, parseInt32 } from "../parse.ts";
import { legacyCallRefusal, type ScriptSlots } from "../sharding/rules.ts";
import {
  parseRenamed,
  RENAMED_IN_EFFECT,
  type RenamedCommands,
  withOriginalName,
} from "../renamed.ts";
import { isUnknownAt } from "../since.ts";
import { scriptUnitsMax } from "./metering.ts";
import type { ScriptSurroundings } from "./surroundings.ts";
import { encodeForScript } from "./values.ts";
import { IDLE_TIME_UNKNOWN, loggedIdleTime } from "./idle_time.ts";
import { introspect, mayIntrospect } from "./introspection.ts";
import { onlyFrees } from "../tenants/metered.ts";
import { legacyBlockRefusal, legacyIdleTime, legacyTable } from "./legacy.ts";
import { estimate } from "../../storage/meters/estimates.ts";

/** Finds commands and checks their arity. */
export interface CommandTable {
  find(name: Bytes): Command | undefined;
  arityFits(arity: number, count: number): boolean;
}

const UNKNOWN_COMMAND = err("Unknown Redis command called from script");
const WRONG_ARITY = err("Wrong number of args calling Redis command from script");
const NOT_ALLOWED = err("This Redis command is not allowed from script");
export const WRITE_IN_READ_ONLY_SCRIPT = err(
  "Write commands are not allowed from read-only scripts.",
);

/** Ends a trial. No client gets this error. */
const HAS_EFFECT = err("This script must run in the log");

/** A local command as scripts may call it: its result must be the same on every node. */
type LocalCall = (calls: ScriptCalls, argv: readonly Bytes[]) => Reply;

const LOCAL_CALLS: ReadonlyMap<Bytes, LocalCall> = new Map<Bytes, LocalCall>([
  ["ping", (_calls, argv) => argv[1] ?? PONG],
  ["echo", (_calls, argv) => argv[1]],
  // The only allowed subcommand of DEBUG is PROTOCOL, which is for tests and changes nothing.
  [
    "debug",
    (_calls, argv) =>
      optionName(argv[1]) === "protocol" && argv.length === 3
        ? protocolSample(optionName(argv[2]), /* protocol */ 2)
        : NOT_ALLOWED,
  ],
  ["time", (calls) => calls.time()],
  // WAIT returns 0 without blocking, because the log does not say which nodes hold a write.
  ["wait", (_calls, argv) => {
    const parsed = parseWait(argv);
    return parsed instanceof ErrorReply ? parsed : 0;
  }],
  // The log does not say whether this node has synced a write either.
  ["waitaof", (calls, argv) => {
    const parsed = parseWaitAof(argv);
    if (parsed instanceof ErrorReply) return parsed;
    return [calls.version < SINCE.unsyncedScripts ? 1 : 0, 0];
  }],
  ["select", (calls, argv) => calls.select(argv[1])],
  ["publish", (calls, argv) => calls.publish("channel", argv)],
  ["spublish", (calls, argv) => calls.publish("shard", argv)],
]);

/**
 * The fraction of Lua's heap that counts toward the command's memory. The heap counts less than
 * data because it is not copied on the way to the disk.
 */
const HEAP_SHARE = 1 / 4;
/** The extra work units that a script is granted for each key that it lists: see `#addCredit`. */
const LISTED_CREDIT = 80;
/** The extra work units that a script is granted for each change by a command that only deletes. */
const REMOVED_CREDIT = 300;
/**
 * The work units for publishing a message. Delivery happens outside the log: see
 * server/clients/deliveries.ts.
 */
const MESSAGE_UNITS = 10;

/** The script whose calls are run. */
export interface CallingScript {
  /** The script, or the function's library. */
  readonly source: LuaSource;
  readonly isReadOnly: boolean;
  readonly slots: ScriptSlots | undefined;
}

/**
 * The host of one run of a script or function. It checks and runs the commands that the script
 * calls, and accounts for their work and memory. In a script that runs from the log, every reply
 * and every limit must be the same on all nodes.
 */
export class ScriptCalls implements ScriptHost {
  readonly #context: DataContext;
  readonly #surroundings: ScriptSurroundings;
  readonly #commands: CommandTable;
  readonly #renamed: RenamedCommands | undefined;
  readonly #isReadOnly: boolean;
  readonly #slots: ScriptSlots | undefined;
  /** The state machine version. */
  readonly version: number;
  // `ScriptHost` documents these limits and flags.
  readonly unitsMax: number;
  readonly countsAll: boolean;
  readonly countsHost: boolean;
  readonly countsConversions: boolean;
  readonly limitsNesting: boolean;
  /** The work units granted beyond `unitsMax` (see `#addCredit`), or withdrawn to end a trial. */
  credit = 0;
  /** Whether the script has published or logged a message. */
  hasOutput = false;
  /**
   * Whether the script has called a write command. If so, later writes are allowed even when there
   * is no space.
   */
  #hasWritten = false;
  /** Whether the running call is a write that may store its arguments. */
  #mayStore = false;
  readonly #memory: MemoryMeter;
  /**
   * The texts of the errors that the script's calls have returned and that `callObserver` has
   * already seen; undefined if there are none.
   */
  observedErrors: Set<Bytes> | undefined;
  /** Whether OBJECT IDLETIME has returned the placeholder of version 13. */
  hasLegacyIdleTime = false;
  readonly #source: LuaSource;

  constructor(
    context: DataContext,
    surroundings: ScriptSurroundings,
    commands: CommandTable,
    { source, isReadOnly, slots }: CallingScript,
  ) {
    this.#source = source;
    this.#slots = slots;
    this.#context = context;
    this.#surroundings = surroundings;
    this.#commands = context.version < SINCE.redis88Scripts
      ? legacyTable(commands, context.version)
      : commands;
    this.#renamed = parseRenamed(context.settings?.find(RENAMED_IN_EFFECT));
    this.#isReadOnly = isReadOnly;
    this.#memory = context.ops.work.memory;
    this.version = context.version;
    this.countsAll = context.version >= SINCE.workLimits;
    this.countsHost = context.ops.work.isCalibrated;
    this.countsConversions = this.countsHost && context.version >= SINCE.conversionWork;
    this.limitsNesting = context.version >= SINCE.luaNesting;
    this.unitsMax = scriptUnitsMax(context);
  }

  call(request: readonly Bytes[], protocol: 2 | 3): Bytes {
    const argv = this.#undoRename(request);
    const { trial } = this.#context;
    const memory = this.#memory;
    // `held` is temporary memory, which ends with the call. `kept` stays until the next flush.
    const { held: heldBefore, kept: keptBefore } = memory;
    const { work } = this.#context.ops;
    const { changes, listedKeys } = work;
    const reply = encodeForScript(trial?.hasEffect ? HAS_EFFECT : this.#run(argv), protocol);
    // The script may catch the error, so it also loses its budget. An exception would stop it too,
    // but would cost a new Lua instance.
    if (trial?.hasEffect) this.credit -= SCRIPT_UNITS_MAX;
    else if (work.isCalibrated) this.#addCredit(argv, work.changes - changes, listedKeys);
    memory.held = heldBefore;
    // A write keeps at least the size of its arguments, because the change stores them and they are
    // not part of the log entry.
    if (this.#mayStore) memory.keep(Math.max(0, keptBefore + totalBytesOf(argv) - memory.kept));
    this.#mayStore = false;
    return reply;
  }

  /**
   * Grants extra work units, so that a script that lists its keys once and removes them is not
   * charged for its loop. Only for a command that a tenant's `max-work` counts (`isCalibrated`).
   */
  #addCredit(argv: readonly Bytes[], changes: number, listedBefore: number): void {
    const { ops, db } = this.#context;
    const newlyListedKeys = Math.min(ops.work.listedKeys, ops.size(db)) - listedBefore;
    const removed = changes > 0 && onlyFrees(this.#find(argv)!) ? changes : 0;
    const units = Math.max(0, newlyListedKeys) * LISTED_CREDIT + removed * REMOVED_CREDIT;
    this.credit = Math.min(this.credit + units, SCRIPT_UNITS_MAX - this.unitsMax);
  }

  working(): void {
    this.#context.ops.work.listener();
  }

  mayGrow(heapBytes: number): boolean {
    this.#memory.needWithinLimit(heapBytes * HEAP_SHARE);
    this.#memory.setScriptBytes(heapBytes * HEAP_SHARE);
    this.#context.ops.work.pressure.relieve();
    const isLimited = this.version >= SINCE.commandMemoryLimit;
    return heapBytes <= (isLimited ? SCRIPT_HEAP_BYTES_MAX : LEGACY_SCRIPT_HEAP_BYTES_MAX);
  }

  willCopy(bytes: number): void {
    this.#memory.need(bytes * estimate("calledByte", this.version));
  }

  /** Stops counting Lua's heap when the script has ended, and counts its result instead. */
  recordEnd(resultBytes: number): void {
    this.#memory.setScriptBytes(0);
    this.#memory.hold(resultBytes * HEAP_SHARE);
  }

  /**
   * Formats a number as Redis 7.2 does, or as 7.0 at state machine version 1. The format is
   * versioned because the text may be stored.
   */
  numberText(value: number): Bytes {
    if (Number.isNaN(value)) return "-nan";
    return this.version >= SINCE.shortScriptNumbers
      ? formatShortDouble(value === 0 ? 0 : value) // Turns -0 into 0.
      : formatDouble(value);
  }

  /** redis.acl_check_cmd */
  mayCall(request: readonly Bytes[]): boolean | "wrong arity" | undefined {
    const argv = this.#undoRename(request);
    const command = this.#find(argv);
    if (command === undefined) return undefined;
    const fits = this.version < SINCE.redis88Scripts ||
      this.#commands.arityFits(command.arity, argv.length);
    if (!fits) return "wrong arity";
    return command.path === "container" ||
      (this.#denial(command, argv) === undefined && !this.#exceedsToken(command, argv));
  }

  /**
   * Whether a call exceeds the rights of a read-only token. Such a script runs on one node only, so
   * the check need not be deterministic. SELECT is allowed because an HTTP header could select the
   * database too.
   */
  #exceedsToken(command: RunnableCommand, argv: readonly Bytes[]): boolean {
    return this.#context.callObserver?.caller?.hasReadOnlyToken === true &&
      command.name !== "select" && !isForReadOnlyToken(command, this.#commands.find(argv[0]));
  }

  #denial(command: RunnableCommand, argv: readonly Bytes[]): Denial | undefined {
    const { scriptUser } = this.#context;
    if (scriptUser === undefined) return undefined;
    const catalog = loadedCatalog();
    assert(catalog !== undefined, "the rules of users are loaded before anything runs");
    const { db, databaseCount } = this.#context;
    return denialOf(catalog, scriptUser.user, command, argv, db, databaseCount, this.version);
  }

  log(level: number, text: Bytes): void {
    if (this.#endTrial()) return;
    this.hasOutput = true;
    this.#surroundings.outlets.log(level, text);
  }

  /** Call it before an effect. Returns true if the run is a trial, which must then not have it. */
  #endTrial(): boolean {
    const { trial } = this.#context;
    if (trial !== undefined) trial.hasEffect = true;
    return trial !== undefined;
  }

  seed(): number {
    return this.#context.prng.nextUint32();
  }

  /**
   * TIME. In a write it is the time of day of the log entry, so it does not advance while the
   * script runs.
   */
  time(): Reply {
    return timeReply(this.#context.wallUs);
  }

  /** SELECT: lasts until the script ends. */
  select(index: Bytes): Reply {
    const number = parseInt32(index);
    if (number instanceof ErrorReply) return number;
    const db = this.#context.database(number);
    if (db === undefined) return DB_OUT_OF_RANGE;
    this.#context.db = db;
    return OK;
  }

  /** PUBLISH: returns the number of receivers that the client's node has logged with the script. */
  publish(space: "channel" | "shard", argv: readonly Bytes[]): Reply {
    if (this.#endTrial()) return HAS_EFFECT;
    this.hasOutput = true;
    const { tenant, ops, callObserver } = this.#context;
    const { outlets } = this.#surroundings;
    const reply = this.version < SINCE.noInventedNumbers ? 0 : this.#receiversOf(space, argv[1]);
    if (reply instanceof ErrorReply) return reply;
    // The message is buffered until the script ends.
    this.#memory.keep(ITEM_BYTES + totalBytesOf(argv));
    ops.work.charge(MESSAGE_UNITS);
    // Only the client's node forwards the message to other shards.
    const isForAll = space === "channel" && ops.shards.isSharded && callObserver !== undefined;
    outlets.publish(tenant.id, space, argv[1], argv[2], isForAll);
    this.#context.effects?.add(argv);
    return reply;
  }

  /** The logged result of PUBLISH. Without one, an error, unless the script ignores the result. */
  #receiversOf(space: "channel" | "shard", channel: Bytes): Reply {
    const { tenant, ops, subscribers } = this.#context;
    const receivers = receiversFromCounts(subscribers, space, channel, ops.work);
    if (receivers !== undefined) return receivers;
    const { commands, hasUnknownCommand } = usedResultsOf(this.#source);
    const isPublish = (name: Bytes) => isPublishName(this.#undoRename([name])[0]);
    if (!hasUnknownCommand && !commands.some(isPublish)) return null;
    this.#surroundings.outlets.onSubscriberCountRequest?.(tenant.id, channel);
    return NOT_COUNTED;
  }

  /**
   * Undoes `rename-command` for a request. A disabled command gets an empty name, which is unknown.
   */
  #undoRename(argv: readonly Bytes[]): readonly Bytes[] {
    return this.#renamed === undefined ? argv : withOriginalName(this.#renamed, argv) ?? [""];
  }

  #find(argv: readonly Bytes[]): Command | undefined {
    const command = this.#ifKnownAtVersion(this.#commands.find(argv[0]));
    if (command?.path !== "container" || argv.length === 1) return command;
    const subcommand = this.#ifKnownAtVersion(command.subcommands.get(argv[1].toLowerCase()));
    return subcommand && isLaterSubcommand(subcommand.name, this.version) ? undefined : subcommand;
  }

  /** Hides a command that did not exist at the log's version. */
  #ifKnownAtVersion(command: Command | undefined): Command | undefined {
    const isUnknown = command !== undefined && isUnknownAt(this.#context.version, command);
    return isUnknown ? undefined : command;
  }

  #run(argv: readonly Bytes[]): Reply {
    const { callObserver } = this.#context;
    const command = this.#find(argv);
    const refusal = this.#refusal(command, argv);
    if (refusal !== undefined) {
      if (callObserver !== undefined) {
        callObserver.onCallRefused(command, refusal);
        this.#recordObservedError(refusal);
      }
      return refusal;
    }
    const runnable = command as RunnableCommand;
    if (callObserver === undefined) return this.#runAllowed(runnable, argv);
    callObserver.onCallStart();
    this.#context.isOwnScriptRead = runnable.path === "read";
    const reply = this.#runAllowed(runnable, argv);
    this.#context.isOwnScriptRead = false;
    callObserver.onCallEnd(runnable, argv, this.#context.db, reply);
    if (reply instanceof ErrorReply) this.#recordObservedError(reply);
    return reply;
  }

  #recordObservedError({ text }: ErrorReply): void {
    this.observedErrors ??= new Set();
    this.observedErrors.add(text);
  }

  /** Returns the error if the command may not run. */
  #refusal(command: Command | undefined, argv: readonly Bytes[]): ErrorReply | undefined {
    if (command === undefined) return UNKNOWN_COMMAND;
    if (!this.#commands.arityFits(command.arity, argv.length)) return WRONG_ARITY;
    if (command.path === "container") return NOT_ALLOWED;
    const isAllowed = command.path !== "local" || LOCAL_CALLS.has(command.name) ||
      mayIntrospect(this.#context, command);
    if (!isAllowed || command.noScript) return NOT_ALLOWED;
    const denial = this.#denial(command, argv);
    if (denial !== undefined) {
      // A denial goes to the ACL log.
      if (this.#endTrial()) return HAS_EFFECT;
      this.#context.scriptUser?.refused?.(denial);
      return scriptDenialReply(denial, this.#context.scriptUser!.name, this.version);
    }
    if (this.#isReadOnly && countsAsWrite(command)) return WRITE_IN_READ_ONLY_SCRIPT;
    if (this.#exceedsToken(command, argv)) {
      return new ErrorReply(
        `NOPERM A read-only token has no permissions to run the '${command.name}' command`,
      );
    }
    const { isReplica, isFromSource, ops: { shards } } = this.#context;
    const slotRefusal = this.#slots === undefined && shards.isSpread(this.#context.tenantId)
      ? legacyCallRefusal(shards, command, argv)
      : this.#slots?.refusal(shards, command, argv);
    if (slotRefusal !== undefined) return slotRefusal;
    if (isReplica && !isFromSource && isRefusedAtReplica(command, argv)) return NO_WRITES_HERE;
    const isOutOfMemory = this.#context.isFull && !this.#hasWritten && command.denyOom;
    return isOutOfMemory ? OUT_OF_MEMORY : undefined;
  }

  #runAllowed(command: RunnableCommand, argv: readonly Bytes[]): Reply {
    this.#context.ops.work.step();
    if (command.path === "local") {
      const call = LOCAL_CALLS.get(command.name);
      if (call !== undefined) return call(this, argv);
      return introspect(this.#context, this.#surroundings.outlets, command, argv);
    }
    if (this.version < SINCE.redis88Scripts) {
      const refusal = legacyBlockRefusal(command, argv);
      if (refusal !== undefined) return refusal;
    }
    if (command.path === "read") this.#context.onScriptRead?.(command, argv);
    else {
      this.#hasWritten = true;
      if (this.#context.trial !== undefined) return this.#tryWrite(command, argv);
      this.#mayStore = this.version < SINCE.uncountedValues || !onlyFrees(command);
    }
    const reply = runCommand(this.#context, command, argv);
    const isIdleTimeInLog = reply === 0 && command.name === "object|idletime" &&
      !this.#context.isLocal && this.version >= SINCE.unknownKeyUse;
    if (!isIdleTimeInLog) return reply;
    const { subscribers, ops, db } = this.#context;
    const idleTime = loggedIdleTime(subscribers?.idleTimes, ops, db, argv[2]);
    if (idleTime !== undefined) return idleTime;
    if (this.version >= SINCE.noInventedNumbers) return IDLE_TIME_UNKNOWN;
    this.hasLegacyIdleTime = true;
    return legacyIdleTime(this.#source.text);
  }

  /** In a trial: returns the reply of a write that changes nothing, or else ends the trial. */
  #tryWrite(command: DataCommand, argv: readonly Bytes[]): Reply {
    const reply = noopReplyOf(this.#context, command, argv);
    if (reply !== undefined) return reply;
    this.#endTrial();
    return HAS_EFFECT;
  }
}

function totalBytesOf(argv: readonly Bytes[]): number {
  let bytes = 0;
  for (let at = 0; at < argv.length; at++) bytes += argv[at].length;
  return bytes;
}
