// The program of slow_lookups.test.ts, which gives it a network of its own. A lookup takes 4 s.
import { createSocket } from "node:dgram";
import { createServer as createHttpServer } from "node:http";
import { createServer } from "node:net";
import process from "node:process";
import { SYSTEM_CLOCK } from "../../../src/base/clock.ts";
import { S3Store } from "../../../src/node/backups/s3_store.ts";
import { MigrationConnection } from "../../../src/server/features/migrate/connection.ts";
import { closeAfter, connectTcp } from "../../../src/sockets/tcp.ts";
import { connectTls } from "../../../src/sockets/tls.ts";
import type { StreamSocket } from "../../../src/sockets/types.ts";
import { SYSTEM_NAMES } from "../../../src/transport/names.ts";
import { DnsServer } from "../dns_server.ts";

const TIMEOUT_MS = 3500;
const ATTEMPTS = 8;

createSocket("udp4").bind(53, "127.0.0.53");
const dns = await DnsServer.start(53, "127.0.0.54");
createHttpServer((_, response) => response.end("object")).listen(8000, "127.0.0.1");

/** Dials again after each timeout, as nodes and proxies do. Returns whether an attempt arrives. */
async function redials(port: number, dial: (port: number) => StreamSocket): Promise<boolean> {
  let isReached = false;
  createServer((socket) => {
    isReached = true;
    socket.destroy();
  }).listen(port, "127.0.0.1");
  for (let left = ATTEMPTS; left > 0 && !isReached; left--) {
    const socket = dial(port);
    socket.on("error", () => {});
    closeAfter(socket, TIMEOUT_MS);
    await new Promise<void>((resolve) => socket.on("close", resolve));
  }
  return isReached;
}

const CHECKS: Record<string, (host: string) => Promise<boolean>> = {
  tcp: (host) => redials(8001, (port) => connectTcp(host, port, 1000)),
  tls: (host) => redials(8002, (port) => connectTls({ host, port, verifies: "nothing" }, 1000)),
  migrate: async (host) => await MigrationConnection.open(host, 8000, TIMEOUT_MS) !== undefined,
  async records(name) {
    dns.records.set(name, [{ name: "node.kv.test", port: 1 }]);
    return (await SYSTEM_NAMES.services(name)).length === 1;
  },
  async s3(host) {
    const store = new S3Store({
      place: "bucket",
      location: { bucketUrl: `http://${host}:8000/bucket/`, prefix: "", region: "any" },
      credentials: () => Promise.resolve({ accessKeyId: "a", secretAccessKey: "b" }),
      clock: SYSTEM_CLOCK,
      timeoutMs: TIMEOUT_MS,
    });
    return await store.get("name") !== undefined;
  },
};

await Promise.all(
  Object.entries(CHECKS).map(async ([name, check]) => {
    dns.records.set(`${name}.kv.test`, ["127.0.0.1"]);
    console.log(`${name}: ${await check(`${name}.kv.test`).catch(String)}`);
  }),
);
process.exit(0);
