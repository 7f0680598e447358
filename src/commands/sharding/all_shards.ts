/** How Balsa's own cluster clients handle a command that, over RESP, covers only one shard. */
interface Coverage {
  /**
   * The HTTP gateway merges the replies of all shards, scans the shards one after another, flushes
   * them, or repeats this shard's change on the others.
   */
  readonly http?: "join" | "scan" | "flush" | "repeat";
  /** `balsa cli` repeats the change on the other shards, or notes that it covers one shard. */
  readonly cli?: "repeat" | "note";
}

const COMMANDS: Readonly<Record<string, Coverage>> = {
  "dbsize": { http: "join", cli: "note" },
  "keys": { http: "join", cli: "note" },
  "randomkey": { http: "join" },
  "scannames": { http: "join" },
  // Only with the section "keyspace".
  "info": { http: "join" },
  "script|exists": { http: "join" },
  "tenant|list": { http: "join" },
  "scan": { http: "scan", cli: "note" },
  "flushdb": { http: "flush", cli: "note" },
  "flushall": { http: "flush", cli: "note" },
  "save": { cli: "note" },
  "bgsave": { cli: "note" },
  "script|load": { http: "repeat" },
  "script|flush": { http: "repeat" },
  "function|load": { http: "repeat", cli: "note" },
  "function|delete": { http: "repeat", cli: "note" },
  "function|flush": { http: "repeat", cli: "note" },
  "function|restore": { http: "repeat", cli: "note" },
  "acl|setuser": { http: "repeat", cli: "repeat" },
  "acl|deluser": { http: "repeat", cli: "repeat" },
  // The gateway repeats all cluster-wide parameters; `balsa cli` repeats only requirepass.
  "config|set": { http: "repeat", cli: "repeat" },
};

/** The commands that concern all shards, by their names in the table of commands. */
export const FOR_ALL_SHARDS: ReadonlyMap<string, Coverage> = new Map(Object.entries(COMMANDS));
