// Helpers for tests that start a shard from an older copy of its directory.
import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { ClusterNode } from "../cluster/cluster.ts";
import { scratchDirectory, until } from "../harness.ts";
import { RespError } from "../resp_client.ts";
import { balsa } from "./command_line.ts";

export async function textOf(node: ClusterNode, ...argv: string[]): Promise<string> {
  const reply = await node.command(...argv);
  return reply instanceof RespError ? reply.text : String(reply);
}

export function untilReply(node: ClusterNode, line: string, wanted: RegExp): Promise<void> {
  return until(
    async () => wanted.test(await textOf(node, ...line.split(" "))),
    `${line}: ${wanted}`,
  );
}

export function untilHealthy(node: ClusterNode): Promise<void> {
  return until(async () => (await balsa(node, "status --check")).code === 0, "no problems", 60_000);
}

export async function restart(node: ClusterNode): Promise<void> {
  node.start();
  await node.ready();
}

/** Copies the directory of a node. Returns a function that kills it, and puts the copy back. */
export async function copyOf(node: ClusterNode): Promise<() => Promise<void>> {
  const copy = join(scratchDirectory(), "copy");
  await node.stop();
  cpSync(node.data, copy, { recursive: true });
  await restart(node);
  return async () => {
    await node.kill9();
    rmSync(node.data, { recursive: true });
    cpSync(copy, node.data, { recursive: true });
  };
}
