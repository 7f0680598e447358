import { serverAddress } from "../client/server_address.ts";
import { Progress } from "../data/progress.ts";
import { parseCommandLine, type Settings } from "../flags.ts";
import { keepOwner } from "../keep_owner.ts";
import { UsageError } from "../usage_error.ts";
import { RESTORE_FLAGS } from "./flags.ts";
import { restoreKeys } from "./restore_keys.ts";
import { type BackupSource, restoreSource, sourceOf } from "./source.ts";
import { withSqlite } from "../with_sqlite.ts";
import { parseClientCommandLine } from "../client_command_line.ts";
import { replacementLine, restoredShardsText, timeText } from "./texts.ts";

type RestoreSettings = Settings<typeof RESTORE_FLAGS>;

const HELP = `Usage: balsa restore FROM [FLAGS]

Restores a backup to a new data directory. FROM is a file from balsa backup, or a location of
continuous backups, which allows point-in-time restore (see balsa backups). balsa serve
--data DIR then runs a new cluster of one node; others may join it. The directory must be new
or empty. A sharded cluster gets one directory for each shard below it.

With --key, only matching keys are restored, into the running cluster at --host and --port.
Existing keys stay, unless you pass --yes. --key '*' also creates missing search indexes.

With --tenant, that tenant of the running cluster is replaced atomically: its keys, indexes and
functions. A tenant that was removed is created again. With --key too, only those keys change.
Without a terminal, replacing a tenant needs --yes.`;

/** `balsa restore FROM`. Returns the exit code. */
export async function restore(args: readonly string[]): Promise<number> {
  const { settings, positionals } = await parseClientCommandLine(RESTORE_FLAGS, {
    args,
    mixed: true,
    helpText: HELP,
  });
  const [from] = positionals;
  if (positionals.length !== 1) {
    throw new UsageError("restore takes one backup: balsa restore FROM --data DIR");
  }
  if (settings.db !== undefined && settings.key === undefined) {
    throw new UsageError("--db: only with --key");
  }
  if (settings.tenant !== undefined && hasDataFlag(args)) {
    throw new UsageError("--tenant: only into a running cluster; --data restores all tenants");
  }
  const source = sourceOf(from, settings);
  const run = () => {
    if (settings.key !== undefined) return restoreKeys(source, settings);
    if (settings.tenant !== undefined) return restoreTenant(source, settings);
    return restoreAll(source, settings);
  };
  const errorPrefix = `cannot restore ${from}`;
  return await withSqlite(settings["sqlite-driver"], ["restore", ...args], run, errorPrefix);
}

/** Whether the command line itself has --data. */
function hasDataFlag(args: readonly string[]): boolean {
  const flags = { ...RESTORE_FLAGS, data: { ...RESTORE_FLAGS.data, default: undefined } };
  return parseCommandLine(flags, { args, mixed: true }).settings.data !== undefined;
}

async function restoreAll(source: BackupSource, settings: RestoreSettings): Promise<number> {
  keepOwner(settings.data);
  const progress = new Progress();
  try {
    const result = await restoreSource(source, settings.data, settings, progress);
    const { clusterId, index, timeMs, shard, shards } = result;
    progress.clear();
    if (shards !== undefined) {
      console.log(restoredShardsText(shards));
      return 0;
    }
    console.log(`data of ${timeText(timeMs)}, index ${index}, are in ${settings.data}`);
    console.log(`new cluster ${clusterId}; start it:  balsa serve --data ${settings.data}`);
    if (shard !== undefined) console.log(replacementLine(shard));
    return 0;
  } finally {
    progress.clear();
  }
}

async function restoreTenant(source: BackupSource, settings: RestoreSettings): Promise<number> {
  const { TenantRestore } = await import("./restore_tenant.ts");
  await new TenantRestore({
    name: settings.tenant!,
    address: serverAddress({ ...settings, key: settings["cert-key"] }),
    isConfirmed: settings.yes,
  }).run(source, settings);
  return 0;
}
