import { Database } from "bun:sqlite";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CheckedTable } from "../../../src/storage/checksums/checked_table.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { type ClusterNode, SLOW_POLL_MS, type TestCluster } from "../cluster/cluster.ts";
import { balsaCommand, DEFAULT_RUNTIME, runToEnd, until } from "../harness.ts";

export function balsa(...args: (string | number)[]) {
  return runToEnd([...balsaCommand(DEFAULT_RUNTIME)!, ...args.map(String)]);
}

export function edit(data: string, file: string, statement: string): void {
  const database = new Database(join(data, file));
  database.run("PRAGMA busy_timeout = 10000");
  if (database.run(statement).changes === 0) throw new Error(`No row for: ${statement}`);
  database.close();
}

/** Gives a key another value with a valid checksum, as a lost write does. */
export async function makeStale(data: string, key: string, value: string): Promise<void> {
  const sql = (await loadSqlite()).open(join(data, "state.db"), { synchronous: "normal" });
  const keys = new CheckedTable(sql, "keys");
  keys.put(...keys.valuesOf({ ...keys.select("WHERE key = ?", key)[0], value }));
  sql.close();
}

/** Changes a bit of the last occurrence of a text in a file. */
export function flipIn(path: string, text: string): void {
  const bytes = readFileSync(path);
  if (!bytes.includes(text)) throw new Error(`${path} lacks ${text}`);
  bytes[bytes.lastIndexOf(text)] ^= 1;
  writeFileSync(path, bytes);
}

export function repairsOf(node: ClusterNode): number {
  return node.output.match(/repair: (state.db is replaced|joining)/g)?.length ?? 0;
}

/** Waits until exactly the cluster's nodes vote, and have applied the same entries. */
export async function whole(cluster: TestCluster): Promise<void> {
  const { nodes } = cluster;
  await until(
    async () => {
      if (!nodes.every(({ isRunning }) => isRunning)) throw new Error(cluster.output);
      const infos = await Promise.all(nodes.map((node) => node.info()));
      return infos.every((info) =>
        info?.raft_voters === `${nodes.length}` && info.raft_learners === "0" &&
        info.raft_leader !== "0" && info.raft_applied === infos[0]?.raft_last_index
      );
    },
    "a whole cluster",
    60_000,
    SLOW_POLL_MS,
  ).catch((cause) => {
    throw new Error(nodes.map(({ output }) => output.slice(-3000)).join("\n---\n"), { cause });
  });
}

export async function problemsAt({ port }: Pick<ClusterNode, "port">): Promise<string[]> {
  const { problems } = JSON.parse((await balsa("status", "--json", "-p", port)).output);
  return problems.map(({ code }: { code: string }) => code);
}
