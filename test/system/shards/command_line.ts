import { readFileSync } from "node:fs";
import { RdbFileReader } from "../../../src/commands/rdb/file_reader.ts";
import { type Ended, runBalsa } from "../../cli/run_balsa.ts";
import { type ClusterNode, orThrow } from "../cluster/cluster.ts";

/** Runs `balsa` at a node. The words of `line` have no spaces. */
export function balsa(node: Pick<ClusterNode, "port">, line: string, input = ""): Promise<Ended> {
  return runBalsa(line.split(" "), { BALSA_PORT: `${node.port}` }, input);
}

/** The standard output. Throws unless the exit code is 0. */
export async function succeeds(...args: Parameters<typeof balsa>): Promise<string> {
  const { code, stdout, stderr } = await balsa(...args);
  if (code !== 0) throw new Error(`balsa ${args[1]}: exit code ${code}\n${stdout}${stderr}`);
  return stdout;
}

/** The whole output. Throws unless the exit code is 1. */
export async function fails(...args: Parameters<typeof balsa>): Promise<string> {
  const { code, stdout, stderr } = await balsa(...args);
  if (code !== 1) throw new Error(`balsa ${args[1]}: exit code ${code}\n${stdout}${stderr}`);
  return stdout + stderr;
}

/** Writes keys of 100 bytes to a cluster that is not sharded. */
export async function fill(node: ClusterNode, count: number): Promise<void> {
  const pairs = Array.from({ length: count }, (_, i) => [`key:${i}`, "v".repeat(100)]);
  orThrow(await node.command("MSET", ...pairs.flat()));
}

export function keyCounts(nodes: readonly ClusterNode[]): Promise<number[]> {
  return Promise.all(nodes.map(async (node) => Number(await node.command("DBSIZE"))));
}

/** The keys of RDB files, sorted, each after its database. */
export function keysIn(paths: readonly string[]): string[] {
  return paths.flatMap((path) => {
    const reader = new RdbFileReader();
    return [...reader.push(readFileSync(path, "latin1")), ...reader.end()];
  }).flatMap((item) => item.kind === "key" ? `${item.db} ${item.key}` : []).sort();
}
