// Client-side caches of one key, which changes twice a second.
import { PATIENCE_MS_MAX } from "../../../src/proxy/node.ts";
import { ErrorReply } from "../../../src/resp/reply.ts";
import { sleep } from "../../system/harness.ts";
import { Client } from "../client.ts";
import { inSeconds } from "../journal.ts";
import type { Machine } from "../machine.ts";
import type { Run } from "../run.ts";
import type { Load } from "./load.ts";

const KEY = "cached";
/** Twice the time after which a node that is cut off closes its clients. */
const STALE_MS_MAX = 8000;

/** Each proxy has a cache with RESP3, and one with RESP2 and `REDIRECT`. */
export function startCaches(run: Run): Load {
  let latest = 0;
  const caches = run.cluster.proxies.flatMap((proxy) => {
    const writer = new Client(run, proxy);
    run.repeat(1000, async () => {
      const value = Number(await writer.call("INCR", KEY) ?? 0);
      latest = Math.max(latest, value);
    });
    return [new Cache(run, proxy, "RESP3"), new Cache(run, proxy, "REDIRECT")];
  });
  for (const cache of caches) run.repeat(100, () => cache.use(latest));
  return { finish: () => Math.min(...caches.map(({ invalidations }) => invalidations)) };
}

/** Whether a proxy has chosen another node within the time that it gives its clients to leave. */
function hasChangedRoute({ output }: Machine): boolean {
  const last = [...output.matchAll(/^(\S+) info +new connections go to a node/gm)].at(-1);
  return last !== undefined && Date.now() - Date.parse(last[1]) < PATIENCE_MS_MAX + 2000;
}

/** It keeps its entry until an invalidation, or the end of one of its connections. */
class Cache {
  invalidations = 0;
  readonly #run: Run;
  readonly #name: string;
  readonly #reader: Client;
  readonly #listener: Client | undefined;
  #listenerId: string | undefined;
  #isRedirected = false;
  /** It is made before its read, so that an invalidation cannot overtake it. */
  #entry: { value: number; staleMs?: number } | undefined;

  constructor(run: Run, proxy: Machine, kind: "RESP3" | "REDIRECT") {
    this.#run = run;
    this.#name = `a cache with ${kind} at ${proxy.name}`;
    const onMessage = (): void => {
      this.invalidations++;
      this.#entry = undefined;
    };
    const greeting = kind === "RESP3" ? [["HELLO", "3"], ["CLIENT", "TRACKING", "ON"]] : [];
    // A client ID is valid on one node, and the nearest route leaves a node while it lags.
    const mayBeClosed = () =>
      kind === "REDIRECT" && run.setup.route === "nearest" && hasChangedRoute(proxy);
    const options = { onMessage, mayBeClosed };
    this.#reader = new Client(run, proxy, { ...options, greeting, onClose: () => this.#flush() });
    if (kind === "RESP3") return;
    this.#listener = new Client(run, proxy, { ...options, onClose: () => this.#restart() });
  }

  /** Fills the cache, or compares it with the latest acknowledged value. */
  async use(latest: number): Promise<void> {
    const [entry, nowMs] = [this.#entry, performance.now()];
    if (entry === undefined) return await this.#fill();
    const isStale = entry.value < latest && this.#reader.machine.state !== "frozen";
    entry.staleMs = isStale ? entry.staleMs ?? nowMs : undefined;
    if (entry.staleMs === undefined || nowMs - entry.staleMs < STALE_MS_MAX) return;
    this.#fail(`is connected, and stale for ${inSeconds(STALE_MS_MAX)}`, entry.staleMs);
  }

  async #fill(): Promise<void> {
    if (this.#listener && !this.#isRedirected) return await this.#redirect(this.#listener);
    const entry = this.#entry = { value: 0 };
    const reply = await this.#reader.call("GET", KEY);
    if (reply === undefined) this.#entry = undefined;
    entry.value = Number(reply);
  }

  async #redirect(listener: Client): Promise<void> {
    if (this.#listenerId === undefined) {
      const replies = await listener.pipeline([["CLIENT", "ID"], [
        "SUBSCRIBE",
        "__redis__:invalidate",
      ]]);
      if (replies === undefined) return this.#restart();
      this.#listenerId = String(replies[0]);
    }
    const command = ["CLIENT", "TRACKING", "ON", "REDIRECT", this.#listenerId];
    const reply = await (await this.#reader.connect())?.call(...command).catch(() => undefined);
    if (!(reply instanceof ErrorReply)) {
      this.#isRedirected = reply !== undefined && this.#listenerId !== undefined;
      return;
    }
    // The listener's connection may be about to close.
    const startMs = performance.now();
    while (this.#listenerId !== undefined) {
      if (performance.now() - startMs < STALE_MS_MAX) await sleep(100);
      else this.#fail(`cannot use its open listener: ${reply.text}`, startMs);
    }
  }

  #fail(text: string, fromMs: number): void {
    this.#run.journal.failLasting("caches", `${this.#name} ${text}`, fromMs);
    this.#restart();
  }

  #flush(): void {
    this.#entry = undefined;
    this.#isRedirected = false;
  }

  #restart(): void {
    this.#flush();
    this.#listenerId = undefined;
    this.#listener?.close();
    this.#reader.close();
  }
}
