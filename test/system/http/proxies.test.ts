/**
 * HTTP behind nginx, HAProxy and Caddy, with the settings that the manual gives.
 */

import { afterAll, beforeAll, expect, test } from "bun:test";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { describeWith } from "../../machine.ts";
import {
  freePort,
  launch,
  type Launched,
  ROOT,
  scratchDirectory,
  type Server,
  startBalsa,
  until,
} from "../harness.ts";
import { ask, command, SseReader } from "../http_client.ts";

interface Proxy {
  readonly name: string;
  /** The path under which it serves the node. */
  readonly prefix?: string;
  /** The command that runs the proxy in the foreground with a configuration file. */
  readonly words: (file: string) => readonly string[];
  /** The minimal configuration that forwards requests from the port `from` to the port `to`. */
  readonly config: (from: number, to: number, scratch: string) => string;
}

const PROXIES: readonly Proxy[] = [
  {
    name: "nginx",
    prefix: "/kv",
    words: (file) => ["nginx", "-c", file],
    config: (from, to, scratch) => {
      const kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
      const paths = kinds.map((kind) => `${kind}_temp_path ${scratch}/${kind};`).join(" ");
      const [, block] = /```nginx\n([^`]*)```/.exec(readFileSync(`${ROOT}/docs/http.md`, "utf8"))!;
      // The node is listed twice, so that nginx has a next server for a repetition.
      return `daemon off; user root; pid ${scratch}/pid; error_log stderr; events {}
        http { access_log off; ${paths}
          upstream nodes { ${`server 127.0.0.1:${to} max_fails=0;`.repeat(2)} }
          server { listen 127.0.0.1:${from}; ${block.replace("127.0.0.1:8080", "nodes")} } }`;
    },
  },
  {
    name: "haproxy",
    words: (file) => ["haproxy", "-f", file],
    config: (from, to) =>
      [
        "defaults",
        "  mode http",
        "  timeout connect 5s",
        "  timeout client 50s",
        "  timeout server 50s",
        "listen balsa",
        `  bind 127.0.0.1:${from}`,
        `  server balsa 127.0.0.1:${to}`,
        "",
      ].join("\n"),
  },
  {
    name: "caddy",
    words: (file) => ["caddy", "run", "--adapter", "caddyfile", "--config", file],
    config: (from, to, scratch) =>
      `{\n admin off\n auto_https off\n storage file_system ${scratch}\n}\n` +
      `http://127.0.0.1:${from} {\n reverse_proxy 127.0.0.1:${to} {\n` +
      "transport http {\n keepalive off\n}\n}\n}\n",
  },
];

for (const { name, prefix = "", words, config } of PROXIES) {
  describeWith(name)(`HTTP behind ${name}`, () => {
    let balsa: Server;
    let proxy: Launched;
    let port = 0;
    /** Relays to the node, and can lose its next response, as a node that crashes does. */
    let losesResponse = false;
    const relay = createServer((client) => {
      const node = connect(balsa.httpPort, "127.0.0.1").on("error", () => client.destroy());
      client.on("error", () => {}).on("close", () => node.destroy()).pipe(node);
      node.on("end", () => client.end()).on("data", (data) => {
        if (losesResponse) client.destroy();
        else client.write(data);
        losesResponse = false;
      });
    });
    beforeAll(async () => {
      const scratch = scratchDirectory();
      const file = join(scratch, "config");
      [balsa, port] = await Promise.all([startBalsa(), freePort()]);
      const relayPort = await freePort();
      relay.listen(relayPort, "127.0.0.1");
      writeFileSync(file, config(port, relayPort, scratch));
      proxy = launch(words(file), scratch, { HOME: scratch });
      const answers = () =>
        ask(port, `${prefix}/health`).then(({ status }) => status === 200, () => false);
      await until(answers, `${name} to answer`);
    }, 300_000);
    afterAll(async () => {
      await proxy.server.stop();
      relay.close();
      await balsa.stop();
    });

    test("event streams send events immediately", async () => {
      const paths = ["/subscribe/news", "/changes", "/monitor"];
      const readers = paths.map((path) => new SseReader(port, prefix + path));
      const isOpen = ({ events, comments }: SseReader) => events.length + comments > 0;
      await until(() => readers.every(isOpen), "the first bytes", 10_000);
      expect(readers.map(({ status }) => status)).toEqual([200, 200, 200]);
      await command(balsa.httpPort, ["PUBLISH", "news", "hello"]);
      await command(balsa.httpPort, ["SET", "key", "value"]);
      const [news, changes] = readers;
      await until(() => news.events.length === 2 && changes.events.length === 1, "the events");
      expect(news.events[1].data).toBe("message,news,hello");
      for (const reader of readers) reader.close();
    });

    test.each(["backup", "rdb"])(
      "a download as %s has a length, which shows a cut",
      async (format) => {
        const response = await fetch(`http://127.0.0.1:${port}${prefix}/backup?format=${format}`);
        const { byteLength } = await response.arrayBuffer();
        expect([response.status, response.headers.get("content-length")]).toEqual([
          200,
          `${byteLength}`,
        ]);
      },
    );

    test("a key in a path arrives as it was sent", async () => {
      const keys = [
        "users/42",
        "https://example.com//a?b=c&d",
        "50% + 1",
        "a/../b",
        "k".repeat(12_000),
      ];
      for (const key of keys) {
        await ask(port, `${prefix}/set/${encodeURIComponent(key)}/a%2Fb?EX=100`);
        expect(await command(balsa.httpPort, ["GET", key])).toBe("a/b");
        expect(await command(balsa.httpPort, ["TTL", key])).toBeGreaterThan(0);
      }
    });

    test.each(["GET", "PUT", "POST"])(
      "a write by %s whose response is lost runs once",
      async (method) => {
        losesResponse = true;
        // `fetch` would repeat the request itself.
        const socket = connect(port, "127.0.0.1");
        socket.write(`${method} ${prefix}/incr/${method} HTTP/1.0\r\nHost: 127.0.0.1\r\n\r\n`);
        await once(socket.resume(), "close");
        expect(await command(balsa.httpPort, ["GET", method])).toBe("1");
      },
    );

    test("the console is served", async () => {
      const page = await fetch(`http://127.0.0.1:${port}${prefix}/console`);
      expect([page.status, new URL(page.url).pathname]).toEqual([
        200,
        expect.stringContaining(`${prefix}/console`),
      ]);
    });

    test("requests on kept connections, long values and HEAD", async () => {
      const body = "x".repeat(2_000_000);
      expect((await ask(port, `${prefix}/set/big`, { method: "POST", body })).json)
        .toEqual({ result: "OK" });
      expect((await ask(port, `${prefix}/get/big`)).json).toEqual({ result: body });
      for (let i = 1; i <= 50; i++) {
        expect((await ask(port, prefix + "/", { method: "POST", body: '["INCR","n"]' })).json)
          .toEqual({ result: i });
      }
      const head = await ask(port, `${prefix}/get/n`, { method: "HEAD" });
      expect(head.headers.get("content-length")).toBe(String('{"result":"50"}'.length));
    });
  });
}
