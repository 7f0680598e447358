import process from "node:process";
import { utf8Encode } from "../../src/base/bytes.ts";
import type { ShardId } from "../../src/commands/shards_view.ts";
import { shortShardId } from "../../src/base/placement.ts";
import { AnswerError } from "../admin/cluster_client.ts";
import { askToContinue } from "../confirm.ts";
import { parseAddress } from "../peer_address.ts";
import type { ShardRequest } from "./actions.ts";
import { findShard, hasAddress, probe } from "./find_shard.ts";
import { differenceLines } from "./report.ts";
import { retryTransient, type ShardAdmin } from "./shard_admin.ts";

/** The timeout of a replacement. It is long, because a copy first scans all its keys. */
const REPLACE_TIMEOUT_MS = 600_000;
const FULL_SHARD_ID = /^[0-9a-f]{32}$/;

/** `balsa shard add`. */
export async function add(request: ShardRequest): Promise<object> {
  const { admin, operands, options, print } = request;
  const addresses = await Promise.all(operands.map((each) => peerAddressOf(admin, each)));
  if (options.replace !== undefined) return await replace(request, addresses);
  const [address] = addresses;
  const { shards } = await admin.status();
  const id = await addShard(admin, address);
  await admin.awaitAgreement();
  const existing = shards.find((shard) => shard.id === id);
  const name = `shard ${shortShardId(id)} at ${address}`;
  if (existing === undefined) {
    print(`${name} was added without slots: balsa shard rebalance gives it tenants and slots`);
  } else print(`${name} is ${existing.status ? "already part of the cluster" : "connected again"}`);
  differenceLines(await admin.status()).forEach((line) => print(line));
  return { id, added: existing === undefined };
}

/**
 * Adds the cluster with this peer address, unless it is a shard already. Returns its id. Throws
 * ConnectionError or AnswerError.
 */
export async function addShard(admin: ShardAdmin, address: string): Promise<ShardId> {
  try {
    const request = ["RAFT.SHARD", "ADD", utf8Encode(address)];
    return String(await retryTransient(() => admin.call(request)));
  } catch (error) {
    if (!(error instanceof AnswerError && /belongs to (this )?shard/.test(error.message))) {
      throw error;
    }
    // The connected node may belong to the added shard. Skip the first shard: it was never added.
    const added = (await admin.status()).shards.slice(1).find((shard) =>
      hasAddress(shard, parseAddress(address)!)
    );
    if (added === undefined) throw error;
    return added.id;
  }
}

async function replace(request: ShardRequest, addresses: readonly string[]): Promise<object> {
  const { admin, options, print } = request;
  const { shards } = await admin.status();
  // An unfinished replacement is repeated with an id that is no longer listed.
  const lostIds = await Promise.all(
    options.replace!.split(" ").map(async (name) =>
      FULL_SHARD_ID.test(name) ? name : (await findShard(shards, name, admin.address)).id
    ),
  );
  await confirm(
    request,
    [
      ...lostIds.map((id, at) => `The cluster at ${addresses[at]} takes the slots of shard ${id}.`),
      "Keys that it lacks are lost, and the old nodes must never start again.",
      "To repeat this command after an interruption, give --replace that whole id.",
    ].join("\n"),
  );
  const pairs = lostIds.flatMap((id, at) => [utf8Encode(addresses[at]), "REPLACE", id]);
  const id = await admin.call(["RAFT.SHARD", "ADD", ...pairs], REPLACE_TIMEOUT_MS * lostIds.length);
  await admin.awaitAgreement();
  for (const each of lostIds) print(`shard ${shortShardId(each)} is replaced`);
  differenceLines(await admin.status()).forEach((line) => print(line));
  return { id, replaced: lostIds };
}

/**
 * Resolves a client address to a peer address. An address that does not speak RESP is taken as a
 * peer address, which only the nodes need to reach.
 */
async function peerAddressOf(admin: ShardAdmin, operand: string): Promise<string> {
  const node = await probe({ ...admin.address, ...parseAddress(operand) });
  return node?.members.find(({ id }) => id === node.nodeId)?.address ?? operand;
}

/** Asks on a terminal, unless --yes is given. Throws AnswerError after a refusal. */
export async function confirm({ options, print }: ShardRequest, notice: string): Promise<void> {
  if (options.yes || !process.stdin.isTTY) return print(notice);
  console.error(notice);
  if (!await askToContinue(process.stderr)) throw new AnswerError("nothing was changed");
}
