// How connections carry bytes, with and without TLS.
import { equal, ok } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { spawn } from "node:child_process";
import { openSync, readFileSync, statSync } from "node:fs";
import { RUNTIME_NAME } from "../../../src/runtime/runtime.ts";
import { sendImmediately } from "../../../src/sockets/immediate.ts";
import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { writeShort } from "../../../src/listeners/socket_writes.ts";
import { connectWithNode, listenWithNode } from "../../../src/sockets/node.ts";
import { listenTcp } from "../../../src/sockets/tcp.ts";
import { connectTls } from "../../../src/sockets/tls.ts";
import type { StreamSocket } from "../../../src/sockets/types.ts";
import { claim, closed, end, LOOPBACK, pathOf, pem, serveTls, until } from "./support.ts";

const { host } = LOOPBACK;
const dial = (port: number) => connectTls({ host, port, ca: pem("ca") }, 30_000);

async function pair(isSecure: boolean): Promise<StreamSocket[]> {
  const { promise, resolve } = Promise.withResolvers<StreamSocket>();
  const { port } = await (isSecure ? serveTls({}, resolve) : listenTcp(LOOPBACK, resolve));
  return [isSecure ? dial(port) : connectWithNode(host, port, 30_000), await promise];
}

function collect(socket: StreamSocket) {
  const input = { text: "" };
  socket.on("data", (chunk) => input.text += chunk.toString("latin1"));
  return input;
}

for (const isSecure of [false, true]) {
  const kind = isSecure ? "TLS" : "TCP";
  await claim(`${kind}: a client that has ended its side gets a late, long reply`, async () => {
    const [client, server] = await pair(isSecure);
    const [reply, request] = [collect(client), collect(server)];
    server.on("end", async () => {
      await sleep(50);
      server.write(Buffer.alloc(8_000_000, request.text));
      server.end();
    });
    client.write("question");
    client.end();
    await Promise.all([closed(client), closed(server)]);
    ok(reply.text === "question".repeat(1_000_000), `${reply.text.length} bytes`);
  });

  for (const side of ["client", "server"]) {
    await claim(`${kind}: a paused ${side} holds up its sender, and loses no byte`, async () => {
      const ends = await pair(isSecure);
      const [reader, writer] = side === "client" ? ends : ends.reverse();
      const input = collect(reader);
      reader.pause();
      const part = "\x00\x80\xff.".repeat(10_000);
      for (let i = 0; i < 500; i++) writeShort(writer, part);
      await sleep(500);
      ok(writer.writableLength > 0);
      reader.resume();
      await until(() => input.text.length >= 500 * part.length);
      ok(input.text === part.repeat(500));
    });
  }
}

await claim("TLS sends amid a turn, and in order, except on Node.js", async () => {
  const { promise, resolve } = Promise.withResolvers<StreamSocket>();
  const { port } = await serveTls({}, resolve);
  const file = pathOf("received");
  const words = ["s_client", "-quiet", "-connect", `${host}:${port}`];
  spawn("openssl", words, { stdio: ["pipe", openSync(file, "w"), "ignore"] });
  const socket = await promise;
  if (!sendImmediately(socket)) return equal(RUNTIME_NAME, "node");
  await sleep(100);
  let sent = "";
  const write = (text: string) => {
    sent += text;
    writeShort(socket, text);
  };
  for (const length of [1, 100_000, 1, 1]) {
    for (const letter of "ab\xff") write(letter.repeat(length));
    for (const endMs = Date.now() + 30_000; statSync(file).size < sent.length;) {
      ok(Date.now() < endMs);
    }
  }
  // More than the system's buffers take.
  for (const letter of "cde") {
    write(letter.repeat(6_000_000));
  }
  write("last");
  await until(() => statSync(file).size >= sent.length && socket.writableLength === 0);
  ok(readFileSync(file, "latin1") === sent);
  socket.resume();
  socket.end();
  await closed(socket);
});

await claim("a connection that ends amid its handshake is closed", async () => {
  const { port } = await serveTls({}, () => {});
  await closed(connect(port, host).resume().end("\x16\x03"));
});

await claim("an adopted connection may send its greeting in two packets", async () => {
  const { promise, resolve } = Promise.withResolvers<Buffer>();
  const recorder = await listenWithNode(LOOPBACK, (socket) => socket.once("data", resolve));
  dial(recorder.port);
  const greeting = await promise;
  const { server } = await serveTls({}, () => {});
  let client: Socket;
  const { port } = await listenWithNode(
    LOOPBACK,
    (socket) =>
      socket.once("data", (first: Buffer) => {
        client.write(greeting.subarray(-8));
        server.adopt(socket, first);
      }),
  );
  for (let round = 0; round < 20; round++) {
    client = connectWithNode(host, port, 30_000);
    client.write(greeting.subarray(0, -8));
    const answer = await new Promise<Buffer>((resolve) => client.once("data", resolve));
    equal(answer[0], 0x16);
    client.destroy();
  }
});
end();
