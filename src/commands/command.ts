import type { Bytes } from "../base/bytes.ts";
import { ErrorReply, type Reply } from "../resp/reply.ts";
import type { RedisOperations } from "../storage/redis_operations.ts";
import type { ClientView } from "./client_view.ts";
import type { DataContext } from "./data_context.ts";
import type { FoundKey } from "./found_key.ts";
import type { LocalContext, NodeView } from "./local_context.ts";
import type { PutBack } from "./put_back.ts";
import type { Difference } from "./since.ts";
import type { Rewrite } from "./rewrite.ts";
import type { WaitingPart } from "./waiting_part.ts";

/** The positions of the keys in the argument list, as COMMAND INFO gives them. */
export interface KeyPositions {
  /** Index of the first key in argv (the command name is 0); 0 when there are none. */
  readonly first: number;
  /** Index of the last key; negative counts from the end. */
  readonly last: number;
  readonly step: number;
}

interface CommandBase {
  /** In lower case; a subcommand's name is "object|encoding". */
  readonly name: string;
  /** Number of arguments, including the name; a negative arity is a minimum. */
  readonly arity: number;
  readonly keys?: KeyPositions;
  /** Returns the keys of a request. Only for reads whose keys have no fixed position. */
  readonly findKeys?: (argv: readonly Bytes[]) => readonly Bytes[];
  /** Returns the keys and their flags, where Redis's key specifications can't describe them. */
  readonly keysAndFlags?: (argv: readonly Bytes[]) => readonly FoundKey[];
  /** Whether a request changes keys that it does not name, so that its user needs `allkeys`. */
  readonly needsAllKeys?: (argv: readonly Bytes[]) => boolean;
  /**
   * Redis's DENYOOM: the command adds data, so it is rejected above maxmemory or on a full disk.
   */
  readonly denyOom?: boolean;
  /** Whether it counts as a write where writes are paused or rejected. Default: by `path`. */
  readonly countsAsWrite?: boolean;
  /**
   * Whether a request uses `disk` durability regardless of the client's level, or selects that
   * level. A transaction or a wrapper command that contains the request then uses `disk` too.
   */
  readonly needsDisks?: (argv: readonly Bytes[]) => boolean;
  /**
   * Whether the command is rejected while the cluster replicates from another server. Default: by
   * `path`. False for writes that change no keys, or whose inner commands are checked one by one.
   */
  readonly refusedOnReplica?: boolean;
  /**
   * The behaviour after MULTI: the command runs immediately, is rejected, or ("one step") is a long
   * read that is queued and then runs without yielding. Default: it is queued.
   */
  readonly inMulti?: "immediate" | "refused" | "one step";
  /** Allowed on a RESP2 connection that has subscriptions. */
  readonly allowedWhileSubscribed?: boolean;
  /**
   * Redis's NOSCRIPT: scripts may not call the command. Most local commands are unavailable to
   * scripts even without this flag.
   */
  readonly noScript?: boolean;
  /**
   * Rejected over HTTP, where each request has its own session: the command would change that
   * session, block it, or turn it into a stream. A function decides for each request.
   */
  readonly noHttp?: true | ((argv: readonly Bytes[]) => boolean);
  /**
   * Whether a read-only HTTP token may use it; a container decides for its subcommands. Default:
   * true for reads. False for reads of the whole keyspace, which Upstash rejects too.
   */
  readonly readOnlyToken?: boolean;
  /**
   * Returns the request without its passwords, for the slow log and MONITOR. A container redacts
   * the requests of its subcommands.
   */
  readonly redact?: (argv: readonly Bytes[]) => readonly Bytes[];
}

/**
 * A command on data. `write` goes through the log and runs on every node: it must depend only on
 * its context and arguments. `read` runs on one node and must change nothing.
 */
export interface DataCommand extends CommandBase {
  readonly path: "write" | "read";
  /**
   * An internal step of another command. Only the outer command is counted and shown by MONITOR.
   */
  readonly isStep?: boolean;
  /** Runs a script or a function, whose calls are not known in advance. */
  readonly runsScript?: boolean;
  /** The affected keys depend on the state, so the command checks its user's ACL while it runs. */
  readonly checksUser?: boolean;
  /** The command writes as much data as it reads, however short the request is. */
  readonly copiesData?: "always" | "with STORE";
  /**
   * The command changes only keys, which is the default for a command with `keys`. If it reaches
   * the memory limit before its first change, the state machine has nothing to undo.
   */
  readonly changesOnlyKeys?: boolean;
  /** The log stores the request with this node's stream-node-max-* settings. */
  readonly usesNodeLimits?: boolean;
  /** What Redis replicas receive for the command. Default: the new content of the changed keys. */
  readonly rewrite?: Rewrite;
  /** Changes only the expiry of a key, so replicas do not need its content. */
  readonly changesExpiryOnly?: boolean;
  /** Changes the function libraries, so it is replicated although it changes no key. */
  readonly changesFunctions?: boolean;
  /** How the command blocks, for BLPOP and the like. */
  readonly waiting?: WaitingPart;
  /** For a pop: how to restore the popped elements if the client does not receive the reply. */
  readonly putBack?: PutBack;
  /** The version of the state machine that introduced the whole command: see since.ts. */
  readonly since?: number;
  /** How the command behaved in earlier versions of the state machine. */
  readonly differences?: readonly Difference[];
  /** For a write command: the keys that count as keyspace hits or misses. See read_keys.ts. */
  readonly readKeys?: (argv: readonly Bytes[]) => readonly Bytes[];
  /** For a write command: whether this request only reads. */
  onlyReads?(argv: readonly Bytes[]): boolean;
  /**
   * For a write command: returns the reply if the request would currently change nothing (not even
   * a key's version or expiry) and send no event. Returns undefined if the request might have an
   * effect. This method must only read.
   */
  noopReply?(context: DataContext, argv: readonly Bytes[]): Reply | undefined;
  /**
   * For a write that may run scripts, which are too costly to check twice: predicts whether the
   * request changes nothing. `argv` has no wrappers.
   */
  seemsNoop?(context: DataContext, argv: readonly Bytes[]): boolean;
  /**
   * For a read that may be long: returns a command that answers the request in slices, and yields
   * to the event loop between them. Returns undefined if the request is short. Transactions and
   * scripts always use `run`.
   */
  inSlices?(ops: RedisOperations, db: number, argv: readonly Bytes[]): LocalCommand | undefined;
  /**
   * Set only on the internal read that checks whether a write is a no-op. It is that write command.
   */
  readonly tries?: DataCommand;
  /** Returns the request as the log stores it, where that differs from the client's request. */
  prepare?(argv: readonly Bytes[], node: NodeView, client: ClientView): readonly Bytes[];
  run(context: DataContext, argv: readonly Bytes[]): Reply;
}

/** A command on the connection or on this node; never replicated. */
export interface LocalCommand extends CommandBase {
  readonly path: "local";
  /** Allowed before authentication. */
  readonly noAuth?: boolean;
  /** The command does not depend on earlier commands, so it may run while they are in progress. */
  readonly ignoresEarlierCommands?: boolean;
  /**
   * The command replies synchronously, and later commands do not depend on it. It therefore runs
   * when the earlier commands have been answered, and later commands may start before then.
   */
  readonly runsInTurn?: boolean;
  /** The command waits as long as its client asks, which does not count as latency. */
  readonly blocksClient?: boolean;
  /** The read that this command runs in slices. The permissions of that read apply. */
  readonly slicesOf?: DataCommand;
  /** Returns the data command that runs instead, for arguments that name data: DEBUG OBJECT key. */
  readonly onData?: (argv: readonly Bytes[]) => DataCommand | undefined;
  /** Returns the reply. A promise delays later replies on the same connection until it settles. */
  run(context: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply>;
}

/** Whether the command counts as a write where writes are paused or rejected. */
export function countsAsWrite(command: RunnableCommand): boolean {
  return command.countsAsWrite ?? command.path === "write";
}

/** A command whose first argument chooses another: OBJECT, CLIENT, CONFIG. */
export interface ContainerCommand extends CommandBase {
  readonly path: "container";
  /** By the subcommand's own name in lower case, without the container's name. */
  readonly subcommands: ReadonlyMap<string, DataCommand | LocalCommand>;
  /** Runs when the request has no subcommand, where that is allowed (COMMAND). */
  readonly alone?: LocalCommand;
  /** The state machine version from which scripts and ACL rules know the command. */
  readonly since?: number;
}

export type Command = DataCommand | LocalCommand | ContainerCommand;
/** A command that can run: what a container resolves to. */
export type RunnableCommand = DataCommand | LocalCommand;

/** The fields of all kinds of commands. */
type Field = keyof DataCommand | keyof LocalCommand | keyof ContainerCommand;

/**
 * Returns a copy of the command that has the fields of all kinds, in a fixed order, so that all
 * commands share one hidden class. The event loop reads many of these fields for each request, and
 * the JavaScript engine would deoptimize that code whenever it met a new shape. `run`, if given,
 * replaces the command's handler.
 */
export function withUniformShape<C extends Command>(command: C, run?: DataCommand["run"]): C {
  const source: Partial<Record<Field, unknown>> = command;
  const shaped: Record<Field, unknown> = {
    name: source.name,
    path: source.path,
    arity: source.arity,
    run: run ?? source.run,
    isStep: source.isStep,
    ignoresEarlierCommands: source.ignoresEarlierCommands,
    runsInTurn: source.runsInTurn,
    noAuth: source.noAuth,
    blocksClient: source.blocksClient,
    readKeys: source.readKeys,
    waiting: source.waiting,
    putBack: source.putBack,
    onlyReads: source.onlyReads,
    noopReply: source.noopReply,
    seemsNoop: source.seemsNoop,
    tries: source.tries,
    inSlices: source.inSlices,
    slicesOf: source.slicesOf,
    prepare: source.prepare,
    onData: source.onData,
    denyOom: source.denyOom,
    needsDisks: source.needsDisks,
    countsAsWrite: source.countsAsWrite,
    refusedOnReplica: source.refusedOnReplica,
    inMulti: source.inMulti,
    allowedWhileSubscribed: source.allowedWhileSubscribed,
    noHttp: source.noHttp,
    readOnlyToken: source.readOnlyToken,
    redact: source.redact,
    noScript: source.noScript,
    runsScript: source.runsScript,
    checksUser: source.checksUser,
    copiesData: source.copiesData,
    changesOnlyKeys: source.changesOnlyKeys ?? source.keys !== undefined,
    usesNodeLimits: source.usesNodeLimits,
    rewrite: source.rewrite,
    changesExpiryOnly: source.changesExpiryOnly,
    changesFunctions: source.changesFunctions,
    since: source.since,
    differences: source.differences,
    keys: source.keys,
    findKeys: source.findKeys,
    needsAllKeys: source.needsAllKeys,
    keysAndFlags: source.keysAndFlags,
    subcommands: source.subcommands,
    alone: source.alone,
  };
  return shaped as C;
}

/** Whether a read-only HTTP token may run a command. `outer` is its container, or itself. */
export function isForReadOnlyToken(command: RunnableCommand, outer: Command | undefined): boolean {
  return outer?.readOnlyToken ?? command.readOnlyToken ?? command.path === "read";
}

/** The reply to a client's write while the cluster replicates from another server. */
export const READ_ONLY = new ErrorReply(
  "READONLY You can't write against a read only replica.",
);

/** Whether a replica rejects a client's request because it may change keys or functions. */
export function isRefusedAtReplica(command: RunnableCommand, argv: readonly Bytes[]): boolean {
  if (command.path !== "write") return command.refusedOnReplica === true;
  return command.refusedOnReplica !== false && command.onlyReads?.(argv) !== true;
}
