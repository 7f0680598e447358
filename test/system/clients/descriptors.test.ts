// More connections than the process has file descriptors, on all ports at once.
import { afterAll, expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { LOG_DESCRIPTORS_MAX } from "../../../src/storage/log/rotation.ts";
import { TURNS } from "../../machine.ts";
import { TestCertificates } from "../cluster/certificates.ts";
import { cleanupAll, freePort, startBalsa, until } from "../harness.ts";
import { RespClient, textOf } from "../resp_client.ts";

const LIMIT = 256;
const FULL = "-ERR max number of clients reached\r\n";

afterAll(cleanupAll);

/**
 * Opens connections that send `text` and never close their side. Waits only for the first: those that
 * overflow the port's queue arrive seconds later.
 */
async function hold(port: number, count: number, text = ""): Promise<Socket[]> {
  const sockets = Array.from({ length: count }, () => {
    const socket = connect({ port, host: "127.0.0.1", allowHalfOpen: true });
    socket.on("error", () => {}).resume().write(text, "latin1");
    return socket;
  });
  await until(() => sockets.some(({ connecting }) => !connecting), "a connection");
  return sockets;
}

/** Sends PING and QUIT. Returns all that the server sends until it closes the connection. */
function ping(socket: Socket): Promise<string> {
  let text = "";
  socket.on("data", (chunk) => text += chunk).on("error", () => {}).write("PING\r\nQUIT\r\n");
  return new Promise((resolve) => socket.on("close", () => resolve(text)));
}

for (const { runtime, isMissing, title } of TURNS) {
  test.skipIf(isMissing)(`a node keeps descriptors for itself: ${title}`, async () => {
    const certificates = await TestCertificates.make("localhost");
    const [tlsPort, httpsPort, peerPort] = [await freePort(), await freePort(), await freePort()];
    const server = await startBalsa({
      runtime,
      wrapper: ["sh", "-c", `ulimit -n ${LIMIT} && exec "$@"`, "sh"],
      env: certificates.environmentOf("localhost", "optional"),
      args:
        `--tls-port ${tlsPort} --https-port ${httpsPort} --peer-port ${peerPort} --tls-auth-clients no`
          .split(" "),
    });
    const ca = readFileSync(certificates.folder.pathOf("ca"));
    const pingTls = () =>
      ping(connectTls({ port: tlsPort, host: "127.0.0.1", servername: "localhost", ca }));
    const client = await RespClient.open(server.port);
    const [, max] = await client.command("CONFIG", "GET", "maxclients") as string[];
    expect(server.output()).toInclude(`maxclients=${max}`);
    expect(textOf(await client.command("CONFIG", "SET", "maxclients", "1000"))).toEndWith(
      `try with ${max}`,
    );

    // Unfinished handshakes count as clients, and are closed.
    await client.command("CONFIG", "SET", "maxclients", "3");
    const silent = [...await hold(tlsPort, 1), ...await hold(tlsPort, 1, "\x16\x03\x01")];
    expect(await pingTls()).toBe(FULL);
    await client.command("CONFIG", "SET", "maxclients", max);

    const held = [...await hold(server.port, LIMIT)];
    await until(async () => {
      // A silent connection that overflowed the port's queue may never reach the server.
      held.push(...await hold(server.port, 1));
      return await ping(connect(server.port, "127.0.0.1")) === FULL;
    }, "a refusal");
    expect((await fetch(`http://127.0.0.1:${server.httpPort}/health`)).status).toBe(200);
    for (
      const [port, text] of [
        [server.httpPort, ""],
        [server.httpPort, "GET /"],
        [httpsPort, ""],
        [tlsPort, ""],
        [peerPort, "\0"],
        [peerPort, ""],
      ] as const
    ) {
      for (const socket of await hold(port, LIMIT, text)) held.push(socket);
    }
    expect(await client.command("SET", "k", "v")).toBe("OK");
    expect(await client.command("SAVE")).toBe("OK");
    expect(await client.command("RAFT.BACKUP")).toBeArray();
    expect(readdirSync(`/proc/${server.pid}/fd`).length).toBeLessThan(
      LIMIT - 20 - LOG_DESCRIPTORS_MAX,
    );
    await until(() => silent.every((each) => each.readableEnded || each.destroyed), "the timeout");

    for (const socket of [...held, ...silent]) socket.destroy();
    await until(async () => (await pingTls()).startsWith("+PONG"), "a free connection");
    // Every connection was counted down again.
    await client.command("CONFIG", "SET", "maxclients", "2");
    await until(async () => (await pingTls()).startsWith("+PONG"), "the second of two connections");
    expect((await server.stop()).code).toBe(0);
  });
}
