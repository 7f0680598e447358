import { existsSync } from "node:fs";
import process from "node:process";
import { messageOf } from "../src/base/errors.ts";
import type { Recovery as OpenRecovery, RecoverySummary } from "../src/node/recover.ts";
import { replacementLine } from "./backups/texts.ts";
import { type FlagTable, parseCommandLine, switchFlag } from "./flags.ts";
import { SERVE_FLAGS } from "./serve/flags.ts";
import { dataDirectoryIn } from "./serve/volume.ts";
import { keepOwner } from "./keep_owner.ts";
import { UsageError } from "./usage_error.ts";
import { askToContinue } from "./confirm.ts";

const RECOVER_FLAGS = {
  data: SERVE_FLAGS.data,
  "force-new-cluster": switchFlag("make this node the only member of a new cluster"),
  yes: switchFlag("skip the confirmation (implied without a terminal)"),
  "sqlite-driver": SERVE_FLAGS["sqlite-driver"],
} as const satisfies FlagTable;

const HELP = `Usage: balsa recover --force-new-cluster [FLAGS]

Use this when the majority of a cluster is permanently lost. It makes one remaining node the
only member of a new cluster, with the data that it has. Stop the node first. If several
nodes remain, use the one with the highest last index, shown before the confirmation.
If the old majority comes back, it stops serving when it reaches the new cluster.`;

/** `balsa recover`. Returns the exit code. */
export async function recover(args: readonly string[]): Promise<number> {
  const { settings, positionals } = parseCommandLine(RECOVER_FLAGS, {
    args,
    environment: process.env,
    helpText: HELP,
  });
  if (positionals.length > 0) throw new UsageError(`recover takes flags only: ${positionals[0]}`);
  if (!settings["force-new-cluster"]) {
    throw new UsageError("recover needs --force-new-cluster (balsa recover --help says when)");
  }
  if (!existsSync(settings.data)) throw new UsageError(`--data: there is no ${settings.data}`);
  keepOwner(settings.data);
  const { Recovery } = await import("../src/node/recover.ts");
  let recovery: OpenRecovery | undefined;
  try {
    recovery = await Recovery.open(dataDirectoryIn(settings.data), settings["sqlite-driver"]);
    for (const line of consequences(recovery.summary)) console.log(line);
    if (!settings.yes && process.stdin.isTTY && !await askToContinue()) {
      console.log("nothing was changed");
      return 1;
    }
    const clusterId = recovery.forceNewCluster();
    console.log(
      `done: new cluster ${clusterId}, its only member is node ${recovery.summary.nodeId}`,
    );
    console.log(`start it:  balsa serve --data ${settings.data} (and its other flags)`);
    if (recovery.summary.shard !== undefined) console.log(replacementLine(recovery.summary.shard));
    return 0;
  } catch (error) {
    if (settings["sqlite-driver"] === "auto" && (error as Error).name === "SqliteTooOldError") {
      const { findOtherRuntime, runElsewhere } = await import("./serve/other_runtime.ts");
      const runtime = findOtherRuntime(process.argv[1]);
      if (runtime !== undefined) return runElsewhere(runtime, ["recover", ...args]);
    }
    console.error(`balsa: ${messageOf(error)}`);
    return 1;
  } finally {
    await recovery?.close();
  }
}

function consequences(summary: RecoverySummary): string[] {
  const { clusterId, nodeId, members, commit, lastIndex } = summary;
  const others = members.filter(({ id }) => id !== nodeId);
  const unconfirmed = lastIndex - commit;
  return [
    `node ${nodeId} of cluster ${clusterId}`,
    `other members: ${others.map(({ id, address }) => `${id} (${address})`).join(", ") || "none"}`,
    `last index ${lastIndex}, known to be committed: ${commit}`,
    "",
    "What this means:",
    "- Lost: every write that never reached this node, even if it was acknowledged.",
    unconfirmed === 0
      ? "- Kept: all data on this node."
      : `- Kept: all data on this node. Its last ${unconfirmed} entries are applied, although ` +
        "they\n  may not have been acknowledged.",
    "- The other members belong to the old cluster, and stop serving when they reach this node:",
    "  wipe their data directories, then let them join with --join.",
    "",
  ];
}
