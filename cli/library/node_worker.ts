// The thread of `startBalsa`. It has its own timers and clock, which the host's tests do not fake.
import { readFileSync } from "node:fs";
import { parentPort, workerData } from "node:worker_threads";
import { startServer } from "../../src/node/start.ts";
import { createLogger } from "../../src/server/log.ts";
import { parseCommandLine } from "../flags.ts";
import { clientHost } from "../peer_address.ts";
import { configureNode } from "../serve/configure_node.ts";
import { NODE_FLAGS } from "../serve/parameter_flags.ts";
import type { Invocation } from "./settings.ts";

/** The settings of the node. */
export interface NodeTask extends Invocation {
  readonly isLogged: boolean;
}

/** Where a node accepts clients. */
export interface NodeAccess {
  readonly host: string;
  readonly port: number;
  readonly httpPort: number;
  readonly password: string | undefined;
}

/** The thread's messages to its host. After "stopped" or "failed", it has no open resources. */
export type NodeReport =
  | { readonly kind: "log"; readonly line: string }
  | ({ readonly kind: "ready" } & NodeAccess)
  | { readonly kind: "paused" }
  | { readonly kind: "stopped" }
  | {
    readonly kind: "failed";
    readonly name: string;
    readonly message: string;
    readonly code?: string;
  };

const port = parentPort!;
const report = (message: NodeReport) => port.postMessage(message);
/**
 * A message from the host is "stop", or a shared integer. The node pauses while that integer is 0.
 */
const stopRequested = new Promise<void>((resolve) => {
  port.on("message", (message: "stop" | SharedArrayBuffer) => {
    if (message === "stop") return resolve();
    report({ kind: "paused" });
    Atomics.wait(new Int32Array(message), 0, 0);
  });
});

run(workerData).then(
  () => report({ kind: "stopped" }),
  ({ name, message, code }) => report({ kind: "failed", name, message, code }),
);

async function run(task: NodeTask): Promise<void> {
  // Environment variables of the host process are not settings of the node.
  const { args, environment } = task;
  const sources = { args, environment, readFile: readFileSync };
  const { settings, differences, given } = parseCommandLine(NODE_FLAGS, sources);
  const { config, volume, warnings } = await configureNode(settings, {
    environment,
    given,
    isLibrary: true,
  });
  if (volume.toImport !== undefined) {
    throw new Error(`${volume.path} has the data of a redis-server: load them with balsa import`);
  }
  const logger = createLogger({
    level: task.isLogged ? config.logLevel : "none",
    format: config.logFormat,
    write: (line) => report({ kind: "log", line }),
  });
  for (const line of [...differences, ...warnings]) logger.warn(line);
  const server = await startServer({ ...config, isEmbedded: true }, logger);
  try {
    await server.ready;
    report({
      kind: "ready",
      host: clientHost(config.host),
      password: config.password,
      port: server.respAddress.port,
      httpPort: server.httpAddress!.port,
    });
    await stopRequested;
  } finally {
    await server.stop();
  }
}
