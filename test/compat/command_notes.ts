/** Why commands of Redis are not offered; a container's reason holds for its subcommands. */
export const NOT_OFFERED: Readonly<Record<string, string>> = {
  "module|load": "there are no modules",
  "module|loadex": "there are no modules",
  "module|unload": "there are no modules",
  "pfdebug": "of Redis's own tests",
  "pfselftest": "of Redis's own tests",
  "cluster|migration": "one shard has all slots",
  "cluster|syncslots": "one shard has all slots",
  "trimslots": "one shard has all slots",
};

/** What lacks of commands that are offered. */
export const PARTIAL: Readonly<Record<string, string>> = {
  "arinfo": "slices are computed from the elements",
  "cluster": "one shard has all slots; members change by RAFT.NODE",
  "cluster|slot-stats": "only key-count, for which it reads all keys",
  "bgrewriteaof": "answers as if done: nothing is left to save",
  "config|get": "the parameters that mean something here",
  "config|rewrite": "the file is JSON, and needs --config",
  "config|set": "the parameters that mean something here",
  "debug": "the subcommands that mean something here: DEBUG HELP",
  "failover": "refused: see RAFT.TRANSFER_LEADER",
  "script|debug": "there is no debugger: only NO",
  "memory|doctor": "points to INFO",
  "memory|malloc-stats": "points to INFO",
  "memory|stats": "0 for what does not exist here",
  "memory|usage": "an estimate of its own",
  "migrate": "not within MULTI or scripts; a key that changes meanwhile stays",
  "restore": "IDLETIME and FREQ are checked and not kept",
  "search.create": "not ON STREAM; an index is not a key",
  "search.describe": "no indexSize",
  "search.query": "not within MULTI or scripts",
  "sflush": "reads all keys unless it names all slots",
  "vadd": "EF has no effect, and quantization saves no space",
  "vlinks": "there is no graph: the M nearest elements",
  "vsim": "not within MULTI or scripts; EF and FILTER-EF have no effect",
};

/** What 8.8 has beyond 7.0 and this server does not, with the group of each. */
export const NEWER_NOT_OFFERED: Readonly<Record<string, string>> = {
  "cluster|migration": "cluster",
  "cluster|syncslots": "cluster",
  "trimslots": "server",
};
