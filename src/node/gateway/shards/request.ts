import type { Bytes } from "../../../base/bytes.ts";
import { sleep, SYSTEM_CLOCK } from "../../../base/clock.ts";
import { keySlot } from "../../../base/slots.ts";
import { resolve } from "../../../commands/table.ts";
import { OUTPUT_CHUNK_BYTES } from "../../../constants.ts";
import type { ExecuteOptions } from "../../../listeners/http/types.ts";
import { ErrorReply, type Reply } from "../../../resp/reply.ts";
import { memoryBytes } from "../../../resp/reply_slices.ts";
import {
  isInRoster,
  runOf,
  runsInBlock,
  type ShardId,
  type SlotRun,
  withClaims,
} from "../../../storage/metadata/shard_state.ts";
import type { ShardTable } from "../../../storage/metadata/shards.ts";
import type { NodeCore } from "../../core.ts";
import { executeOn } from "../executor.ts";
import {
  type Answer,
  type Argv,
  type Batch,
  decodeAnswer,
  encodeBatch,
  runBatch,
  type SenderOptions,
} from "./batch.ts";
import { DEFAULT_CLIENT_TENANT } from "../../../server/clients/client_tenant.ts";
import { senderRefusal } from "../users.ts";
import { SETTLE_CALL } from "./relayed_pops.ts";
import type { DataCommand } from "../../../commands/command.ts";
import { POP_UNDONE, WITHDRAWN } from "../../../server/errors.ts";

/** The longest pause between two attempts while slots are moving. */
const PAUSE_MS_MAX = 20;
/** Added to the timeout so that a shard's own timeout fires first, with its more specific error. */
const TRANSIT_MS = 1000;

export const STILL_MOVING: ErrorReply = new ErrorReply(
  "TRYAGAIN Slots are moving between shards: the command was not carried out",
);

/** One HTTP request on a running node of a sharded cluster. Call `end` when it is answered. */
export class ShardedRequest {
  readonly table: ShardTable;
  /** The first slot of the tenant's block. */
  readonly base: number;
  readonly isSpread: boolean;
  /**
   * The slot table for this request: this node's table, updated from the answers of other shards.
   */
  runs: readonly SlotRun[];
  /** A whole tenant's position at the last reply of its home. */
  position: number | undefined;
  /** Whether commands were sent to another shard. */
  isRelayed = false;
  readonly #core: NodeCore;
  readonly #timeoutMs: number;
  /** The shards that have not answered, with the error for further commands. */
  readonly #errorByShard = new Map<ShardId, ErrorReply>();
  #options: SenderOptions;
  #heldBytes = 0;

  constructor(core: NodeCore, options: ExecuteOptions, timeoutMs: number) {
    this.#core = core;
    this.#options = { ...options, tenant: options.tenant ?? DEFAULT_CLIENT_TENANT };
    this.#timeoutMs = timeoutMs;
    this.table = core.shards!.table;
    this.runs = this.table.state.runs;
    this.base = this.table.baseOf(this.#options.tenant.id);
    this.isSpread = this.table.isSpread(this.#options.tenant.id);
  }

  /**
   * The request's options. They include the sender's user as soon as that user has restrictions.
   */
  get options(): SenderOptions {
    const user = this.#options.user === undefined ? this.#options.userNow?.() : undefined;
    if (user !== undefined) this.#options = { ...this.#options, user };
    return this.#options;
  }

  /** The part of `runs` in the tenant's block. */
  get tenantRuns(): SlotRun[] {
    return runsInBlock(this.runs, this.base);
  }

  /** The shards that own slots of the tenant, ordered by their first slot. */
  get owners(): ShardId[] {
    return [...new Set(this.tenantRuns.map(([, , owner]) => owner))];
  }

  ownerOf(slot: number): ShardId {
    const [, , owner] = runOf(this.runs, slot);
    return owner;
  }

  /** The slot by which a command on a key is sent. All commands of a whole tenant share one. */
  slotOf(key: Bytes): number {
    return this.isSpread ? this.base + keySlot(key) : this.base;
  }

  /** Why a command is invalid, or the sender may not run it. */
  refusal(argv: Argv): ErrorReply | undefined {
    const options = this.#options;
    return senderRefusal(this.#core.connections!.access, options, argv, options.db ?? 0);
  }

  /** Runs commands on this node, whatever their keys. */
  async runHere(commands: readonly Argv[]): Promise<readonly Reply[]> {
    const { replies, position } = await executeOn(this.#core)(commands, this.options);
    this.#notePosition(position.ofTenant);
    return replies;
  }

  #notePosition(position: number | undefined): void {
    if (position !== undefined) this.position = Math.max(this.position ?? 0, position);
  }

  /** Sends commands to a shard, at most once. Without an answer, each has an error as its reply. */
  async send(
    shard: ShardId,
    commands: readonly Argv[],
    overrides: Partial<Batch> = {},
  ): Promise<Answer> {
    const { state } = this.table;
    const users = isInRoster(state, state.self) ? undefined : this.#core.shards!.usersDigest;
    const batch = { commands, options: this.options, users, ...overrides };
    const answer = shard === state.self
      ? await runBatch(this.#core, batch)
      : await this.#call(shard, batch);
    this.runs = withClaims(this.runs, answer.runs);
    this.isRelayed ||= shard !== state.self;
    this.#notePosition(answer.position);
    return answer.ticket === undefined ? answer : this.#followPops(shard, commands, answer);
  }

  /** Arranges to tell a shard whether the popped elements in its answer reach the client. */
  #followPops(shard: ShardId, commands: readonly Argv[], answer: Answer): Answer {
    const { calls } = this.#core.shards!;
    const settle = (isDelivered: boolean): void => {
      const args = [SETTLE_CALL, answer.ticket!, isDelivered ? "1" : "0"];
      // Notify all nodes of the shard, because the one that answered may no longer be tried first.
      for (const address of calls.addressesOf(shard)) void calls.notify(shard, address, args);
    };
    const connection = this.#options.connection!;
    if (!connection.hasEnded) {
      connection.popReceiver()!.add(settle);
      return answer;
    }
    settle(/* isDelivered */ false);
    const isPop = (argv: Argv) => (resolve(argv) as DataCommand).putBack !== undefined;
    return {
      ...answer,
      replies: answer.replies.map((reply, at) => isPop(commands[at]) ? POP_UNDONE : reply),
    };
  }

  async #call(shard: ShardId, batch: Batch): Promise<Answer> {
    const timeoutMs = this.#timeoutMs + TRANSIT_MS;
    const { connection } = this.#options;
    const hasLeft = connection !== undefined && await this.#core.group!.absence.hasLeft(connection);
    const reply = (hasLeft ? WITHDRAWN : this.#errorByShard.get(shard)) ??
      await this.#core.shards!.calls.call(shard, encodeBatch(batch), { timeoutMs });
    if (!(reply instanceof ErrorReply)) return decodeAnswer(reply);
    // An unknown outcome applies only to the writes of this batch. Reads, and later commands for
    // this shard, get an error that says that they had no effect.
    const code = reply.text.includes("too long for another shard") ? "ERR " : "CLUSTERDOWN ";
    const notDone = new ErrorReply(reply.text.replace(/^UNKNOWN /, code));
    this.#errorByShard.set(shard, notDone);
    const replies = batch.commands.map((argv) => isRead(argv) ? notDone : reply);
    return { replies, runs: [], isSteady: true, keys: 0 };
  }

  /**
   * Calls `attempt` until it returns a result. An attempt returns undefined if a slot move has
   * interrupted it. Resolves to undefined after the request's timeout.
   */
  async retryDuringMoves<Result>(
    attempt: (round: number) => Promise<Result | undefined>,
  ): Promise<Result | undefined> {
    const untilMs = SYSTEM_CLOCK.monotonicMs() + this.#timeoutMs;
    for (let round = 0; SYSTEM_CLOCK.monotonicMs() < untilMs; round++) {
      const { runs } = this;
      const result = await attempt(round);
      if (result !== undefined) return result;
      // Retry immediately if the attempt has brought a newer slot table.
      if (this.runs === runs) await sleep(SYSTEM_CLOCK, Math.min(2 ** round, PAUSE_MS_MAX));
    }
    return undefined;
  }

  /**
   * Charges a reply to --replies-mb until `end`. Returns the reply, or the error that replaces it.
   */
  chargeReply(argv: Argv, reply: Reply): Reply {
    const { unread } = this.#core.connections!.answers;
    const bytes = memoryBytes(reply);
    if (this.#heldBytes + bytes > OUTPUT_CHUNK_BYTES && !(reply instanceof ErrorReply)) {
      const action = isRead(argv) ? "refuse" : "lose";
      const refusal = unread.errorIfNoSpace(reply, bytes, action, this.#heldBytes);
      if (refusal !== undefined) return refusal;
    }
    this.#heldBytes += bytes;
    unread.hold(bytes);
    return reply;
  }

  end(): void {
    this.#core.connections!.answers.unread.hold(-this.#heldBytes);
  }
}

function isRead(argv: Argv): boolean {
  const command = resolve(argv);
  return command instanceof ErrorReply || command.path === "read" ||
    /^(info|tenant\|list)$/.test(command.name);
}

/** A command without its IDEMPOTENT wrapper. */
export interface Unwrapped {
  /** The name in the command table; "" for an invalid command. */
  readonly name: string;
  readonly argv: Argv;
  /** Wraps a part of the command in IDEMPOTENT, with a distinct key for each suffix. */
  wrap(part: Argv, suffix: Bytes): Argv;
}

/** Takes the command out of `IDEMPOTENT key ttl-ms command …`, if it is wrapped. */
export function unwrap(argv: Argv): Unwrapped {
  const command = resolve(argv);
  const name = command instanceof ErrorReply ? "" : command.name;
  const inner = name === "idempotent" ? resolve(argv.slice(3)) : undefined;
  if (inner === undefined || inner instanceof ErrorReply || inner.path !== "write") {
    return { name, argv, wrap: (part) => part };
  }
  return {
    name: inner.name,
    argv: argv.slice(3),
    wrap: (part, suffix) => [argv[0], argv[1] + suffix, argv[2], ...part],
  };
}
