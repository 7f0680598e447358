import { setTimeout as sleep } from "node:timers/promises";
import { Prng } from "../../src/base/prng.ts";
import { Recorder } from "../../src/checker/recorder.ts";
import {
  outcomeOf,
  readOf,
  type Request,
  storedKeys,
  UNKNOWN,
  Workload,
} from "../../src/checker/workload.ts";
import { callWithin, Connections, Endpoint } from "./endpoint.ts";
import { AnswerError, isNodeError } from "../admin/cluster_client.ts";
import type { RespClient } from "../client/resp_client.ts";
import { ErrorReply } from "../../src/resp/reply.ts";
import type { PeerAddress } from "../peer_address.ts";
import { redirectOf } from "../client/shards/topology.ts";

/** The number of keys that are deleted together at the end. */
const DELETE_BATCH = 100;
const DELETE_TIMEOUT_MS = 2000;
const COMPLAINTS_MAX = 10;

export interface CheckClientsOptions {
  /** The addresses of the store, which may change during the check. */
  readonly endpoints: () => readonly Endpoint[];
  readonly clients: number;
  /** The number of commands that a client sends at the same time. */
  readonly depth: number;
  readonly seed: number;
  /** The prefix of all keys. */
  readonly prefix: string;
  /** Whether the store has list commands. */
  readonly lists: boolean;
  /** If no reply comes within this time, the outcome counts as unknown. */
  readonly timeoutMs: number;
  /** The pause between two commands of one sending loop; 0: send the next one immediately. */
  readonly pauseMs?: number;
  readonly onDone?: (isRead: boolean) => void;
}

/**
 * An occasional write of this size keeps replicas busy, which exposes stale reads from a lagging
 * one.
 */
const BALLAST_BYTES = 128 * 1024;
const BALLAST_ONE_IN = 200;
/** One in this many acknowledged writes is read back immediately, from any address. */
const READ_BACK_ONE_IN = 3;
const REDIRECTS_MAX = 4;
const RETRY_MS = 20;
/** The final reads stop when no key could be read for this long. */
const FINAL_READ_MS = 10_000;
const FINAL_READ_CONCURRENCY = 16;

/** The clients of the check. They send commands to all addresses and record the outcomes. */
export class CheckClients {
  readonly recorder = new Recorder();
  /** The first few errors that a correct store does not return. */
  readonly complaints: string[] = [];
  readonly #options: CheckClientsOptions;
  readonly #workload: Workload;
  readonly #random: Prng;
  readonly #ballast = "x".repeat(BALLAST_BYTES);
  /** The addresses that were learnt only from redirections. */
  readonly #discoveredEndpoints: Endpoint[] = [];
  #connections: Connections[] = [];
  #sendLoops: Promise<void>[] = [];
  #isStopping = false;

  constructor(options: CheckClientsOptions) {
    this.#options = options;
    this.#random = new Prng(options.seed);
    const { prefix, lists } = options;
    this.#workload = new Workload({ random: this.#random, prefix, lists, hashTags: true });
  }

  /** Starts the clients, which run until `stop`. */
  start(): void {
    this.#connections = Array.from({ length: this.#options.clients }, () => new Connections());
    this.#sendLoops = this.#connections.flatMap((connections) =>
      Array.from({ length: this.#options.depth }, () => this.#run(connections))
    );
  }

  /** Stops the clients after their current commands. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await Promise.all(this.#sendLoops);
  }

  /**
   * Reads every key once more, to detect writes that were lost later. Returns the number of keys
   * that could not be read, whose state is unknown.
   */
  async readAll(): Promise<number> {
    const requests = this.recorder.requests.map(readOf);
    let unreadCount = requests.length;
    let endMs = performance.now() + FINAL_READ_MS;
    const readLoop = async (i: number): Promise<void> => {
      for (let request = requests.pop(); request !== undefined; request = requests.pop()) {
        while (performance.now() < endMs) {
          if (await this.#perform(this.#connections[i % this.#connections.length], request)) {
            unreadCount--;
            endMs = performance.now() + FINAL_READ_MS;
            break;
          }
          await sleep(RETRY_MS);
        }
      }
    };
    await Promise.all(Array.from({ length: FINAL_READ_CONCURRENCY }, (_, i) => readLoop(i)));
    return unreadCount;
  }

  /** Deletes the written keys, if the store allows it, and closes the connections. */
  async close(deletesKeys = true): Promise<void> {
    if (deletesKeys) await this.#deleteKeys();
    for (const connections of this.#connections) connections.close();
  }

  async #deleteKeys(): Promise<void> {
    const keys = this.recorder.requests.flatMap(({ operation }) => storedKeys(operation.key));
    keys.push(this.#ballastKey);
    for (const endpoint of this.#endpoints) {
      const client = await this.#connections[0].to(endpoint).catch(() => undefined);
      if (client === undefined) continue;
      let reply: unknown;
      for (let i = 0; i < keys.length; i += DELETE_BATCH) {
        const batch = keys.slice(i, i + DELETE_BATCH);
        reply = await callWithin(client, ["DEL", ...batch], DELETE_TIMEOUT_MS);
        if (typeof reply !== "number") break;
      }
      if (typeof reply === "number") return;
      const isShard = reply instanceof ErrorReply && /^(CROSSSLOT|MOVED) /.test(reply.text);
      if (!isShard) continue;
      // A shard deletes its own keys, and refuses the others.
      for (let i = 0; i < keys.length; i += DELETE_BATCH) {
        await Promise.all(
          keys.slice(i, i + DELETE_BATCH).map((key) =>
            callWithin(client, ["DEL", key], DELETE_TIMEOUT_MS)
          ),
        );
      }
    }
  }

  get #endpoints(): readonly Endpoint[] {
    return this.#options.endpoints().concat(this.#discoveredEndpoints);
  }

  #endpointAt({ host, port }: PeerAddress, { options }: Endpoint): Endpoint {
    const address = { host: host || options.host, port, socket: undefined };
    const candidate = new Endpoint({ ...options, ...address });
    const known = this.#endpoints.find(({ name }) => name === candidate.name);
    if (known === undefined) this.#discoveredEndpoints.push(candidate);
    return known ?? candidate;
  }

  get #ballastKey(): string {
    return `${this.#options.prefix}ballast`;
  }

  async #run(connections: Connections): Promise<void> {
    const { pauseMs = 0 } = this.#options;
    while (!this.#isStopping) {
      const request = this.#workload.next();
      const isDone = await this.#perform(connections, request);
      if (isDone && !request.isRead && this.#random.below(READ_BACK_ONE_IN) === 0) {
        await this.#perform(connections, readOf(request));
      }
      // A read without concurrent commands lets the recorder check and shorten the key's history.
      const { key } = request.operation;
      if (!this.#workload.isInUse(key) && this.recorder.canSettle(key)) {
        await this.#perform(connections, readOf(request));
        this.recorder.settle(key);
      }
      if (!isDone) await sleep(RETRY_MS);
      else if (pauseMs > 0) await sleep(pauseMs);
    }
  }

  /**
   * Sends a request to a random usable address, and follows MOVED. The random choice also tests a
   * slot's former owners, which must not answer. Returns whether the request succeeded.
   */
  async #perform(connections: Connections, request: Request): Promise<boolean> {
    const usable = this.#endpoints.filter((each) => each.isUsable(request.isRead));
    if (usable.length === 0) return false;
    let endpoint = usable[this.#random.below(usable.length)];
    for (let hops = 0; hops <= REDIRECTS_MAX && endpoint.isUsable(request.isRead); hops++) {
      const result = await this.#performAt(connections, endpoint, request);
      if (typeof result === "boolean") return result;
      endpoint = result;
    }
    return false;
  }

  /** Returns whether the request succeeded, or the address that it was redirected to. */
  async #performAt(
    connections: Connections,
    endpoint: Endpoint,
    request: Request,
  ): Promise<boolean | Endpoint> {
    endpoint.pendingCommands++;
    try {
      const client = await connections.to(endpoint);
      return await this.#send(client, endpoint, request);
    } catch (error) {
      if (!isNodeError(error)) throw error;
      if (error instanceof AnswerError) this.#recordUnexpectedError(error.message);
      endpoint.markSilent();
      return false;
    } finally {
      endpoint.pendingCommands--;
    }
  }

  async #send(
    client: RespClient,
    endpoint: Endpoint,
    request: Request,
  ): Promise<boolean | Endpoint> {
    const { timeoutMs } = this.#options;
    if (!client.isOpen) return false;
    if (!request.isRead && this.#random.below(BALLAST_ONE_IN) === 0) {
      void callWithin(client, ["SET", this.#ballastKey, this.#ballast], timeoutMs);
    }
    const call = this.recorder.call(request, endpoint.name);
    const reply = await callWithin(client, request.argv, timeoutMs);
    const redirect = redirectOf(reply ?? null);
    const isMoved = redirect !== undefined && !redirect.isAsk;
    if (isMoved) {
      call.discard();
      endpoint.markAnswered();
      return this.#endpointAt(redirect, endpoint);
    }
    const outcome = reply === undefined ? UNKNOWN : outcomeOf(request, reply);
    call.end(outcome);
    if (reply === undefined) endpoint.markSilent();
    else endpoint.markAnswered();
    if (client.protocolError !== undefined) this.#recordUnexpectedError(client.protocolError);
    if (outcome.kind === "done") {
      this.#options.onDone?.(request.isRead);
      return true;
    }
    if (outcome.kind === "not done" && outcome.isReadOnly) endpoint.markReadOnly();
    if (outcome.kind === "unknown" && outcome.text !== undefined) {
      this.#recordUnexpectedError(`${request.argv.join(" ")}: ${outcome.text}`);
    }
    return false;
  }

  #recordUnexpectedError(text: string): void {
    if (this.complaints.length < COMPLAINTS_MAX) this.complaints.push(text);
  }
}
