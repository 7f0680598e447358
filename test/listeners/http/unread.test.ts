import { expect, test } from "bun:test";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, statSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { SCRIPT_TURNS } from "../../machine.ts";
import { scratchDirectory, until } from "../../system/harness.ts";

const RUN = fileURLToPath(new URL("./unread_run.ts", import.meta.url).href);

/** The number of connections to `port` that are open on the server's side. */
function established(port: number): number {
  const local = `:${port.toString(16).toUpperCase().padStart(4, "0")}`;
  // Only the first thousand lines begin with a space.
  const rows = readFileSync("/proc/net/tcp", "utf8").split("\n").map((line) =>
    line.trim().split(/ +/)
  );
  return rows.filter((row) => row[1]?.endsWith(local) && row[3] === "01").length;
}

/**
 * Reads an endless answer bit by bit. curl would read much at once, and then nothing for so long
 * that it counts as stopped.
 */
function readSlowly(port: number): Socket {
  const socket = connect(port, "127.0.0.1");
  socket.write("GET /stream HTTP/1.1\r\nHost: localhost\r\n\r\n");
  socket.on("data", () => {
    socket.pause();
    setTimeout(() => socket.resume(), 40);
  });
  socket.on("error", () => {});
  return socket;
}

const hasProc = existsSync("/proc/net/tcp");

for (const { script: [command, ...args], isMissing, title } of SCRIPT_TURNS) {
  test.concurrent.skipIf(isMissing || !hasProc)(
    `HttpServer on ${title}${
      hasProc ? "" : " (skipped without /proc)"
    } cuts who takes nothing of an answer, and nobody who is slow`,
    async () => {
      const children: ChildProcess[] = [];
      const server = spawn(command, [...args, RUN], { stdio: ["ignore", "pipe", "inherit"] });
      children.push(server);
      try {
        const port = Number(String((await once(server.stdout, "data"))[0]));
        const get = (path: string, ...more: string[]) => {
          const file = join(scratchDirectory(), "answer");
          const url = `http://127.0.0.1:${port}${path}`;
          const curl = spawn("curl", ["-sN", "-o", file, ...more, url], { stdio: "ignore" });
          children.push(curl);
          return { curl, bytes: () => existsSync(file) ? statSync(file).size : 0 };
        };
        const stopped = ["/huge", "/dropped"].map((path) => get(path, "--limit-rate", "500k"));
        for (const { curl, bytes } of stopped) {
          await until(() => bytes() > 0, "the first bytes");
          curl.kill("SIGSTOP");
        }
        const slow = get("/big", "--limit-rate", "8M");
        const stream = readSlowly(port);
        const ended = await once(slow.curl, "exit");
        expect([ended[0], slow.bytes()]).toEqual([0, 16 << 20]);
        const isOver = () => stream.closed || established(port) === 1;
        await until(isOver, "the end of those that stopped");
        expect(stream.closed).toBe(false);
        stream.destroy();
      } finally {
        for (const child of children) child.kill("SIGKILL");
      }
    },
  );
}
