// Runs the commands of HTTP requests that concern all shards, such as DBSIZE, KEYS and FLUSHALL.

import { pushAll } from "../../../base/arrays.ts";
import { countSlots, merged, SLOTS } from "../../../base/slots.ts";
import { TAKING_OVER } from "../../../commands/sharding/rules.ts";
import { ErrorReply, OK, type Reply } from "../../../resp/reply.ts";
import { isTransient } from "../../../server/features/shards/calls.ts";
import { runsInBlock, type ShardId, slotsOf } from "../../../storage/metadata/shard_state.ts";
import { DEFAULT_CLIENT_TENANT } from "../../../server/clients/client_tenant.ts";
import type { Answer, Argv } from "./batch.ts";
import {
  firstError,
  joinKeyspaces,
  joinNames,
  joinRandomKeys,
  joinScripts,
  joinTenants,
  sum,
  writeError,
} from "./joins.ts";
import { type ShardedRequest, STILL_MOVING, type Unwrapped } from "./request.ts";

/** Combines the replies of all shards into one. This node's reply comes first. */
type Join = (replies: readonly Reply[], answers: readonly Answer[]) => Reply;

const JOINS: ReadonlyMap<string, Join> = new Map<string, Join>([
  ["dbsize", sum],
  ["keys", (replies) => (replies as readonly Argv[]).flat()],
  ["randomkey", joinRandomKeys],
  ["scannames", joinNames],
  ["info", joinKeyspaces],
  ["script|exists", joinScripts],
  ["tenant|list", joinTenants],
]);

/**
 * Returns how to combine the shards' replies to a command of FOR_ALL_SHARDS. Undefined if this form
 * of the command concerns only one node.
 */
export function joinOf({ name, argv }: Unwrapped): Join | undefined {
  // Other forms of INFO describe this node, also while another shard is down.
  const describesNode = name === "info" && !argv.some((arg) => arg.toLowerCase() === "keyspace");
  return describesNode ? undefined : JOINS.get(name);
}

/** Runs a read on all shards, until their answers cover each slot once. */
export async function gather(request: ShardedRequest, argv: Argv, join: Join): Promise<Reply> {
  const joined = await request.retryDuringMoves(async () => {
    // Any shard may be the home of a tenant.
    const asked = join === joinTenants
      ? request.table.state.roster.shards.map(({ id }) => id)
      : undefined;
    const { replies, answers, isWhole, shards } = await askAll(request, argv, asked);
    // Each shard has all tenants, so a missing shard only makes their usage incomplete.
    const missing = shards.filter((_, at) => at > 0 && isTransient(replies[at]));
    if (join === joinTenants && missing.length > 0) {
      const presentReplies = replies.filter((_, at) => !missing.includes(shards[at]));
      return firstError(presentReplies) ?? joinTenants(presentReplies, answers, missing);
    }
    return firstError(replies) ?? (isWhole ? join(replies, answers) : undefined);
  });
  return joined === undefined ? STILL_MOVING : joined;
}

/** FLUSHDB and FLUSHALL. Repeats if keys may have moved to a shard that was already flushed. */
export async function flush(request: ShardedRequest, { argv, wrap }: Unwrapped): Promise<Reply> {
  const probeError = await probeShards(request, request.owners);
  if (probeError !== undefined) return probeError;
  const outcomes: Reply[] = [];
  return await request.retryDuringMoves(async (round) => {
    // Each round needs its own idempotency key, or it would only get the last round's reply.
    const suffix = round === 0 ? "" : `\0r${round}`;
    const { replies, isWhole } = await askAll(request, wrap(argv, suffix));
    // A shard that is taking over slots is asked again in the next round.
    const definiteReplies = replies.filter((each) =>
      !(each instanceof ErrorReply && each.text === TAKING_OVER.text)
    );
    pushAll(outcomes, definiteReplies);
    return writeError(outcomes) ??
      (isWhole && definiteReplies.length === replies.length ? OK : undefined);
  }) ?? writeError([...outcomes, STILL_MOVING])!;
}

/**
 * Probes the shards with a linearizable read, and returns the first error. A write for all shards
 * calls this first, so that it does not start while a shard has no leader.
 */
export async function probeShards(
  request: ShardedRequest,
  shards: readonly ShardId[],
): Promise<ErrorReply | undefined> {
  const options = { tenant: DEFAULT_CLIENT_TENANT, consistency: "linearizable" } as const;
  const answers = await Promise.all(
    shards.map((id) => request.send(id, [["DBSIZE"]], { options })),
  );
  return firstError(answers.map(({ replies }) => replies[0]));
}

/**
 * Runs a command on this shard and on `others`. `isWhole` is true if the answers cover
 * each slot exactly once, and no slot table changed during the command.
 */
async function askAll(
  request: ShardedRequest,
  argv: Argv,
  others: readonly ShardId[] = request.owners,
): Promise<{ replies: Reply[]; answers: Answer[]; isWhole: boolean; shards: ShardId[] }> {
  const shards = [...new Set([request.table.state.self, ...others])];
  const answers = await Promise.all(
    shards.map((id) => request.send(id, [argv], { wantsRuns: true })),
  );
  const covered = answers.flatMap(({ runs }, at) =>
    slotsOf(runsInBlock(runs, request.base), shards[at])
  );
  const isWhole = answers.every(({ isSteady }) => isSteady) && countSlots(covered) === SLOTS &&
    countSlots(merged(covered)) === SLOTS;
  return { replies: answers.map(({ replies }) => replies[0]), answers, isWhole, shards };
}
