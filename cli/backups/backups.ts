import { messageOf } from "../../src/base/errors.ts";
import { sizeText } from "../../src/base/size_text.ts";
import type { ListedChain } from "../../src/node/backups/overview.ts";
import type { ShardSet } from "../../src/node/backups/shard_sets.ts";
import { parseClientCommandLine } from "../client_command_line.ts";
import { formatTable } from "../format_table.ts";
import { UsageError } from "../usage_error.ts";
import { BACKUPS_FLAGS } from "./flags.ts";
import { sourceOf } from "./source.ts";
import { timeText } from "./texts.ts";

const HELP = `Usage: balsa backups FROM [FLAGS]

Lists the time ranges, log indexes and sizes that can be restored from a backup location
(the value of --backup-to).`;

/** `balsa backups FROM`. Returns the exit code: 1 if there is none, or a shard has none. */
export async function backups(args: readonly string[]): Promise<number> {
  const { settings, positionals } = await parseClientCommandLine(BACKUPS_FLAGS, {
    args,
    mixed: true,
    helpText: HELP,
  });
  const [from] = positionals;
  if (positionals.length !== 1) {
    throw new UsageError("backups takes a backup location: balsa backups FROM");
  }
  const source = sourceOf(from, settings);
  if ("file" in source) throw new UsageError(`${from} is a file: balsa backup-check reads it`);
  const { openBackups } = await import("../../src/node/backups/open_store.ts");
  const { listBackups } = await import("../../src/node/backups/overview.ts");
  const { groupClusters, noBackupText } = await import("../../src/node/backups/shard_sets.ts");
  try {
    const objects = await openBackups(source);
    // `locked` has the chains that no given key decrypts, and each of `sets` is a sharded cluster.
    const { backups, locked } = await listBackups(objects);
    const { sets } = await groupClusters(objects);
    for (const { cluster, number, reason } of locked) {
      console.error(`balsa: cannot read chain ${number} of cluster ${cluster}: ${reason}`);
    }
    if (backups.length === 0 && locked.length > 0) return 1;
    const listedChains = backups.map((chain) => ({
      ...chain,
      shardOf: sets.find(({ stored }) => stored.includes(chain.cluster))?.id,
    }));
    const texts = [...backups.map(chainText), ...sets.map((set) => shardsText(set, backups))];
    if (settings.json) console.log(JSON.stringify(listedChains, null, 2));
    else if (backups.length > 0) console.log(texts.join("\n\n"));
    const shardsWithoutBackup = sets.flatMap(({ shards }) => shards)
      .filter((id) => ![...backups, ...locked].some(({ cluster }) => cluster === id));
    for (const id of shardsWithoutBackup) console.error(`balsa: ${noBackupText(id)}`);
    if (backups.length > 0) return shardsWithoutBackup.length === 0 ? 0 : 1;
    console.error(`balsa: there is no backup in ${from}`);
  } catch (error) {
    console.error(`balsa: cannot read ${from}: ${messageOf(error)}`);
  }
  return 1;
}

function shardsText({ id, shards, stored }: ShardSet, chains: readonly ListedChain[]): string {
  const rows = [...new Set([...shards, ...stored])].map((shard) => {
    const last = chains.findLast(({ cluster }) => cluster === shard);
    const range = last ? [timeText(last.from.time), timeText(last.to.time)] : ["no backup", ""];
    return [shards.includes(shard) ? shard : `${shard} (former)`, ...range];
  });
  return [
    `sharded cluster ${id}: balsa restore takes these together`,
    "",
    formatTable([["shard", "from", "to"], ...rows]),
  ].join("\n");
}

function chainText({ cluster, chain, ranges, storedBytes, snapshots }: ListedChain): string {
  const rows = snapshots.map(({ index, time, bytes, storedBytes }) => [
    timeText(time),
    String(index),
    sizeText(bytes),
    sizeText(storedBytes),
  ]);
  return [
    `cluster ${cluster}: ${sizeText(storedBytes)} stored in chain ${chain}`,
    ...ranges.map(({ from, to }) =>
      `any moment from ${timeText(from.time)} (index ${from.index}) ` +
      `to ${timeText(to.time)} (index ${to.index})`
    ),
    "",
    formatTable([["snapshot of", "index", "data", "stored"], ...rows]),
  ].join("\n");
}
