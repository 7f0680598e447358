import { countSlots } from "../../src/base/slots.ts";
import type { Verification } from "../../src/commands/server/verification.ts";
import { type ShardsStatus, wholeTenantNames } from "../../src/commands/shards_view.ts";
import { allSlots, shortShardId } from "../../src/base/placement.ts";
import { AnswerError } from "../admin/cluster_client.ts";
import { ConnectionError } from "../client/resp_client.ts";
import type { PeerAddress } from "../peer_address.ts";
import { slotsText, tenantsText } from "../../src/server/features/shards/problems.ts";
import { moveLines } from "./report.ts";
import type { ShardAdmin } from "./shard_admin.ts";
import { allSlotsOf } from "./tenant_plan.ts";
import { hasEachSlotOnce } from "../client/shards/topology.ts";

/** A result of `balsa verify`: fields for --json, lines for the terminal. */
export interface VerifyOutcome {
  readonly fields: Pick<Verification, "result"> & Readonly<Record<string, unknown>>;
  readonly lines: readonly string[];
}

/** Verifies each shard at one of its nodes, and that every slot has one owner. */
export async function verifyShards(
  admin: ShardAdmin,
  verifyAt: (node: PeerAddress) => Promise<VerifyOutcome>,
): Promise<VerifyOutcome> {
  const status = await admin.status();
  const { shards } = status;
  const listed = await admin.refreshShards();
  const verified = await Promise.all(shards.map(async (shard) => {
    const { id, slots, moves, error } = shard;
    const tenants = wholeTenantNames(status, allSlotsOf(shard));
    const nodes = listed.find(({ name }) => name === shortShardId(id))?.nodes ?? [];
    const { fields, lines } = error === undefined
      ? await verifyAtAny(nodes, verifyAt)
      : unverified(error);
    return {
      fields: { id, slots, moves, ...fields },
      lines: [
        `shard ${shortShardId(id)}: ${slotsText(slots)}` +
        (tenants.length === 0 ? "" : `, ${tenantsText(tenants)}`),
        ...lines.map((line) => `  ${line}`),
      ],
    };
  }));
  // Check twice, because shards answer at different moments, and a whole move may lie in between.
  const isMisowned = hasWrongOwners(status) && hasWrongOwners(await admin.status());
  const results = verified.map(({ fields }) => fields.result);
  const intactCount = results.filter((each) => each === "ok").length;
  let result: Verification["result"] = intactCount < shards.length ? "incomplete" : "ok";
  if (isMisowned || results.includes("failed")) result = "failed";
  const error = isMisowned ? "not every slot has exactly one owner" : undefined;
  return {
    fields: { result, error, shards: verified.map(({ fields }) => fields) },
    lines: [
      ...verified.flatMap(({ lines }) => lines),
      ...moveLines(status),
      error ?? `${intactCount} of ${shards.length} shards are verified and intact`,
    ],
  };
}

async function verifyAtAny(
  nodes: readonly PeerAddress[],
  verifyAt: (node: PeerAddress) => Promise<VerifyOutcome>,
): Promise<VerifyOutcome> {
  let reason = "no address is known";
  for (const node of nodes) {
    try {
      return await verifyAt(node);
    } catch (error) {
      if (error instanceof AnswerError) return unverified(error.message);
      if (!(error instanceof ConnectionError)) throw error;
      reason = error.message;
    }
  }
  return unverified(reason);
}

function unverified(error: string): VerifyOutcome {
  return { fields: { result: "incomplete", error }, lines: [`not verified: ${error}`] };
}

function hasWrongOwners({ shards, placement }: ShardsStatus): boolean {
  return shards.every(({ moves }) => moves?.length === 0) &&
    !hasEachSlotOnce(shards.flatMap(allSlotsOf), countSlots([allSlots(placement)]));
}
