// The thread of `startBalsa`. It has its own timers and clock, which the host's tests do not fake.
import { parentPort, workerData } from "node:worker_threads";
import type { Logger } from "../../src/base/log.ts";
import { SYSTEM } from "../../src/node/outside.ts";
import { startServer } from "../../src/node/start.ts";
import { formatTextLine } from "../../src/server/log.ts";
import { parseCommandLine } from "../flags.ts";
import { serveConfig } from "../serve/config.ts";
import { SERVE_FLAGS } from "../serve/flags.ts";

/** The settings of the node. */
export interface NodeTask {
  readonly data: string;
  readonly port: number;
  readonly httpPort: number;
  readonly password: string | undefined;
  readonly token: string;
  readonly isLogged: boolean;
}

/** What the thread reports. After "stopped" or "failed" it has nothing open. */
export type NodeReport =
  | { readonly kind: "log"; readonly line: string }
  | { readonly kind: "ready"; readonly port: number; readonly httpPort: number }
  | { readonly kind: "stopped" }
  | {
    readonly kind: "failed";
    readonly name: string;
    readonly message: string;
    readonly code?: string;
  };

const port = parentPort!;
const report = (message: NodeReport) => port.postMessage(message);
/** Any message asks the node to stop. */
const stopRequested = new Promise((resolve) => port.on("message", resolve));

run(workerData).then(
  () => report({ kind: "stopped" }),
  ({ name, message, code }) => report({ kind: "failed", name, message, code }),
);

async function run(task: NodeTask): Promise<void> {
  // Environment variables of the host process are not settings of the node.
  const { settings } = parseCommandLine(SERVE_FLAGS, { args: [] });
  const config = serveConfig({
    ...settings,
    data: task.data,
    port: task.port,
    "http-port": task.httpPort || "auto",
    "peer-port": 0,
    password: task.password,
    token: task.token,
  });
  const server = await startServer(config, loggerOf(task));
  try {
    await server.ready;
    report({ kind: "ready", port: server.respAddress.port, httpPort: server.httpAddress!.port });
    await stopRequested;
  } finally {
    await server.stop();
  }
}

function loggerOf({ isLogged }: NodeTask): Logger {
  const log = (level: string): Logger["info"] => (message, fields = {}) => {
    if (!isLogged) return;
    report({ kind: "log", line: formatTextLine(level, message, fields, SYSTEM.clock.wallMs()) });
  };
  return { debug: () => {}, info: log("info"), warn: log("warn"), error: log("error") };
}
