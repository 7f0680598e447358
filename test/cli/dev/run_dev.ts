import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { RespClient } from "../../../cli/client/resp_client.ts";
import type { Reply } from "../../../src/resp/reply.ts";
import type { Runtime } from "../../system/harness.ts";
import { type BalsaProcess, startBalsa } from "../run_balsa.ts";
import { isFree, reservePorts } from "../../system/harness.ts";

const started: BalsaProcess[] = [];

/** Kills the processes that a test has left running. Their nodes end with them. */
export function killStarted(): void {
  for (const balsa of started.splice(0)) balsa.kill("SIGKILL");
}

export interface Dev {
  readonly balsa: BalsaProcess;
  readonly output: string;
  readonly ports: readonly number[];
}

/** Starts `balsa dev` on free ports. Retries if another program takes a port first. */
export async function startDev(directory: string, runtime?: Runtime): Promise<Dev> {
  for (let attempt = 0;; attempt++) {
    const port = await freeBase();
    const flags = ["--port", `${port}`, "--http-port", "0", "--data", directory];
    const balsa = startBalsa(["dev", ...flags], {}, undefined, runtime);
    started.push(balsa);
    try {
      const output = await balsa.output("ready: ");
      return { balsa, output, ports: [port, port + 1, port + 2] };
    } catch (error) {
      if (attempt === 2 || !String(error).includes("in use")) throw error;
    }
  }
}

/**
 * Finds three consecutive free ports whose peer ports are free too. All are below the range that
 * systems use for outgoing connections.
 */
export async function freeBase(): Promise<number> {
  for (;;) {
    const [base] = await reservePorts();
    const ports = [0, 1, 2].flatMap((i) => [base + i, base + 10_000 + i]);
    if ((await Promise.all(ports.map((port) => isFree(port)))).every((free) => free)) return base;
  }
}

/** Returns the reply to one command, on a new connection. */
export async function call(port: number, ...argv: string[]): Promise<Reply> {
  const client = await RespClient.connect("127.0.0.1", port);
  try {
    return await client.call(...argv);
  } finally {
    client.close();
  }
}

/** The process IDs of the nodes. */
export function pidsOf(ports: readonly number[]): Promise<number[]> {
  return Promise.all(ports.map(async (port) => {
    const info = String(await call(port, "INFO", "server"));
    return Number(/^process_id:(\d+)/m.exec(info)?.[1]);
  }));
}

/** Whether the process exists. */
export function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}

/** Resolves when all these processes have ended. */
export async function end(pids: readonly number[]): Promise<void> {
  while (pids.some(isAlive)) await new Promise((resolve) => setTimeout(resolve, 20));
}

/** Runs a test with a temporary directory. */
export async function withDirectory(run: (directory: string) => Promise<void>): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), "balsa-dev-"));
  try {
    await run(directory);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
