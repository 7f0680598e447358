import { describe, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { connectWithBun } from "../../src/sockets/bun.ts";
import { connectWithNode } from "../../src/sockets/node.ts";
import type { StreamSocket } from "../../src/sockets/types.ts";
import { testWhere } from "../machine.ts";
import { until } from "../system/harness.ts";

// The same must hold for Bun's sockets and for those of node:net.

const KINDS: readonly (readonly [string, typeof connectWithBun])[] = [
  ["Bun", connectWithBun],
  ["node:net", connectWithNode],
];
const KEEP_ALIVE_MS = 1000;

const event = (of: StreamSocket, name: string) =>
  new Promise<unknown>((resolve) => (of as Socket).on(name, resolve));

async function listen(accept: (socket: Socket) => void) {
  const server = createServer((socket) => accept(socket.on("error", () => {})));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return { server, port: (server.address() as AddressInfo).port };
}

/** A port that answers no attempt: its process is stopped, and its queue is full. */
async function silentPort() {
  const program = 'const s = require("net").createServer();' +
    's.listen({ port: 0, host: "127.0.0.1", backlog: 1 }, () => console.log(s.address().port))';
  const child = Bun.spawn(["node", "-e", program]);
  const { value } = await child.stdout.getReader().read();
  const port = Number(new TextDecoder().decode(value));
  child.kill("SIGSTOP");
  const queued = [0, 1, 2, 3].map(() => connect(port, "127.0.0.1").on("error", () => {}));
  await sleep(100);
  const close = () => {
    for (const socket of queued) socket.destroy();
    child.kill("SIGKILL");
  };
  return { port, close };
}

for (const [name, dial] of KINDS) {
  describe(name, () => {
    test("what is written before the connection is open arrives in order, then its end", async () => {
      const { server, port } = await listen((socket) => socket.pipe(socket));
      const socket = dial("localhost", port, KEEP_ALIVE_MS);
      const received: Buffer[] = [];
      socket.on("data", (chunk) => received.push(Buffer.from(chunk)));
      const parts = [Buffer.from("first"), Buffer.alloc(8_000_000, "long"), Buffer.from("last")];
      for (const part of parts) socket.write(part);
      const whole = Buffer.concat(parts);
      while (received.reduce((sum, { length }) => sum + length, 0) < whole.length) await sleep(5);
      expect(Buffer.concat(received).equals(whole)).toBe(true);
      expect([socket.remotePort, socket.writableLength]).toEqual([port, 0]);
      socket.end();
      await event(socket, "close");
      await new Promise((resolve) => server.close(resolve));
    });

    test("a refusal is an error with its reason, and closes the connection", async () => {
      const { server, port } = await listen(() => {});
      await new Promise((resolve) => server.close(resolve));
      const socket = dial("127.0.0.1", port, KEEP_ALIVE_MS);
      const [error] = await Promise.all([event(socket, "error"), event(socket, "close")]);
      expect((error as Error).message).toContain("ECONNREFUSED");
    });

    test("a connection that is destroyed at any step leaves none open", async () => {
      let open = 0;
      const { server, port } = await listen((socket) => {
        open++;
        socket.resume().on("close", () => open--);
      });
      for (let turns = 0; turns < 12; turns++) {
        const socket = dial("127.0.0.1", port, KEEP_ALIVE_MS);
        const closed = event(socket, "close");
        for (let turn = 0; turn < turns; turn++) await new Promise(setImmediate);
        socket.destroy();
        await closed;
      }
      await sleep(100);
      while (open > 0) await sleep(5);
      await new Promise((resolve) => server.close(resolve));
      expect(open).toBe(0);
    });

    testWhere(process.platform === "linux", "Linux")(
      "cancelled attempts to reach a silent host hold no descriptors",
      async () => {
        const descriptors = () => readdirSync("/proc/self/fd").length;
        const { port, close } = await silentPort();
        try {
          const before = descriptors();
          const sockets = Array.from({ length: 20 }, () => dial("127.0.0.1", port, KEEP_ALIVE_MS));
          await until(() => descriptors() > before + 15, "the attempts to begin");
          for (const socket of sockets) socket.destroy();
          // Much sooner than the system gives up an attempt, which takes two minutes.
          await until(() => descriptors() < before + 5, "the descriptors to be closed", 30_000);
        } finally {
          close();
        }
      },
    );
  });
}
