import type { Bytes } from "../../base/bytes.ts";

/** How the audit log records a command. */
export interface AuditedCommand {
  readonly event: string;
  /** The arguments that identify the command's target. They are never secrets, keys or values. */
  readonly target: (argv: readonly Bytes[]) => readonly Bytes[];
}

const none = (): readonly Bytes[] => [];
const words = (from: number, to?: number) => (argv: readonly Bytes[]) => argv.slice(from, to);
const parameters = (argv: readonly Bytes[]) => argv.filter((_, at) => at >= 2 && at % 2 === 0);

/** A restore sends a command for each key, so these lines are summarized. */
export const KEYS_RESTORED = "keys restored";
export const DATA_DOWNLOADED = "data downloaded";

const ROWS: readonly (readonly [event: string, names: string, AuditedCommand["target"]])[] = [
  ["users changed", "acl|setuser", words(2, 3)],
  ["users changed", "acl|deluser", words(2)],
  ["users changed", "acl|load acl|save", none],
  ["token issued", "acl|resttoken", words(2, 3)],
  ["tenant changed", "tenant|add tenant|set tenant|rotate tenant|revoke", words(2, 3)],
  ["tenant changed", "tenant|remove tenant|replace", words(2, 4)],
  ["tenant entered", "tenant|use", words(2, 3)],
  ["settings changed", "config|set", parameters],
  [
    "settings changed",
    "config|rewrite raft.cluster|clear raft.cluster|resume raft.shard|sync",
    none,
  ],
  ["settings changed", "replicaof slaveof", words(1, 3)],
  ["members changed", "raft.node|add raft.node|promote raft.node|remove", words(2, 4)],
  ["members changed", "raft.cluster|join raft.shard|add raft.shard|remove", words(2, 3)],
  ["slots changed", "raft.shard|fix cluster|migrateslots cluster|cancelslotmigrations", none],
  ["leader changed", "raft.transfer_leader failover cluster|failover sentinel|failover", none],
  ["data flushed", "flushall flushdb sflush function|flush script|flush", none],
  ["databases swapped", "swapdb", words(1, 3)],
  ["index dropped", "ft.dropindex ft.drop ft._dropindexifx ft._dropifx search.drop", words(1, 2)],
  [DATA_DOWNLOADED, "raft.backup sync psync", none],
  [KEYS_RESTORED, "restore restore-asking restorepart", none],
  ["functions restored", "function|restore", none],
];

/** The audited commands, by full name, such as "acl|setuser". */
export const AUDITED_COMMANDS: ReadonlyMap<Bytes, AuditedCommand> = new Map(
  ROWS.flatMap(([event, names, target]) =>
    names.split(" ").map((name) => [name, { event, target }])
  ),
);
