import { type Bytes, toBuffer } from "../../src/base/bytes.ts";
import { sizeText } from "../../src/base/size_text.ts";
import type { SlotRange } from "../../src/base/slots.ts";
import type { ShardsStatus } from "../../src/commands/shards_view.ts";
import { hashSlotsIn, isSpreadBlock } from "../../src/base/placement.ts";
import { EncryptedOutput } from "../../src/node/backups/backup_file.ts";
import { SHARDS_MAGIC } from "../../src/node/backups/copy_file.ts";
import type { RespClient } from "../client/resp_client.ts";
import { serverAddress } from "../client/server_address.ts";
import type { Progress } from "../data/progress.ts";
import { type SaveSettings, saveToFile } from "../data/save_to_file.ts";
import type { Output } from "../data/write_whole.ts";
import type { Settings } from "../flags.ts";
import { readKeys } from "../serve/backup_config.ts";
import { readEachShard, shardJson } from "../client/shards/each_shard.ts";
import { dialAs, ShardClients } from "../client/shards/shard_clients.ts";
import { allSlotsOf } from "../shards/tenant_plan.ts";
import { BACKUP_FLAGS } from "./flags.ts";
import {
  acceptShards,
  awaitWrites,
  copyChunks,
  CopyError,
  copyRefusal,
} from "../data/read_copy.ts";

const HELP = `Usage: balsa backup FILE [FLAGS]

Writes a consistent copy of a running node's data to a file, including all earlier writes.
The node keeps serving. balsa restore FILE creates a new cluster from the file.
Shards are copied one after the other, so a spread tenant needs --allow-non-atomic.
The file is encrypted with --backup-key-file, or with the key that --config names.`;

/** `balsa backup FILE`. Returns the exit code. */
export function backup(args: readonly string[]): Promise<number> {
  return saveToFile({
    name: "backup",
    operand: "FILE",
    helpText: HELP,
    flags: BACKUP_FLAGS,
    noDatabaseReason: "a backup has all databases",
    write: writeBackup,
    report: ({ what, bytes }, path, seconds) =>
      console.log(`data ${what} saved to ${path} (${sizeText(bytes)}, ${seconds} s)`),
  }, args);
}

interface SavedCopy {
  /** Completes the sentence "data … saved to FILE". */
  readonly what: string;
  readonly bytes: number;
}

async function writeBackup(
  client: RespClient,
  file: Output,
  progress: Progress,
  settings: Settings<typeof BACKUP_FLAGS>,
): Promise<SavedCopy> {
  const keyFile = settings["backup-key-file"];
  if (keyFile === undefined) return await copyAllShards(client, file, progress, settings);
  const encrypted = new EncryptedOutput(file, readKeys(keyFile));
  const { what, bytes } = await copyAllShards(client, encrypted, progress, settings);
  await encrypted.end();
  return { what: `${what}, encrypted,`, bytes };
}

async function copyAllShards(
  client: RespClient,
  file: Output,
  progress: Progress,
  settings: SaveSettings,
): Promise<SavedCopy> {
  const clients = await ShardClients.of(client, dialAs(serverAddress(settings)));
  if (clients === undefined) return await copyShard(client, file, progress, settings);
  const before = await shardJson<ShardsStatus>(client, "STATUS");
  acceptShards(slotsOfSpreadTenants(before), settings);
  await file.write(toBuffer(SHARDS_MAGIC));
  let bytes = SHARDS_MAGIC.length;
  await readEachShard(clients, async (shard) => {
    progress.beginPhase();
    bytes += (await copyShard(shard, file, progress, settings)).bytes;
  }, "cluster");
  throwIfReplaced(before, await shardJson<ShardsStatus>(client, "STATUS"));
  return { what: "of all shards", bytes };
}

/** For each spread tenant, the slots that each shard has of it. */
function slotsOfSpreadTenants({ shards, placement, tenants }: ShardsStatus): SlotRange[][][] {
  const blocks = new Set(tenants?.map(({ block }) => block) ?? [0]);
  return [...blocks].filter((block) => isSpreadBlock(placement, block))
    .map((block) => shards.map((shard) => hashSlotsIn(allSlotsOf(shard), block)));
}

/** A tenant that was replaced meanwhile may have only a part of its new data in the file. */
function throwIfReplaced(before: ShardsStatus, { tenants = [] }: ShardsStatus): void {
  const blocks = new Map(before.tenants?.map(({ name, block }) => [name, block]));
  const replaced = tenants.find(({ name, block }) => (blocks.get(name) ?? block) !== block);
  if (replaced === undefined) return;
  throw new CopyError(`tenant ${replaced.name} was replaced meanwhile: run the command again`);
}

async function copyShard(
  client: RespClient,
  file: Output,
  progress: Progress,
  settings: SaveSettings,
): Promise<SavedCopy> {
  await awaitWrites(client, settings);
  const opened = await client.call("RAFT.BACKUP");
  if (!Array.isArray(opened)) throw copyRefusal(opened);
  const [id, bytes, index] = opened as [Bytes, number, number];
  let writtenBytes = 0;
  for await (const chunk of copyChunks(client, id, bytes)) {
    await file.write(toBuffer(chunk));
    writtenBytes += chunk.length;
    progress.update(writtenBytes / bytes, sizeText(writtenBytes));
  }
  return { what: `up to index ${index}`, bytes };
}
