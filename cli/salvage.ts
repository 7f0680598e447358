import process from "node:process";
import { replacementLine } from "./backups/texts.ts";
import { quoteBytes } from "./client/format_reply.ts";
import { keyCount } from "./data/tally.ts";
import { type FlagTable, parseCommandLine, switchFlag } from "./flags.ts";
import { SERVE_FLAGS } from "./serve/flags.ts";
import { dataDirectoryIn } from "./serve/volume.ts";
import { keepOwner } from "./keep_owner.ts";
import { UsageError } from "./usage_error.ts";
import { withSqlite } from "./with_sqlite.ts";

const SALVAGE_FLAGS = {
  data: { ...SERVE_FLAGS.data, help: "the damaged data directory" },
  to: { kind: SERVE_FLAGS.data.kind, help: "a new data directory", notInEnvironment: true },
  "allow-loss": switchFlag("exit with 0 although data are lost"),
  "sqlite-driver": SERVE_FLAGS["sqlite-driver"],
} as const satisfies FlagTable;

const HELP = `Usage: balsa salvage --data DAMAGED --to NEW

Copies all intact data of a stopped node into the directory of a new cluster, and lists what
is lost. DAMAGED is not changed. NEW needs free space for three times its size.
Use it only if no member and no backup has the data.`;

/** `balsa salvage`. Returns the exit code: 1 if data are lost, or no new directory was made. */
export async function salvage(args: readonly string[]): Promise<number> {
  const { settings, positionals } = parseCommandLine(SALVAGE_FLAGS, {
    args,
    environment: process.env,
    helpText: HELP,
  });
  const { data, to } = settings;
  if (positionals.length > 0 || to === undefined) {
    throw new UsageError("usage: balsa salvage --data DAMAGED --to NEW");
  }
  keepOwner(data);
  keepOwner(to, data);
  return await withSqlite(settings["sqlite-driver"], ["salvage", ...args], async (name) => {
    const { salvage } = await import("../src/node/restores/salvage.ts");
    const { createLogger } = await import("../src/server/log.ts");
    const { keys, lostKeys, doubtedKeys, otherLosses, shard } = await salvage({
      from: dataDirectoryIn(data),
      to,
      driverName: name,
      logger: createLogger({ level: "error", format: "text" }),
    });
    for (const { place, key, isRewritten } of lostKeys) {
      const note = isRewritten ? " (later writes have created it again: check its value)" : "";
      console.log(`lost: key ${quoteBytes(key)} of ${place}${note}`);
    }
    for (const { place, key } of doubtedKeys) {
      console.log(`check: key ${quoteBytes(key)} of ${place}, whose last writes may count twice`);
    }
    for (const loss of otherLosses) console.log(`lost: ${loss}`);
    if (lostKeys.length + otherLosses.length === 0) console.log("no loss was found");
    console.log(`salvaged ${keyCount(keys)} into a new cluster of one node`);
    console.log(`start it:  balsa serve --data ${to} (and its other flags)`);
    if (shard !== undefined) console.log(replacementLine(shard));
    const isComplete = lostKeys.length + doubtedKeys.length + otherLosses.length === 0;
    if (isComplete || settings["allow-loss"]) return 0;
    console.error(`balsa: ${to} does not have all data. --allow-loss accepts that`);
    return 1;
  }, `cannot salvage ${data}`);
}
