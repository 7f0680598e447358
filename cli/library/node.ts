import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { randomBytes } from "node:crypto";
import { URL } from "node:url";
import { Worker } from "node:worker_threads";
import { hostPort } from "../../src/runtime/addresses.ts";
import type { NodeAccess, NodeReport, NodeTask } from "./node_worker.ts";
import type { BalsaAddress, StartBalsa } from "./types.ts";
import { flagTextsOf, invocationOf } from "./settings.ts";

/** The worker's script, which is JavaScript in the published package. */
const WORKER = import.meta.url.endsWith(".ts") ? "./node_worker.ts" : "./node_worker.js";

/** Starts a node in a thread. Resolves when it is ready, and rejects when it cannot start. */
export const startBalsa: StartBalsa = async (options = {}) => {
  const { log, ...settings } = options;
  const texts = flagTextsOf(settings);
  const { token = randomToken() } = texts;
  const data = await dataDirectory(texts.data);
  const invocation = invocationOf({
    port: "0",
    "peer-port": "0",
    ...texts,
    "http-port": Number(texts["http-port"]) ? texts["http-port"] : "auto",
    data: data.path,
    token,
  });
  const workerData: NodeTask = { ...invocation, isLogged: log !== undefined };
  // The host's flags, such as --input-type or a test runner's loader, are not for the node.
  const worker = new Worker(new URL(WORKER, import.meta.url), { workerData, execArgv: [] });
  const ready = Promise.withResolvers<NodeAccess>();
  const ended = Promise.withResolvers<void>();
  /** While the node is paused, its thread waits on `lock`. `begun` resolves when it confirms. */
  let paused: { readonly lock: Int32Array; readonly begun: PromiseWithResolvers<void> } | undefined;
  const onEnd = (error: Error) => {
    ready.reject(error);
    ended.resolve();
  };
  worker.on("message", (report: NodeReport) => {
    if (report.kind === "log") log?.(report.line);
    else if (report.kind === "ready") ready.resolve(report);
    else if (report.kind === "paused") paused?.begun.resolve();
    else if (report.kind === "stopped") ended.resolve();
    else onEnd(Object.assign(new Error(report.message), { name: report.name, code: report.code }));
  });
  worker.on("error", (error: Error) => {
    log?.(`the node has failed: ${error.stack}`);
    onEnd(error);
  });
  worker.on("exit", () => onEnd(new Error("The node ended before it was ready")));
  let closing: Promise<void> | undefined;
  const pause = async () => {
    if (closing !== undefined) throw new Error("The node is closed");
    if (paused === undefined) {
      paused = { lock: new Int32Array(new SharedArrayBuffer(4)), begun: Promise.withResolvers() };
      worker.postMessage(paused.lock.buffer);
    }
    await Promise.race([paused.begun.promise, ended.promise]);
  };
  const resume = async () => {
    if (paused === undefined) return;
    const { lock, begun } = paused;
    await Promise.race([begun.promise, ended.promise]);
    paused = undefined;
    Atomics.store(lock, 0, 1);
    Atomics.notify(lock, 0);
  };
  const close = () =>
    closing ??= (async () => {
      await resume();
      worker.postMessage("stop");
      await ended.promise;
      await worker.terminate();
      await data.remove();
    })();
  try {
    const address = addressOf(await ready.promise, token);
    return { ...address, pause, resume, close, [Symbol.asyncDispose]: close };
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
  { host, port, httpPort, password }: NodeAccess,
  token: string,
): BalsaAddress {
  const credentials = password ? `:${encodeURIComponent(password)}@` : "";
  const httpUrl = `http://${hostPort(host, httpPort)}`;
  return { url: `redis://${credentials}${hostPort(host, port)}`, host, port, httpUrl, token };
}

/** Returns the requested directory, or creates a temporary one that `remove` deletes. */
export async function dataDirectory(
  given: string | undefined,
): Promise<{ readonly path: string; remove(): Promise<void> }> {
  if (given !== undefined) return { path: resolve(given), remove: () => Promise.resolve() };
  const path = await mkdtemp(join(tmpdir(), "balsa-"));
  return { path, remove: () => rm(path, { recursive: true, force: true }) };
}
