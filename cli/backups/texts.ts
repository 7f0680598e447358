// Messages that tell the user how to start restored shards.
import { countSlots } from "../../src/base/slots.ts";
import { shortShardId } from "../../src/base/placement.ts";
import type { ShardDirectory } from "../../src/node/restores/shards/restore_shards.ts";
import { formatTable } from "../format_table.ts";
import { namesText } from "../shards/report.ts";

/** Describes a restored cluster, and the commands that start it. */
export function restoredShardsText(shards: readonly ShardDirectory[]): string {
  const rows = shards.map(({ from, clusterId, slots, tenants, timeMs, index, path }) => [
    shortShardId(from),
    shortShardId(clusterId),
    String(countSlots(slots)),
    timeText(timeMs),
    String(index),
    path,
    namesText(tenants),
  ]);
  return [
    formatTable([
      ["shard", "new ID", "slots", "data of", "index", "directory", "tenants"],
      ...rows,
    ]),
    "",
    `new cluster of ${shards.length} shards; start each on its own machine or ports, with the same cluster secret:`,
    ...shards.map(({ path }) => `  balsa serve --data ${path}`),
    "then connect them, with the client address of the first and the peer address of each other:",
    ...shards.slice(1).map((_, at) => `  balsa shard add HOST${at + 2}:PEERPORT -h HOST1 -p PORT`),
  ].join("\n");
}

/** The command that adds a restored copy of one shard back to its cluster. */
export function replacementLine(shard: string): string {
  return `then, on a live shard:  balsa shard add HOST:PEERPORT --replace ${shard}`;
}

/** Formats a time as `2026-05-04 13:07:09.120Z`, in UTC, which `--at` accepts unchanged. */
export function timeText(time: number | string): string {
  return new Date(time).toISOString().replace("T", " ");
}
