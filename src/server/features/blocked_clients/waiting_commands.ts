import { waiterBytes } from "../../clients/client_memory.ts";
import type { Bytes } from "../../../base/bytes.ts";
import { type DataCommand, READ_ONLY } from "../../../commands/command.ts";
import { Waiting } from "../../../commands/waiting_part.ts";
import type { DataContext } from "../../../commands/data_context.ts";
import { ErrorReply, type Reply } from "../../../resp/reply.ts";
import type { BatchCommand, Origin, Run } from "../../entries/batch.ts";
import type { Pending } from "../../clients/session.ts";
import { splitUser } from "../../entries/run_as.ts";
import {
  commandOf,
  refusalOf,
  type RunGuarded,
  type Waiter,
  type Waiters,
  waitingOf,
} from "./waiters.ts";
import type { PopDelivery } from "../../../commands/config/pop_delivery.ts";
import {
  DELIVERED_NAME,
  type PopCommands,
  PUT_BACK_NAME,
  RELEASE_NAME,
} from "../pops/pop_commands.ts";
import type { ReplayState } from "../../replay_state.ts";
import { commandAt } from "../../../commands/since.ts";
import { SINCE } from "../../../state_versions.ts";
import { REPLICATED_LIMITS } from "../../../storage/meters/replicated_limits.ts";

/**
 * A command up to this size may block even above the memory limit, so that one client cannot stop
 * the workers of another.
 */
const SMALL_WAITER_BYTES = 4096;
/** Replaces SMALL_WAITER_BYTES from `SINCE.manyQueues` on. */
export const WORKER_BYTES = 16 * 1024;
const TOO_MUCH_BLOCKED = new ErrorReply(
  "OOM Blocked commands fill 'command-memory-limit': wait for fewer keys, or raise it",
);

/** The error for blocked commands when the cluster starts to replicate from another server. */
export const NO_LONGER_MASTER: ErrorReply = new ErrorReply(
  "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)",
);

// The names of internal log commands. Clients cannot send them.
/** `CANCEL_NAME, sequence`: unblocks the sending node's command with this sequence number. */
export const CANCEL_NAME = "\0cancel";
/** `RETRY_NAME, sequence`: retries a command that the passing of time may have made ready. */
export const RETRY_NAME = "\0retry";
/**
 * `REWAIT_NAME, position, sequence, key count, key …, argument …`: blocks a dropped command again,
 * at its old position.
 */
export const REWAIT_NAME = "\0rewait";
/**
 * `DROP_NAME, (node, incarnation) …`: for each node, drops the commands of all incarnations below
 * the given one, and puts back their held elements.
 */
export const DROP_NAME = "\0drop";
/** `PROXY_SESSION_NAME, step …`: resumes, confirms or closes sessions of proxies. */
export const PROXY_SESSION_NAME = "\0session";
/** In DROP_NAME, the node ID that stands for all nodes not listed. */
export const OTHER_NODES = 0;

/**
 * The holder of popped elements: the client's node, in either delivery mode, or a proxy session.
 */
export type HeldAs = PopDelivery | "session";

/** The interface from blocked commands to proxy sessions. */
export interface WaitingProxySessions {
  /** Runs PROXY_SESSION_NAME. */
  run(argv: readonly Bytes[]): Reply;
  /** Keeps the reply of a served command. Returns undefined if the command has no proxy session. */
  onServed(command: DataCommand, waiter: Waiter, reply: Reply): "held" | "final" | undefined;
}

/** Receives the outcome of the blocked commands of this node's clients. */
export interface LocalWaiters {
  readonly node: number;
  readonly incarnation: number;
  /** The command was served, with this reply. `heldAs` is set if its elements are held. */
  onServed(waiter: Waiter, reply: Reply, heldAs?: HeldAs): void;
  /** The command was cancelled. `wasBlocked`: it was still blocked. */
  onCancelled(sequence: number, wasBlocked: boolean): void;
  /** A retry found the command still blocked. `afterMs`: when to retry next; undefined: never. */
  onRetried(sequence: number, afterMs: number | undefined): void;
  /** The command was dropped, although its client is still connected. */
  onDropped(waiter: Waiter): void;
  /** A dropped command is blocked again, with the sequence `to`. */
  onBlockedAgain(from: number, to: number): void;
}

/** Everything that the state machine needs for this node's blocked clients. */
export interface LocalBlocking extends LocalWaiters {
  /** The command is blocked from now on. */
  onBlocked(sequence: number, pending: Pending, waiting: Waiting): void;
  /** The command might have blocked, but was answered immediately. */
  onAnswered(pending: Pending): void;
  /** Runs a read that may block, only on this node. Returns undefined if the read blocks. */
  read(context: DataContext, pending: Pending, command: DataCommand): Reply | undefined;
  readonly hasReadyReads: boolean;
  /** Answers the blocked reads that found their data. `runGuarded` runs each. */
  serveReads(context: DataContext, runGuarded: RunGuarded): void;
}

/** Runs the commands of the log that may block, and those that unblock or drop them. */
export class WaitingCommands {
  readonly #waiters: Waiters;
  readonly #context: DataContext;
  readonly #local: LocalWaiters;
  readonly #pops: PopCommands;
  readonly #replay: ReplayState;
  /** Set by the state machine after construction, because proxy sessions also unblock commands. */
  proxySessions: WaitingProxySessions | undefined;

  constructor(
    waiters: Waiters,
    context: DataContext,
    local: LocalWaiters,
    pops: PopCommands,
    replay: ReplayState,
  ) {
    this.#replay = replay;
    this.#pops = pops;
    this.#waiters = waiters;
    this.#context = context;
    this.#local = local;
  }

  /** Returns the reply, or `Waiting` if the command has joined the end of the blocked list. */
  run(command: DataCommand, origin: Origin, { db, argv }: BatchCommand): Reply | Waiting {
    if (argv[0] === CANCEL_NAME) return this.#cancel(origin, argv);
    if (argv[0] === DROP_NAME) return this.#drop(argv);
    if (argv[0] === PROXY_SESSION_NAME) return this.proxySessions!.run(argv);
    if (argv[0] === RETRY_NAME) return this.#retry(origin, argv);
    if (argv[0] === RELEASE_NAME || argv[0] === PUT_BACK_NAME) return this.#pops.run(origin, argv);
    if (argv[0] === DELIVERED_NAME) return this.#pops.releaseDelivered(argv);
    if (this.#context.isReplica && argv[0] !== REWAIT_NAME) return READ_ONLY;
    if (argv[0] === REWAIT_NAME) return this.#rewait(origin, db, argv);
    const request = splitUser(argv);
    const outcome = refusalOf(this.#context, request) ??
      commandAt(this.#context.version, command).waiting!.tryServe(this.#context, request.argv);
    if (!(outcome instanceof Waiting)) return outcome;
    if (!this.#hasSpace(waiterBytes(request))) return TOO_MUCH_BLOCKED;
    const keys = [...new Set(outcome.keys)];
    const position = this.#waiters.nextPosition();
    const { user } = request;
    this.#waiters.add({ ...origin, position, db, keys, user, argv: outcome.argv ?? request.argv });
    return outcome;
  }

  #hasSpace(bytes: number): boolean {
    const { version, memoryBytes } = this.#context;
    const smallBytes = version >= SINCE.manyQueues ? WORKER_BYTES : SMALL_WAITER_BYTES;
    return bytes <= smallBytes || version < SINCE.metadataWithinMemory ||
      this.#waiters.bytes + bytes <= REPLICATED_LIMITS.blocked(memoryBytes);
  }

  /**
   * Serves the commands whose keys have changed. `cause` is the node whose command changed them.
   * `runGuarded` wraps each retry, and `onReply` is called with each reply.
   */
  serve(cause: Run | undefined, runGuarded: RunGuarded, onReply: (reply: Reply) => void): void {
    this.#waiters.serve(this.#context, runGuarded, (waiter, reply) => {
      onReply(reply);
      const command = commandOf(waiter);
      const inProxySession = this.proxySessions?.onServed(command, waiter, reply);
      let heldAs: HeldAs | undefined;
      if (inProxySession === undefined) heldAs = this.#pops.onServed(command, waiter, reply, cause);
      else if (inProxySession === "held") heldAs = "session";
      if (this.#isLocal(waiter)) this.#local.onServed(waiter, reply, heldAs);
    });
  }

  /** Ends each blocked command for which `refusalOf` returns an error. */
  end(
    refusalOf: (waiter: Waiter) => ErrorReply | undefined,
    onReply: (reply: Reply) => void,
  ): void {
    const all = [...this.#waiters.all()].sort((a, b) => a.position - b.position);
    for (const waiter of all) {
      const refusal = refusalOf(waiter);
      if (refusal === undefined) continue;
      this.#waiters.remove(waiter);
      onReply(refusal);
      if (this.#isLocal(waiter)) this.#local.onServed(waiter, refusal);
    }
  }

  /** Unblocks a command whose proxy session has moved to another node, or has ended. */
  unblock(waiter: Waiter): void {
    this.#waiters.remove(waiter);
    if (this.#isLocal(waiter)) this.#local.onDropped(waiter);
  }

  #cancel(origin: Origin, argv: readonly Bytes[]): Reply {
    const sequence = Number(argv[1]);
    const waiter = this.#waiters.find(origin.node, origin.incarnation, sequence);
    if (waiter !== undefined) this.#waiters.remove(waiter);
    if (this.#isLocal(origin)) this.#local.onCancelled(sequence, waiter !== undefined);
    return waiter === undefined ? 0 : 1;
  }

  #retry({ node, incarnation }: Origin, argv: readonly Bytes[]): Reply {
    const sequence = Number(argv[1]);
    const waiter = this.#waiters.find(node, incarnation, sequence);
    if (waiter === undefined) return 0;
    this.#context.db = waiter.db;
    const afterMs = waitingOf(waiter).retryMs?.(this.#context, waiter.argv);
    if (afterMs === 0) {
      for (const key of waiter.keys) this.#waiters.touched("wake", waiter.db, key);
    }
    if (this.#isLocal({ node, incarnation })) this.#local.onRetried(sequence, afterMs);
    return 1;
  }

  #drop(argv: readonly Bytes[]): Reply {
    const below = new Map<number, number>();
    for (let at = 1; at < argv.length; at += 2) below.set(Number(argv[at]), Number(argv[at + 1]));
    const isDropped = (run: Run) => isDroppedBy(below, run);
    const dropped = [...this.#waiters.all()].filter(isDropped);
    for (const waiter of dropped) this.#waiters.remove(waiter);
    this.#pops.drop(isDropped);
    for (const waiter of dropped) if (this.#isLocal(waiter)) this.#local.onDropped(waiter);
    return dropped.length;
  }

  #rewait(origin: Origin, db: number, argv: readonly Bytes[]): Reply {
    const [position, from, keyCount] = argv.slice(1, 4).map(Number);
    const keys = argv.slice(4, 4 + keyCount);
    const request = splitUser(argv.slice(4 + keyCount));
    this.#waiters.add({ ...origin, position, db, keys, ...request });
    if (this.#isLocal(origin)) this.#local.onBlockedAgain(from, origin.sequence);
    // Data may have arrived while the command was dropped, so treat its keys as changed.
    for (const key of keys) this.#waiters.touched("set", db, key);
    return keys.length;
  }

  #isLocal({ node, incarnation }: Run): boolean {
    const local = this.#local;
    return !this.#replay.isActive && node === local.node && incarnation === local.incarnation;
  }
}

/** The command table entry shared by all of `INTERNAL_NAMES`. `WaitingCommands` runs them. */
export const WAITING: DataCommand = {
  name: "waiting",
  arity: -2,
  path: "write",
  refusedOnReplica: false,
  isStep: true,
  run: () => null,
  waiting: { tryServe: () => null, type: "list", mayWait: () => false, timeoutMs: () => 0 },
};

const INTERNAL_NAMES: readonly Bytes[] = [
  CANCEL_NAME,
  DROP_NAME,
  REWAIT_NAME,
  RETRY_NAME,
  RELEASE_NAME,
  PUT_BACK_NAME,
  DELIVERED_NAME,
  PROXY_SESSION_NAME,
];

/** Returns `WAITING` for the name of an internal command; undefined for any other name. */
export function resolveWaiting(name: Bytes): DataCommand | undefined {
  return INTERNAL_NAMES.includes(name) ? WAITING : undefined;
}

/** Whether a drop applies to a node incarnation. `below`: as for `dropCommand`. */
export function isDroppedBy(
  below: ReadonlyMap<number, number>,
  { node, incarnation }: Run,
): boolean {
  return incarnation < (below.get(node) ?? below.get(OTHER_NODES) ?? 0);
}

/** Builds a DROP_NAME command. `below`: by node, the incarnation below which to drop. */
export function dropCommand(below: ReadonlyMap<number, number>): Bytes[] {
  const args: Bytes[] = [DROP_NAME];
  for (const [node, incarnation] of below) args.push(String(node), String(incarnation));
  return args;
}
