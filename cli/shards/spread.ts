import process from "node:process";
import { utf8Decode } from "../../src/base/bytes.ts";
import { hasSlot, SLOTS } from "../../src/base/slots.ts";
import type { Dependents, ShardsStatus, ShardStatus } from "../../src/commands/shards_view.ts";
import { AnswerError } from "../admin/cluster_client.ts";
import { askToContinue } from "../confirm.ts";
import { retryTransient, type ShardAdmin } from "./shard_admin.ts";
import { allSlotsOf } from "./tenant_plan.ts";

/** A tenant's block of slots, and its shard unless it is spread. Throws AnswerError. */
export function locateTenant(
  { shards, placement, tenants }: ShardsStatus,
  name: string,
): { readonly block: number; readonly home: ShardStatus | undefined } {
  if (tenants === undefined) {
    throw new AnswerError("The cluster has only one shard: balsa shard add adds a second one");
  }
  const { block } = tenants.find((each) => each.name === name) ?? {};
  if (block === undefined) {
    throw new AnswerError(`No such tenant '${name}': balsa tenant list shows all`);
  }
  const isWhole = placement !== undefined && !placement.spread.includes(block);
  return {
    block,
    home: shards.find((each) => isWhole && hasSlot(allSlotsOf(each), block * SLOTS)),
  };
}

/** What would stop working if a whole tenant were spread, one line each. */
export async function lossesOfSpreading(admin: ShardAdmin, name: string): Promise<string[]> {
  const json = await retryTransient(() => admin.call(["RAFT.SHARD", "DEPENDENTS", name]));
  const { clients, indexes, replicas, isFollowing, hasFeedReaders }: Dependents = JSON.parse(
    utf8Decode(String(json)),
  );
  return [
    clients > 0 && `connections that may lack Cluster mode, and would get errors: ${clients}`,
    indexes > 0 && `search indexes, which are dropped: ${indexes}`,
    replicas > 0 && `Redis replicas, which are disconnected: ${replicas}`,
    isFollowing && "the replication from another server, which ends",
    hasFeedReaders && "the change feed, which ends",
  ].filter((line) => line !== false);
}

export interface SpreadOptions {
  readonly yes?: boolean;
  /** How to avoid the losses, for the question and the refusal. */
  readonly alternative?: string;
}

/**
 * Makes a whole tenant a Redis Cluster. If that would end anything, it asks first, or else needs
 * `yes`. Throws ConnectionError or AnswerError.
 */
export async function spreadTenant(
  admin: ShardAdmin,
  name: string,
  { yes, alternative = "" }: SpreadOptions,
): Promise<void> {
  const losses = yes ? [] : await lossesOfSpreading(admin, name);
  if (losses.length > 0) {
    const notice = [
      `This spreads ${
        name === "default" ? "the default tenant" : `tenant ${name}`
      } for as long as there are several shards. ` +
      "Its clients then need Cluster mode, and one hash tag for the keys of a command. It affects:",
      ...losses.map((line) => `- ${line}`),
      ...alternative === "" ? [] : [alternative],
    ].join("\n");
    if (!process.stdin.isTTY) {
      throw new AnswerError(`${notice}\nNothing was changed: --yes confirms it`);
    }
    console.error(notice);
    if (!await askToContinue(process.stderr)) throw new AnswerError("nothing was changed");
  }
  await retryTransient(() => admin.call(["RAFT.SHARD", "SPREAD", name]));
}
