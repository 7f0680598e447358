import { RespClient } from "../../cli/client/resp_client.ts";
import { messageOf } from "../../src/base/errors.ts";
import { ErrorReply, type Reply } from "../../src/resp/reply.ts";
import { sleep } from "../system/harness.ts";
import { PROXY_HTTP_PORT } from "./cluster.ts";
import { inSeconds } from "./journal.ts";
import type { Machine } from "./machine.ts";
import { PATIENCE_MS, type Run } from "./run.ts";

export type Command = readonly string[];

export interface ClientOptions {
  /** Sent on each new connection, after the login. */
  readonly greeting?: readonly Command[];
  /** Makes it a listener, which an event may close so that it misses nothing unknowingly. */
  readonly onMessage?: (reply: Reply) => void;
  readonly onClose?: () => void;
  /** Whether the manual permits that it is closed now, without an event. */
  readonly mayBeClosed?: () => boolean;
}

/** Twice the default request timeout. */
const WAIT_MS_MAX = 20_000;
const LOG_DELAY_MS = 200;
/** The errors that a stalled host can cause. */
const TIMEOUTS = /^(UNKNOWN|CLUSTERDOWN|BUSY|LOADING|STALE|TRYAGAIN (?!commands that ran))/;

/** Records an error reply to a request of `sentMs`, unless an event permits it. */
function reportError(run: Run, at: Machine, text: string, sentMs: number): void {
  if (TIMEOUTS.test(text)) reportTimeout(run, at, `answered ${text}`, sentMs);
  else run.journal.fail("errors", `${at.name} answered ${text}`);
}

/** Records a request of `sentMs` that was not served, unless an event permits it. */
function reportTimeout({ journal }: Run, at: Machine, text: string, sentMs: number): void {
  if (journal.permits(`errors at ${at.name}`, sentMs)) return;
  journal.failUnlessStalled("errors", `${at.name} ${text}`, sentMs - 3000);
}

/** Sends a command to a proxy as a path. Returns its result, or undefined after an error. */
export async function callByHttp(
  run: Run,
  proxy: Machine,
  path: string,
  connection: "keep-alive" | "close" = "keep-alive",
): Promise<unknown> {
  const url = `http://${proxy.host.address}:${PROXY_HTTP_PORT}/${path}`;
  const headers = { authorization: `Bearer ${run.password}`, connection };
  const [sentMs, signal] = [performance.now(), AbortSignal.timeout(PATIENCE_MS)];
  try {
    const response = await fetch(url, { method: "POST", headers, signal });
    const { result, error } = await response.json() as { result?: unknown; error?: string };
    if (result === undefined) reportError(run, proxy, `${error} (HTTP)`, sentMs);
    return result;
  } catch (error) {
    reportTimeout(run, proxy, `failed over HTTP: ${messageOf(error)}`, sentMs);
  }
}

/** An application's connection. It reconnects, repeats no command, and reports all that goes wrong. */
export class Client {
  readonly machine: Machine;
  readonly #run: Run;
  readonly #options: ClientOptions;
  #connection: Promise<RespClient | undefined> | undefined;
  #lastCommand = "";

  constructor(run: Run, machine: Machine, options: ClientOptions = {}) {
    this.machine = machine;
    this.#run = run;
    this.#options = options;
  }

  /** Returns the reply, or undefined after an error, which leaves the outcome open. */
  async call(...command: string[]): Promise<Reply | undefined> {
    return (await this.pipeline([command]))?.[0];
  }

  /** Returns the replies, or undefined after any error. */
  async pipeline(commands: readonly Command[]): Promise<Reply[] | undefined> {
    const connection = await this.connect();
    return connection && await this.#send(connection, commands);
  }

  /** Returns its connection, whose replies nothing checks; undefined after an error. */
  connect(): Promise<RespClient | undefined> {
    if (this.#connection !== undefined) return this.#connection;
    const opening = this.#connection = this.#open();
    this.#run.connections.add(this);
    void opening.then(async (connection) => {
      await connection?.closed;
      if (this.#connection !== opening) return;
      this.close();
      const { onMessage, onClose, mayBeClosed } = this.#options;
      onClose?.();
      const nowMs = performance.now();
      // It may read the machine's log, whose line can arrive after the close that it explains.
      if (mayBeClosed !== undefined) await sleep(LOG_DELAY_MS);
      if (!connection || mayBeClosed?.()) return;
      if (onMessage && this.#run.journal.permits("closed listeners", nowMs)) return;
      const what = connection.protocolError === undefined
        ? `closed a ${onMessage ? "listener" : "client"}`
        : `sent a malformed reply (${connection.protocolError})`;
      reportTimeout(this.#run, this.machine, `${what} after ${this.#lastCommand}`, nowMs);
    });
    return opening;
  }

  /** Closes its connection. The next command opens another one. */
  close(): void {
    void this.#connection?.then((connection) => connection?.close());
    this.#connection = undefined;
    this.#run.connections.delete(this);
  }

  async #open(): Promise<RespClient | undefined> {
    const { cluster } = this.#run;
    const { host, port, tls } = cluster.endpointOf(this.machine);
    const { greeting = [], onMessage } = this.#options;
    const startMs = performance.now();
    try {
      const connection = await RespClient.connect(host, port, tls);
      if (onMessage !== undefined) connection.onMessage = onMessage;
      const replies = await this.#send(connection, [["AUTH", this.#run.password], ...greeting]);
      if (replies === undefined) connection.close();
      return connection;
    } catch (error) {
      reportTimeout(this.#run, this.machine, `took no client: ${messageOf(error)}`, startMs);
    }
  }

  async #send(connection: RespClient, commands: readonly Command[]): Promise<Reply[] | undefined> {
    const name = this.#lastCommand = commands[0][0];
    const sentMs = performance.now();
    const timer = setTimeout(() => {
      this.#run.journal.fail("errors", `${this.machine.name} never answered ${name}`);
      connection.close();
    }, PATIENCE_MS);
    // `connect` reports a closed connection.
    const replies = await connection.callAll(commands).catch(() => undefined);
    clearTimeout(timer);
    const waitedMs = performance.now() - sentMs;
    if (waitedMs > WAIT_MS_MAX) {
      reportTimeout(this.#run, this.machine, `took ${inSeconds(waitedMs)} for ${name}`, sentMs);
    }
    const error = replies?.flat().find((reply) => reply instanceof ErrorReply);
    if (error === undefined) return replies;
    reportError(this.#run, this.machine, `${error.text.slice(0, 120)} (${name})`, sentMs);
  }
}
