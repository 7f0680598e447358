// The call by which a node runs the commands of an HTTP request on another shard: its wire format,
// and its execution on the receiving shard.

import type { Bytes } from "../../../base/bytes.ts";
import { sleep, SYSTEM_CLOCK } from "../../../base/clock.ts";
import { escapeBytes } from "../../../base/json_size.ts";
import { beforeOf, cursorOf } from "../../../commands/keys/scan_cursor.ts";
import { Moved } from "../../../commands/sharding/rules.ts";
import { HTTP_BODY_BYTES_MAX } from "../../../constants.ts";
import type { ExecuteOptions } from "../../../listeners/http/types.ts";
import {
  AnnouncedReply,
  type ErrorReply,
  type Reply,
  SequenceReply,
  TransactionReply,
  unknownOutcome,
} from "../../../resp/reply.ts";
import { memoryBytes } from "../../../resp/reply_slices.ts";
import { type ClientTenant, DEFAULT_CLIENT_TENANT } from "../../../server/clients/client_tenant.ts";
import type { ClientConnection } from "../../../server/clients/session.ts";
import { LEVEL } from "../../../server/memory/gauge.ts";
import { REMOVED } from "../../../server/features/shards/membership.ts";
import { fromJson, toJson } from "../../../server/features/shards/shard_command.ts";
import { loginOf, type TenantLogin } from "../../../server/features/tenants/named_tenant.ts";
import type { SlotRun } from "../../../storage/metadata/shard_state.ts";
import type { NodeCore } from "../../core.ts";
import { executeOn } from "../executor.ts";
import { BatchPops, type RelayedPops } from "./relayed_pops.ts";

export type Argv = readonly Bytes[];

/** The name of the call that carries a batch to another shard. */
export const BATCH_CALL = "http";

/** The options of a request, with its tenant. */
export type SenderOptions = ExecuteOptions & { readonly tenant: ClientTenant };

/** Commands for one shard. */
export interface Batch {
  readonly commands: readonly Argv[];
  readonly options: SenderOptions;
  /** Whether the answer must include the shard's slot table (its runs of slots) and key count. */
  readonly wantsRuns?: boolean;
  /**
   * The sender's `usersDigest`. Only a removed shard sends it, because such a shard no longer
   * receives changes of users. The receiver refuses the batch if its own digest differs.
   */
  readonly users?: string;
  /**
   * For a SCAN: the position that replaces the cursor, because only the shard can encode a cursor.
   */
  readonly scanBefore?: number;
}

/** The header of a batch between shards. It has no `login` for the default tenant. */
interface BatchHead extends Omit<Batch, "commands" | "options"> {
  readonly options: Omit<ExecuteOptions, "tenant"> & { readonly login?: TenantLogin };
  /** The number of arguments of each command. The arguments follow the header as one flat list. */
  readonly lengths: readonly number[];
  /** Whether the sender reports the delivery of popped elements. */
  readonly settlesPops?: boolean;
}

/** A shard's answer to a batch. Commands with a `Moved` reply have not run. */
export interface Answer {
  readonly replies: readonly Reply[];
  /** The shard's slot table; empty unless the batch asked for it or was redirected. */
  readonly runs: readonly SlotRun[];
  /** Whether the slot table stayed unchanged during the batch. */
  readonly isSteady: boolean;
  /** The number of keys in the database on that shard. */
  readonly keys: number;
  /** A whole tenant's position at the last reply, if the tenant has lived on that shard. */
  readonly position?: number;
  /** Set if the shard keeps popped elements until their delivery is reported: see SETTLE_CALL. */
  readonly ticket?: Bytes;
}

/** A page of SCAN with a cursor that the nodes of every release can read. */
function withLongCursor(reply: Reply): Reply {
  if (!Array.isArray(reply)) return reply;
  return [cursorOf(beforeOf(Number(reply[0])), 0, 0, /* isLong */ true), reply[1]];
}

/** Runs a batch on this node. */
export async function runBatch(core: NodeCore, batch: Batch): Promise<Answer> {
  const { options, wantsRuns, scanBefore } = batch;
  const { db = 0 } = options;
  const { ops } = core.group!;
  const runsAtStart = ops.shards.state.runs;
  const commands = scanBefore === undefined
    ? batch.commands
    : [batch.commands[0].with(1, cursorOf(scanBefore, ops.lineage(db), 0))];
  const { replies, position } = await executeOn(core)(commands, {
    ...options,
    takesRedirects: true,
  });
  const { runs } = ops.shards.state;
  return {
    replies: scanBefore === undefined ? replies : replies.map(withLongCursor),
    runs: wantsRuns || replies.some((reply) => reply instanceof Moved) ? runs : [],
    isSteady: runs === runsAtStart,
    keys: wantsRuns && core.server !== undefined ? ops.size(db) : 0,
    position: position.ofTenant,
  };
}

/** Encodes a batch as the arguments of a call. */
export function encodeBatch(
  { commands, options: { tenant, connection, ...options }, ...rest }: Batch,
): Argv {
  const login = loginOf(tenant);
  const lengths = commands.map(({ length }) => length);
  const settlesPops = connection !== undefined;
  const head: BatchHead = { options: { ...options, login }, ...rest, lengths, settlesPops };
  return [BATCH_CALL, toJson(head)].concat(commands.flat());
}

function decodeBatch(core: NodeCore, args: Argv, pops: BatchPops): Batch {
  const { lengths, settlesPops, options: { login, ...options }, ...rest } = fromJson<BatchHead>(
    args[1],
  );
  // The commands follow the call's name and its head.
  let end = 2;
  const commands = lengths.map((length) => {
    end += length;
    return args.slice(end - length, end);
  });
  const tenant = login === undefined ? DEFAULT_CLIENT_TENANT : core.tenants!.withLogin(login);
  const { absence } = core.group!;
  const createdAtMs = core.group!.monotonicMs();
  const connection: ClientConnection = {
    createdAtMs,
    // The client is connected to another node, so its close is not visible here. Assume that it has
    // left if the batch arrived before this node returned from a long pause or partition.
    get hasEnded() {
      return absence.wasLong && absence.precedesReturn(createdAtMs);
    },
    popReceiver: () => settlesPops ? pops : undefined,
  };
  return { ...rest, commands, options: { ...options, tenant, connection } };
}

/** Answers the call of another shard. */
export async function answerBatch(
  core: NodeCore,
  args: Argv,
  relayed: RelayedPops,
): Promise<Reply> {
  const pops = new BatchPops();
  const batch = decodeBatch(core, args, pops);
  const { tenant, user } = batch.options;
  const { access } = core.connections!;
  if (batch.users !== undefined && batch.users !== core.shards!.usersDigest) return REMOVED;
  // The tenant or user may be newer than what this node has applied.
  const isKnown = tenant.isValid && (user === undefined || access.user(user));
  const error = isKnown ? undefined : await core.tenants!.catchUp();
  if (error !== undefined) return error;
  const { replies, ...head } = await runBatch(core, batch);
  const refusal = await admitAnswer(core, replies);
  if (refusal !== undefined) {
    pops.replyLost();
    return refusal;
  }
  return [toJson({ ...head, ticket: relayed.keep(pops) }), replies.map(tagReply)];
}

/** Parses the result of `answerBatch`. */
export function decodeAnswer(reply: Reply): Answer {
  const [head, replies] = reply as readonly [Bytes, readonly Tagged[]];
  return { ...fromJson<Omit<Answer, "replies">>(head), replies: replies.map(untagReply) };
}

/** A reply, tagged with the classes that `packReply` does not preserve. */
type Tagged =
  | readonly ["", Reply]
  | readonly ["moved", number]
  | readonly ["exec", readonly Tagged[]];

function tagReply(reply: Reply): Tagged {
  if (reply instanceof Moved) return ["moved", reply.slot];
  if (reply instanceof TransactionReply) return ["exec", reply.replies.map(tagReply)];
  if (reply instanceof AnnouncedReply) return tagReply(reply.reply);
  return ["", reply instanceof SequenceReply ? reply.replies : reply];
}

function untagReply([tag, value]: Tagged): Reply {
  if (tag === "moved") return new Moved(value);
  return tag === "exec" ? new TransactionReply(value.map(untagReply), []) : value;
}

const TOO_LONG = unknownOutcome("The replies are too long for another shard: ask for less");
const NO_MEMORY = unknownOutcome(
  "The replies are too long for another shard with the free memory of their node: " +
    "try again, or ask for less",
);

/**
 * The memory for sending an answer, as a multiple of its size: it is packed, framed, and copied for
 * the socket.
 */
const COPY_FACTOR = 3;
/** Answers up to this size are sent without waiting for memory. */
const SHORT_BYTES = 16 * 1024;

/**
 * Waits until there is memory to send these replies to another shard. Resolves to an error if they
 * are too long, which is then sent instead.
 */
async function admitAnswer(
  { budget, connections }: NodeCore,
  replies: readonly Reply[],
): Promise<ErrorReply | undefined> {
  const bytes = memoryBytes(replies);
  if (bytes <= SHORT_BYTES) return undefined;
  if (bytes > HTTP_BODY_BYTES_MAX) return TOO_LONG;
  const holder = {};
  const copiedBytes = COPY_FACTOR * (bytes + escapesIn(replies));
  connections!.answers.unread.hold(bytes);
  await budget.running.grow(holder, copiedBytes);
  connections!.answers.unread.hold(-bytes);
  // Release in the next event loop iteration, when the copies exist and the budget measures them.
  void sleep(SYSTEM_CLOCK, 0).then(() => budget.running.release(holder));
  return budget.allocates(copiedBytes, LEVEL.last) ? undefined : NO_MEMORY;
}

/** Returns the bytes that JSON escapes add to the strings of a value. */
function escapesIn(value: unknown): number {
  if (typeof value === "string") return escapeBytes(value);
  if (typeof value !== "object" || value === null) return 0;
  return Object.values(value).reduce((sum: number, member) => sum + escapesIn(member), 0);
}
