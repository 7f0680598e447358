// The ways on which a client reaches a node, and the ways in which its connection ends. A promise
// to clients is tested on each of them.

import { writeFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { connect as connectTls } from "node:tls";
import { TestCertificates } from "./cluster/certificates.ts";
import {
  balsaCommand,
  DEFAULT_RUNTIME,
  freePort,
  hasProgram,
  launch,
  type Launched,
  scratchDirectory,
  until,
} from "./harness.ts";
import { type Decoded, decodeReply, encodeCommand, RespError } from "./resp_client.ts";

/**
 * - `close`: the client closes its socket.
 * - `half-close`: it ends its side, and reads to the end.
 * - `reset`: it closes with SO_LINGER 0, as Jedis does.
 * - `quit`: it asks the server to close, by QUIT or `Connection: close`.
 */
export type Ending = "close" | "half-close" | "reset" | "quit";

export interface WayIn {
  readonly name: string;
  readonly protocol: "resp" | "http";
  /** The node's listener. */
  readonly listener: "tcp" | "tls" | "unix" | "http" | "https";
  /** The program in front of it. */
  readonly proxy?: "haproxy" | "nginx" | "balsa";
  readonly endings: readonly Ending[];
}

const ORDERLY: readonly Ending[] = ["close", "half-close", "quit"];
const ALL: readonly Ending[] = [...ORDERLY, "reset"];

export const WAYS_IN: readonly WayIn[] = [
  { name: "TCP", protocol: "resp", listener: "tcp", endings: ALL },
  // The runtimes cannot reset a TLS socket. Its last message causes a reset after `close`.
  { name: "TLS", protocol: "resp", listener: "tls", endings: ORDERLY },
  { name: "the Unix socket", protocol: "resp", listener: "unix", endings: ORDERLY },
  { name: "HTTP", protocol: "http", listener: "http", endings: ALL },
  { name: "HTTPS", protocol: "http", listener: "https", endings: ORDERLY },
  {
    name: "HAProxy in TCP mode",
    protocol: "resp",
    listener: "tcp",
    proxy: "haproxy",
    endings: ALL,
  },
  {
    name: "HAProxy in HTTP mode",
    protocol: "http",
    listener: "http",
    proxy: "haproxy",
    endings: ALL,
  },
  { name: "nginx", protocol: "http", listener: "http", proxy: "nginx", endings: ALL },
  { name: "balsa proxy", protocol: "resp", listener: "tcp", proxy: "balsa", endings: ALL },
  { name: "balsa proxy's HTTP", protocol: "http", listener: "tcp", proxy: "balsa", endings: ALL },
];

/** The arguments of `testWhere` and `describeWhere` for a test of all ways. */
export const HAS_PROXIES = [["haproxy", "nginx"].every(hasProgram), "haproxy and nginx"] as const;

/** The command that runs a proxy in the foreground, from the port `from` to the port `to`. */
export function proxyCommand(
  { proxy, protocol }: Pick<WayIn, "proxy" | "protocol">,
  from: number,
  to: number,
): string[] {
  if (proxy === "balsa") {
    const ports = protocol === "http" ? ["--port=0", `--http-port=${from}`] : [`--port=${from}`];
    return [...balsaCommand(DEFAULT_RUNTIME)!, "proxy", `--nodes=127.0.0.1:${to}`, ...ports];
  }
  const scratch = scratchDirectory();
  const file = join(scratch, "config");
  if (proxy === "haproxy") {
    const mode = protocol === "http" ? "mode http\n option abortonclose" : "mode tcp";
    writeFileSync(
      file,
      `global\n maxconn 500\nlisten balsa\n ${mode}\n timeout connect 5s\n timeout client 50s
      timeout server 50s\n bind 127.0.0.1:${from}\n server balsa 127.0.0.1:${to}\n`,
    );
    return ["haproxy", "-f", file];
  }
  const kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
  const paths = kinds.map((kind) => `${kind}_temp_path ${scratch}/${kind};`).join(" ");
  writeFileSync(
    file,
    `daemon off; master_process off; user root; pid ${scratch}/pid; error_log stderr; events {}
    http { access_log off; ${paths}
      server { listen 127.0.0.1:${from}; location / { proxy_pass http://127.0.0.1:${to}; } } }`,
  );
  return ["nginx", "-c", file];
}

/** All listeners of one node, and the proxies in front of them. */
export class Listeners {
  /** The flags that open them. */
  args: readonly string[] = [];
  readonly ports = { tcp: 0, tls: 0, http: 0, https: 0 };
  readonly path = join(scratchDirectory(), "socket");
  readonly #proxyPorts = new Map<WayIn, Promise<number>>();
  readonly #proxies: Launched[] = [];

  /** `port`: the node's port for plain RESP, if it has one already. */
  static async make(port?: number): Promise<Listeners> {
    const made = new Listeners();
    const { ports, path } = made;
    ports.tcp = port ?? await freePort();
    for (const name of ["tls", "http", "https"] as const) ports[name] = await freePort();
    const { folder } = await TestCertificates.make("localhost");
    made.args = Object.entries({
      "port": ports.tcp,
      "tls-port": ports.tls,
      "http-port": ports.http,
      "https-port": ports.https,
      "unixsocket": path,
      "tls-cert-file": folder.pathOf("localhost"),
      "tls-key-file": folder.pathOf("localhost", "key"),
    }).flatMap(([name, value]) => [`--${name}`, String(value)]);
    return made;
  }

  /** Opens a connection. Over HTTP, its requests have these `headers`. */
  async connect(way: WayIn, headers: Record<string, string> = {}): Promise<WayClient> {
    const isSecure = way.listener === "tls" || way.listener === "https";
    const at = way.listener === "unix"
      ? { path: this.path }
      : { host: "127.0.0.1", port: await this.#portOf(way, this.ports[way.listener]) };
    const socket = isSecure ? connectTls({ ...at, rejectUnauthorized: false }) : connect(at);
    await new Promise((resolve, reject) =>
      socket.on("error", reject).once(isSecure ? "secureConnect" : "connect", resolve)
    );
    return new WayClient(way, socket, headers);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#proxies.map(({ server }) => server.kill9()));
  }

  #portOf(way: WayIn, to: number): number | Promise<number> {
    if (way.proxy === undefined) return to;
    if (!this.#proxyPorts.has(way)) this.#proxyPorts.set(way, this.#startProxy(way, to));
    return this.#proxyPorts.get(way)!;
  }

  async #startProxy(way: WayIn, to: number): Promise<number> {
    const port = await freePort();
    this.#proxies.push(launch(proxyCommand(way, port, to), "", {}));
    const accepts = () =>
      new Promise<boolean>((resolve) => {
        const socket = connect(port, "127.0.0.1", () => resolve(true)).on("error", () =>
          resolve(false));
        socket.end();
      });
    await until(accepts, `${way.name} to listen`);
    return port;
  }
}

/** A connection with one command at a time. */
export class WayClient {
  readonly way: WayIn;
  /** Resolves when the connection has ended. */
  readonly closed: Promise<void>;
  isClosed = false;
  readonly #socket: Socket;
  readonly #headers: Record<string, string>;
  #input = "";
  #wake = () => {};

  constructor(way: WayIn, socket: Socket, headers: Record<string, string>) {
    this.way = way;
    this.#socket = socket;
    this.#headers = { Host: "localhost", ...headers };
    socket.on("data", (chunk: Buffer) => {
      this.#input += chunk.toString("latin1");
      this.#wake();
    });
    this.closed = new Promise<void>((resolve) => socket.on("close", () => resolve())).then(() => {
      this.isClosed = true;
      this.#wake();
    });
  }

  /** Resolves when the system has taken the command. */
  send(...argv: string[]): Promise<void> {
    const body = JSON.stringify(argv);
    const head = Object.entries({ ...this.#headers, "Content-Length": body.length })
      .map(([name, value]) => `${name}: ${value}\r\n`).join("");
    const text = this.way.protocol === "resp"
      ? encodeCommand(argv)
      : `POST / HTTP/1.1\r\n${head}\r\n${body}`;
    const written = new Promise<void>((resolve) =>
      this.#socket.write(text, "latin1", () => resolve())
    );
    return Promise.race([written, this.closed]);
  }

  /** The next reply; undefined if the connection ends first, or a proxy cannot reach the node. */
  async read(): Promise<Decoded | undefined> {
    for (;;) {
      const found = this.way.protocol === "resp" ? replyIn(this.#input) : responseIn(this.#input);
      if (found !== undefined) this.#input = "";
      if (found !== undefined || this.isClosed) return found?.reply;
      await new Promise<void>((resolve) => this.#wake = resolve);
    }
  }

  command(...argv: string[]): Promise<Decoded | undefined> {
    void this.send(...argv);
    return this.read();
  }

  /** Resolves when the connection has ended. */
  end(ending: Ending = "close"): Promise<void> {
    if (ending === "close") this.#socket.destroy();
    else if (ending === "reset") this.#socket.resetAndDestroy();
    else if (ending === "half-close") this.#socket.end();
    else {
      this.#headers.Connection = "close";
      void this.send(this.way.protocol === "resp" ? "QUIT" : "PING");
    }
    return this.closed;
  }
}

type Found = { readonly reply: Decoded | undefined } | undefined;

function replyIn(text: string): Found {
  try {
    return { reply: decodeReply(text) };
  } catch {
    return undefined;
  }
}

function responseIn(text: string): Found {
  const start = text.indexOf("\r\n\r\n") + 4;
  const length = Number(/^content-length: (\d+)/im.exec(text)?.[1]);
  if (start < 4 || !(text.length >= start + length)) return undefined;
  if (text[start] !== "{") return { reply: undefined };
  const { result, error } = JSON.parse(text.slice(start));
  return { reply: error === undefined ? result : new RespError(error) };
}
