import type { RunnableCommand } from "../command.ts";

/**
 * Who may run a command in a tenant: any client, one that may write, an administrator after
 * TENANT USE, or nobody.
 */
export type TenantPermission = "read" | "write" | "administrator" | "none";

/**
 * Classifies all local commands, and the data commands whose table entries name no keys. A line
 * that begins with a container, such as `config|`, lists its subcommands. A command that tenants
 * may run must reach shared state only through the selected database or the tenant's NodeView.
 */
const PERMISSIONS: Readonly<Record<TenantPermission, readonly string[]>> = {
  read: [
    "ping echo auth hello quit reset select info time lolwut wait waitaof role monitor lastsave",
    "command readonly readwrite asking multi exec discard watch unwatch",
    "subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe",
    "client| id getname setname setinfo capa info list no-touch consistency durability reply tracking",
    "client| caching getredir trackinginfo maint_notifications",
    "command| count docs getkeys getkeysandflags info list",
    "acl| cat genpass whoami users list getuser",
    "script| kill debug show exists",
    "function| kill list stats dump",
    "config| get",
    "module| list",
    "slowlog| get len",
    "memory| doctor malloc-stats purge stats",
    "sentinel| get-master-addr-by-name masters master replicas slaves sentinels ckquorum myid",
    "sentinel| get-primary-addr-by-name primaries primary",
    "cluster| info keyslot myid myshardid nodes replicas shards slaves slots",
    "cluster| countkeysinslot getkeysinslot slot-stats getslotmigrations",
    "pubsub| channels numsub numpat shardchannels shardnumsub",
    "himport| prepare discard discardall",
    "eval_ro evalsha_ro fcall_ro randomkey dbsize keys scan scannames vsim vlinks",
    "ft._list ft.info ft.search ft.aggregate ft.hybrid ft.cursor ft.tagvals",
    "search.listaliases search.listindexes search.describe search.waitindexing",
    "search.query search.count search.aggregate",
  ],
  write: [
    "publish spublish idempotent eval evalsha fcall flushdb flushall swapdb sflush",
    "msetex lmpop blmpop zmpop bzmpop xreadgroup",
    "client| kill unblock",
    "script| load flush",
    "function| load delete flush restore",
    "config| set resetstat",
    "slowlog| reset",
    "ft.create ft.alter ft.dropindex ft.drop ft.aliasadd ft.aliasupdate ft.aliasdel",
    "ft._createifnx ft._alterifnx ft._dropindexifx ft._dropifx ft._aliasaddifnx ft._aliasdelifx",
    "search.create search.drop search.reindex search.aliasadd search.aliasdel",
    // A replica only reads, but its stream and its full syncs burden the cluster as writes do.
    "psync sync replconf",
  ],
  // A live migration needs these. REPLICAOF makes the cluster connect to any address.
  administrator: ["replicaof slaveof", "client| pause unpause"],
  none: [
    "shutdown save bgsave bgrewriteaof failover migrate",
    "debug pfselftest raft.transfer_leader raft.snapshot raft.backup",
    "client| no-evict",
    "acl| setuser deluser dryrun load save log resttoken",
    "config| rewrite",
    "commandlog| get len reset",
    "hotkeys| start stop get reset",
    "latency| doctor graph histogram history latest reset",
    "raft.cluster| clear init join resume status verify",
    "raft.node| add list promote remove",
    "raft.shard| add dependents fix keepwhole move moves remove sizes spread status sync",
    "cluster| migrateslots cancelslotmigrations",
    "sentinel| failover reset pending-scripts flushconfig monitor remove set",
    "cluster| count-failure-reports failover links saveconfig addslots addslotsrange bumpepoch",
    "cluster| delslots delslotsrange flushslots forget meet replicate reset set-config-epoch setslot",
    "tenant| add list set rotate revoke remove replace use",
  ],
};

const BY_NAME = new Map<string, TenantPermission>();
for (const [permission, lines] of Object.entries(PERMISSIONS)) {
  for (const names of lines.map((line) => line.split(" "))) {
    const container = names[0].endsWith("|") ? names.shift() : "";
    for (const name of names) BY_NAME.set(container + name, permission as TenantPermission);
  }
}

/** Undefined for a command that is not classified yet, which no tenant may run. */
export function tenantPermission(command: RunnableCommand): TenantPermission | undefined {
  const { name, path, keys, findKeys, needsAllKeys } = command;
  if (path === "local" && command.slicesOf !== undefined) return "read";
  // A data command with keys needs the permission that its path names. DEBUG OBJECT and DEBUG
  // DIGEST count as such reads.
  if (path !== "local" && (keys !== undefined || findKeys !== undefined || name === "debug")) {
    return path;
  }
  // A read that may use any key, such as TS.MRANGE, is allowed, as it sees only the tenant's keys.
  if (path === "read" && needsAllKeys !== undefined) return BY_NAME.get(name) ?? path;
  return BY_NAME.get(name) ?? (name.endsWith("|help") ? "read" : undefined);
}
