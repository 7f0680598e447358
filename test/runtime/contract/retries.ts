// Whatever is retried during an outage keeps neither memory nor descriptors.
import { ok } from "node:assert/strict";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { SYSTEM_CLOCK } from "../../../src/base/clock.ts";
import { S3Store } from "../../../src/node/backups/s3_store.ts";
import { Node } from "../../../src/proxy/node.ts";
import { openDescriptors } from "../../../src/runtime/descriptors.ts";
import { collectAll } from "../../../src/runtime/give_back.ts";
import { privateBytes } from "../../../src/runtime/memory.ts";
import { MigrationConnection } from "../../../src/server/features/migrate/connection.ts";
import { SourceSocket } from "../../../src/server/features/replication/source_socket.ts";
import { listenWithNode } from "../../../src/sockets/node.ts";
import { connectTls } from "../../../src/sockets/tls.ts";
import { SYSTEM_NAMES } from "../../../src/transport/names.ts";
import { SYSTEM_NET } from "../../../src/transport/net.ts";
import { secureNet } from "../../../src/transport/secure_net.ts";
import { TestNode } from "../../transport/test_node.ts";
import { claim, closed, end, filesOf, LOOPBACK, pem, serveTls } from "./support.ts";

const ROUNDS = { measured: 500, atOnce: 20 };
/** For each attempt: bytes of the heap and of the process, and descriptors. */
const GROWTH_MAX = { heap: 1000, all: 12_000, files: 0.02 };
const { host } = LOOPBACK;
const tls = { ...filesOf("of-ca"), ca: pem("ca") };
const logger = { debug() {}, info() {}, warn() {}, error() {} };
/** Cuts the pauses between attempts short, but no timeout. */
const clock = {
  ...SYSTEM_CLOCK,
  after: (ms: number, run: () => void) => SYSTEM_CLOCK.after(ms < 4000 ? 1 : ms, run),
};
// Nothing listens at this address with the port that another one holds.
const down = { host: "127.0.0.2", port: (await listenWithNode(LOOPBACK, () => {})).port };

async function measure() {
  for (let i = 0; i < 2; i++) {
    await sleep(50);
    collectAll(Infinity);
  }
  return { heap: process.memoryUsage().heapUsed, all: privateBytes(), files: openDescriptors()! };
}

/** `attempt` makes `count` attempts that fail. */
function staysLevel(text: string, attempt: () => Promise<unknown>, count = 1) {
  const after = async (rounds: number) => {
    for (; rounds > 0; rounds -= ROUNDS.atOnce * count) {
      await Promise.all(Array.from({ length: ROUNDS.atOnce }, attempt));
    }
    return await measure();
  };
  return claim(text, async () => {
    const levels = [await measure()];
    for (let period = 0; period < 4; period++) levels.push(await after(ROUNDS.measured));
    for (const kind of ["heap", "all", "files"] as const) {
      // Allocators and compilers grow in steps, and a leak in every period.
      const growths = levels.slice(1).map((level, at) =>
        (level[kind] - levels[at][kind]) / ROUNDS.measured
      );
      ok(Math.min(...growths) < GROWTH_MAX[kind], `${kind} grows by ${growths} with each attempt`);
    }
  });
}

for (const system of [SYSTEM_NET, secureNet("required", () => tls)]) {
  const waiting: (() => void)[] = [];
  const connect: typeof system.connect = (to) => {
    waiting.shift()?.();
    return system.connect(to);
  };
  const { peers } = new TestNode(1, "secret", 0, { clock, net: { ...system, connect } });
  peers.setMembers(new Map([2, 3].map((id) => [id, `${down.host}:${down.port}`])));
  await staysLevel(
    `a node dials a member that is down, TLS ${system.tls ?? "off"}`,
    () => new Promise<void>((resolve) => waiting.push(resolve)),
  );
  peers.stop();
}

const untrusted = await serveTls(filesOf("of-other"), (socket) => socket.destroy());
for (const [state, at] of Object.entries({ down, untrusted: { host, port: untrusted.port } })) {
  const connect = () => connectTls({ ...tls, ...at }, 30_000);
  const outside = { clock, logger, connect, defer: setImmediate, randomName: () => "name" };
  await staysLevel(
    `a proxy dials a node that is ${state}`,
    () =>
      new Promise((onChange) =>
        new Node(at, { outside, windowBytes: () => 0, onChange }).tryNewConnection(0)
      ),
  );
}

await staysLevel("a dial is cancelled, as after its timeout", () => {
  const socket = connectTls({ ...tls, ...down }, 30_000);
  socket.write("hello");
  setImmediate(() => socket.destroy());
  return closed(socket);
});

await staysLevel(
  "REPLICAOF dials a source that is down",
  () =>
    new SourceSocket({ ...down, tls }, { onReceived() {}, timeoutMs: () => 60_000 })
      .connected().catch(() => {}),
);

await staysLevel(
  "MIGRATE dials a target that is down",
  () => MigrationConnection.open(down.host, down.port, 60_000),
);

await staysLevel("a name is resolved", () => SYSTEM_NAMES.addresses("localhost"));

const store = new S3Store({
  place: "s3://bucket",
  location: { bucketUrl: `https://${down.host}:${down.port}/bucket/`, prefix: "", region: "here" },
  credentials: () => Promise.resolve({ accessKeyId: "id", secretAccessKey: "key" }),
  clock,
});
await staysLevel(
  "a backup goes to an S3 that is down",
  () => store.put("name", new Uint8Array(100)).catch(() => {}),
  5,
);
end();
