import { describe, expect, test } from "bun:test";
import { connect, type Socket } from "node:net";
import { listenWithBun } from "../../src/sockets/bun.ts";
import { listenWithNode } from "../../src/sockets/node.ts";
import type { StreamSocket } from "../../src/sockets/types.ts";
import { until } from "../system/harness.ts";

// The same must hold for Bun's sockets and for those of node:net.

type Make = typeof listenWithBun;
const KINDS: readonly (readonly [string, Make])[] = [["Bun", listenWithBun], [
  "node:net",
  listenWithNode,
]];
const OPTIONS = { host: "127.0.0.1", port: 0, keepAliveMs: 1000, allowHalfOpen: true, failed() {} };
const LONG = 8_000_000;

/** Listens on a free port, and connects a client whose two sides close one by one. */
async function meet(make: Make, allowHalfOpen = true) {
  let accepted = (_: StreamSocket) => {};
  const socket = new Promise<StreamSocket>((resolve) => accepted = resolve);
  const server = await make({ ...OPTIONS, allowHalfOpen }, (socket) => {
    socket.on("error", () => {});
    accepted(socket);
  });
  const { port } = server;
  const client = connect({ port, host: "127.0.0.1", allowHalfOpen: true });
  client.on("error", () => {});
  return { server, port, client, socket: await socket };
}

const event = (of: Pick<Socket, "on"> | StreamSocket, name: string) =>
  new Promise<unknown>((resolve) => (of as Socket).on(name, resolve));

for (const [name, make] of KINDS) {
  describe(name, () => {
    test("a client that has ended its side still gets its reply", async () => {
      const { server, client, socket } = await meet(make);
      const [ended, closed] = [event(socket, "end"), event(socket, "close")];
      socket.on("data", () => {});
      client.end("question\xff", "latin1");
      await ended;
      const reply = event(client, "data");
      socket.write("answer\xff", "latin1");
      expect(await reply).toEqual(Buffer.from("answer\xff", "latin1"));
      socket.end();
      await Promise.all([closed, event(client, "close")]);
      await new Promise<void>((resolve) => server.close(resolve));
    });

    test("long output comes whole, before the end; what the client sends later is read", async () => {
      const { server, client, socket } = await meet(make);
      client.pause();
      let drains = 0;
      socket.on("drain", () => drains++);
      const finished = event(socket, "finish");
      const part = Buffer.alloc(LONG / 2, "ab");
      socket.write(part);
      socket.write(part.toString("latin1"), "latin1");
      expect(socket.writableLength).toBeGreaterThan(0);
      expect(socket.writableNeedDrain).toBe(true);
      socket.end();
      const chunks: Buffer[] = [];
      client.on("data", (chunk: Buffer) => chunks.push(chunk));
      const ended = event(client, "end");
      client.resume();
      await Promise.all([ended, finished]);
      expect(Buffer.concat(chunks).equals(Buffer.alloc(LONG, "ab"))).toBe(true);
      expect(socket.writableLength).toBe(0);
      const heard = event(socket, "data");
      client.write("more");
      expect(String(await heard)).toBe("more");
      const closed = event(socket, "close");
      client.end();
      await closed;
      server.close();
    });

    test("a paused socket reads nothing, a destroyed one is closed on both sides", async () => {
      const { server, client, socket } = await meet(make);
      const heard: string[] = [];
      socket.on("data", (chunk) => heard.push(String(chunk)));
      socket.pause();
      client.write("early");
      await new Promise((resolve) => setTimeout(resolve, 50));
      expect(heard).toEqual([]);
      const next = new Promise<void>((resolve) => {
        const look = () => heard.length > 0 ? resolve() : void setTimeout(look, 5);
        look();
      });
      socket.resume();
      await next;
      expect(heard).toEqual(["early"]);
      let isOver = false;
      server.close(() => isOver = true);
      await new Promise((resolve) => setTimeout(resolve, 20));
      expect(isOver).toBe(false);
      const closed = [event(client, "close"), event(socket, "close")];
      client.on("end", () => client.end());
      client.resume();
      socket.destroy();
      await Promise.all(closed);
      socket.write("nobody hears this");
      await until(() => isOver, "the server to close");
    });

    test("unless it may be half open, a connection closes when the other side ends", async () => {
      const { server, client, socket } = await meet(make, false);
      socket.on("data", () => {});
      const closed = event(socket, "close");
      client.end();
      await closed;
      await new Promise<void>((resolve) => server.close(resolve));
    });

    test("a port that is taken is an error", async () => {
      const { server, port, client, socket } = await meet(make);
      await expect(make({ ...OPTIONS, port }, () => {})).rejects.toMatchObject({
        code: "EADDRINUSE",
      });
      socket.destroy();
      client.destroy();
      server.close();
    });
  });
}

test.each([true, false])(
  "an exception in a listener, with catchesExceptions %p",
  (catchesExceptions) => {
    const script = `
    import { connectTcp, listenTcp } from "${import.meta.resolve("../../src/sockets/tcp.ts")}";
    process.on("uncaughtException", () => process.exit(7));
    const { port } = await listenTcp(${
      JSON.stringify({ ...OPTIONS, catchesExceptions })
    }, (socket) => {
      socket.on("data", () => { throw new Error("broken invariant"); });
      socket.on("error", () => process.exit(0));
    });
    connectTcp("127.0.0.1", port, 1000).write("x");`;
    const { exitCode } = Bun.spawnSync([process.execPath, "-e", script], { timeout: 20_000 });
    expect(exitCode).toBe(catchesExceptions ? 0 : 7);
  },
);
