/**
 * Event streams, HEAD and persistent connections behind nginx, HAProxy and Caddy with their default
 * settings.
 */

import { afterAll, beforeAll, expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { describeWith } from "../../machine.ts";
import {
  freePort,
  launch,
  type Launched,
  scratchDirectory,
  type Server,
  startBalsa,
  until,
} from "../harness.ts";
import { ask, command, SseReader } from "../http_client.ts";

interface Proxy {
  readonly name: string;
  /** The command that runs the proxy in the foreground with a configuration file. */
  readonly words: (file: string) => readonly string[];
  /** The minimal configuration that forwards requests from the port `from` to the port `to`. */
  readonly config: (from: number, to: number, scratch: string) => string;
}

const PROXIES: readonly Proxy[] = [
  {
    name: "nginx",
    words: (file) => ["nginx", "-c", file],
    config: (from, to, scratch) => {
      const kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
      const paths = kinds.map((kind) => `${kind}_temp_path ${scratch}/${kind};`).join(" ");
      return `daemon off; user root; pid ${scratch}/pid; error_log stderr; events {}
        http { access_log off; ${paths}
          server { listen 127.0.0.1:${from}; location / { proxy_pass http://127.0.0.1:${to}; } } }`;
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
      `http://127.0.0.1:${from} {\n reverse_proxy 127.0.0.1:${to}\n}\n`,
  },
];

for (const { name, words, config } of PROXIES) {
  describeWith(name)(`HTTP behind ${name}`, () => {
    let balsa: Server;
    let proxy: Launched;
    let port = 0;
    beforeAll(async () => {
      const scratch = scratchDirectory();
      const file = join(scratch, "config");
      [balsa, port] = await Promise.all([startBalsa(), freePort()]);
      writeFileSync(file, config(port, balsa.httpPort, scratch));
      proxy = launch(words(file), scratch, { HOME: scratch });
      const answers = () => ask(port, "/health").then(({ status }) => status === 200, () => false);
      await until(answers, `${name} to answer`);
    }, 60_000);
    afterAll(async () => {
      await proxy.server.stop();
      await balsa.stop();
    });

    test("event streams send events immediately", async () => {
      const paths = ["/subscribe/news", "/changes", "/monitor"];
      const readers = paths.map((path) => new SseReader(port, path));
      const isOpen = ({ events, comments }: SseReader) => events.length + comments > 0;
      await until(() => readers.every(isOpen), "the first bytes", 10_000);
      expect(readers.map(({ status }) => status)).toEqual([200, 200, 200]);
      await command(port, ["PUBLISH", "news", "hello"]);
      await command(port, ["SET", "key", "value"]);
      const [news, changes] = readers;
      await until(() => news.events.length === 2 && changes.events.length === 1, "the events");
      expect(news.events[1].data).toBe("message,news,hello");
      for (const reader of readers) reader.close();
    });

    test.each(["backup", "rdb"])(
      "a download as %s has a length, which shows a cut",
      async (format) => {
        const response = await fetch(`http://127.0.0.1:${port}/backup?format=${format}`);
        const { byteLength } = await response.arrayBuffer();
        expect([response.status, response.headers.get("content-length")]).toEqual([
          200,
          `${byteLength}`,
        ]);
      },
    );

    test("requests on kept connections, long values and HEAD", async () => {
      const body = "x".repeat(900_000);
      expect((await ask(port, "/set/big", { method: "POST", body })).json)
        .toEqual({ result: "OK" });
      expect((await ask(port, "/get/big")).json).toEqual({ result: body });
      for (let i = 1; i <= 50; i++) expect(await command(port, ["INCR", "n"])).toBe(i);
      const head = await ask(port, "/get/n", { method: "HEAD" });
      expect(head.headers.get("content-length")).toBe(String('{"result":"50"}'.length));
    });
  });
}
