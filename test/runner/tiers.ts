// The tier of each test file. docs/internals/testing.md describes the tiers.
import { ROOT } from "../repository.ts";

/** `quick` is `npm test`. `.ci/run` adds `gate`, and `.ci/long` runs `long`. */
export type Tier = "quick" | "gate" | "long";

/** The only system test of `npm test`. Other system tests are long, unless GATE lists them. */
export const QUICK = ["test/system/failover.test.ts"];

/**
 * A loaded machine must not break these (see `--stress`), and they need only what .ci/run installs.
 * tiers.test.ts checks that their recorded processor time stays within the budget.
 */
export const GATE = [
  "test/checker/check.test.ts",
  "test/cli/{backups,certs,init}/**",
  "test/cli/admin/{admin,cluster,join}.test.ts",
  "test/cli/client/{cli,prompt}.test.ts",
  "test/cli/data/{bad_moments,import,new_data,redis_files}.test.ts",
  "test/cli/serve/{redis_conf,restrictions,without_effect}.test.ts",
  "test/cli/{command_line,env_files,keep_owner,readme_examples,recover,remedies}.test.ts",
  "test/cli/unix_socket.test.ts",
  "test/commands/{arrays,glob,local_*,redis_*}.test.ts",
  "test/commands/hyperloglogs/value.test.ts",
  "test/commands/keys/dump.test.ts",
  "test/commands/server/{command,latency}.test.ts",
  "test/compat/**",
  "test/console/api.test.ts",
  "test/fuzz/**",
  "test/listeners/http/{listener,server}.test.ts",
  "test/node/{backups/s3_credentials,health/problems,restores/key_restorer}.test.ts",
  "test/released/{released,rolling_upgrade,same_results,table}.test.ts",
  "test/runtime/{next_turn,start_settings}.test.ts",
  "test/scripting/lua_engine.test.ts",
  "test/simulator/{busy,coverage,proxy,slow_nodes,stored_seeds,workers}.test.ts",
  "test/storage/{at_start,data_directory,redis_operations_fuzz}.test.ts",
  "test/storage/{keys/kill,pages/tree,sqlite/load}.test.ts",
  "test/storage/log/{crash,failure}.test.ts",
  "test/system/access/{audit,guards,logins,plain_http,secrets,settings}.test.ts",
  "test/system/backups/{deleted_data,leader_killed,stale_copies}.test.ts",
  "test/system/clients/{acl,acl_databases,blocking,defects,expiry,idletime,introspection}.test.ts",
  "test/system/clients/{keyspace_events,limits,monitor,protocol,pubsub,real_clients}.test.ts",
  "test/system/clients/{revoked,scan,script_calls,script_idle_times,script_introspection}.test.ts",
  "test/system/clients/{settings,statistics,streams,totals}.test.ts",
  "test/system/clients/{tracking,transactions,wait}.test.ts",
  "test/system/cluster/{config_rewrite,failover,idle_workers}.test.ts",
  "test/system/cluster/{join_credentials,keepalives,members,memory_durability,new_cluster,noops}.test.ts",
  "test/system/cluster/{second_cluster,unknown_leader}.test.ts",
  "test/system/commands/{expiry_backlog,large_values,patched_strings,pipelined_locals}.test.ts",
  "test/system/commands/{pop_delivery,redis_8,value_bytes}.test.ts",
  "test/system/damage/under_load.test.ts",
  "test/system/disks/{crash_points_alone,fsync_order,kill9}.test.ts",
  "test/system/eviction/cluster.test.ts",
  "test/system/http/{basics,cluster,dialect,errors,stop}.test.ts",
  "test/system/http/upstash_{json,pages,ratelimit,sdk}.test.ts",
  "test/system/proxy/{lost_writes,messages,sessions}.test.ts",
  "test/system/replication/{any_write,chain,follow,stream}.test.ts",
  "test/system/search/{aggregate,commands,queries,results,scores,upstash,vector_sets}.test.ts",
  "test/system/shards/{cluster_scan,http,protocol,whole_tenants}.test.ts",
  "test/system/tenants/{http,leaks,one_node}.test.ts",
];

/** Full-size loads, operators' procedures, third parties, packaging, browsers and real time. */
export const LONG = [
  "test/{chaos,model,released,soak,system}/**",
  "test/cli/{dev,library}/**",
  "test/cli/compile.test.ts",
  "test/cli/data/{export_servers,redis_directories}.test.ts",
  "test/cli/serve/other_runtime.test.ts",
  "test/console/{collections,conflicts,edits,https,outcomes,pages,proxy,search}.test.ts",
  "test/console/{series,tasks,tenants}.test.ts",
  "test/listeners/http/{limits,unread}.test.ts",
  "test/runtime/contract/**",
  "test/runtime/memory.test.ts",
  "test/server/state_machine/{memory,work}_limit.test.ts",
  "test/simulator/{false_alarms,other_stored_seeds,seeds}.test.ts",
];

/** Whether a path matches one of the glob patterns. */
export function isIn(patterns: readonly string[], path: string): boolean {
  return patterns.some((pattern) => new Bun.Glob(pattern).match(path));
}

/** The first list that has a file decides. A file that is in none is quick. */
export function tierOf(file: string): Tier {
  if (isIn(QUICK, file)) return "quick";
  if (isIn(GATE, file)) return "gate";
  return isIn(LONG, file) ? "long" : "quick";
}

/** Returns the sorted paths of the test files of these tiers. */
export function filesOf(...tiers: readonly Tier[]): string[] {
  return [...new Bun.Glob("test/**/*.test.ts").scanSync(ROOT)]
    .map((file) => file.replaceAll("\\", "/"))
    .filter((file) => tiers.includes(tierOf(file)))
    .sort();
}
