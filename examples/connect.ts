import process from "node:process";
import { Redis } from "ioredis";

/** The RESP addresses of the nodes; by default those of `balsa dev`. */
const NODES = process.env.NODES ?? "127.0.0.1:6379,127.0.0.1:6380,127.0.0.1:6381";

/** A client that follows the leader, and repeats the commands that a failover has cut off. */
export function connect(): Redis {
  const sentinels = NODES.split(",").map((node) => new URL(`redis://${node}`))
    .map(({ hostname, port }) => ({ host: hostname, port: Number(port) }));
  const password = process.env.BALSA_PASSWORD;
  const options = { sentinels, name: "mymaster", password, sentinelPassword: password };
  return new Redis({ ...options, maxRetriesPerRequest: null })
    .on("error", (error) => console.error(`reconnecting: ${error.message}`));
}

/** Returns a signal that Ctrl-C or SIGTERM aborts. */
export function stopSignal(): AbortSignal {
  const controller = new AbortController();
  for (const name of ["SIGINT", "SIGTERM"]) process.once(name, () => controller.abort());
  return controller.signal;
}
