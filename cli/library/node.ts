import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { randomBytes } from "node:crypto";
import { URL } from "node:url";
import { Worker } from "node:worker_threads";
import type { NodeReport, NodeTask } from "./node_worker.ts";
import type { BalsaAddress, StartBalsa } from "./types.ts";

/** The package has it as JavaScript. */
const WORKER = import.meta.url.endsWith(".ts") ? "./node_worker.ts" : "./node_worker.js";

/** Starts a node in a thread. Resolves when it is ready, and rejects when it cannot start. */
export const startBalsa: StartBalsa = async (options = {}) => {
  const { password, log, token = randomToken(), port = 0, httpPort = 0 } = options;
  const data = await dataDirectory(options.data);
  const isLogged = log !== undefined;
  const workerData: NodeTask = { data: data.path, port, httpPort, password, token, isLogged };
  // The host's flags, such as --input-type or a test runner's loader, are not for the node.
  const worker = new Worker(new URL(WORKER, import.meta.url), { workerData, execArgv: [] });
  const ready = Promise.withResolvers<{ readonly port: number; readonly httpPort: number }>();
  const ended = Promise.withResolvers<void>();
  const end = (error: Error) => {
    ready.reject(error);
    ended.resolve();
  };
  worker.on("message", (report: NodeReport) => {
    if (report.kind === "log") log?.(report.line);
    else if (report.kind === "ready") ready.resolve(report);
    else if (report.kind === "stopped") ended.resolve();
    else end(Object.assign(new Error(report.message), { name: report.name, code: report.code }));
  });
  worker.on("error", (error: Error) => {
    log?.(`the node has failed: ${error.stack}`);
    end(error);
  });
  worker.on("exit", () => end(new Error("The node ended before it was ready")));
  let closing: Promise<void> | undefined;
  const close = () =>
    closing ??= (async () => {
      worker.postMessage("stop");
      await ended.promise;
      await worker.terminate();
      await data.remove();
    })();
  try {
    const address = addressOf(await ready.promise, password, token);
    return { ...address, close, [Symbol.asyncDispose]: close };
  } catch (error) {
    await close();
    throw error;
  }
};

/** Returns a random token for HTTP clients. */
export function randomToken(): string {
  return randomBytes(16).toString("hex");
}

/** Returns the address of a node on this machine. */
export function addressOf(
  { port, httpPort }: { readonly port: number; readonly httpPort: number },
  password: string | undefined,
  token: string,
): BalsaAddress {
  const host = "127.0.0.1";
  const user = password ? `:${encodeURIComponent(password)}@` : "";
  const httpUrl = `http://${host}:${httpPort}`;
  return { url: `redis://${user}${host}:${port}`, host, port, httpUrl, token };
}

/** Returns the requested directory, or creates a temporary one that `remove` deletes. */
export async function dataDirectory(
  asked: string | undefined,
): Promise<{ readonly path: string; remove(): Promise<void> }> {
  if (asked !== undefined) return { path: resolve(asked), remove: () => Promise.resolve() };
  const path = await mkdtemp(join(tmpdir(), "balsa-"));
  return { path, remove: () => rm(path, { recursive: true, force: true }) };
}
