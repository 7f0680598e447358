import { callByHttp, Client } from "../client.ts";
import { PROXY_HTTP_PORT } from "../cluster.ts";
import type { Dice } from "../dice.ts";
import { inSeconds } from "../journal.ts";
import type { Machine } from "../machine.ts";
import { lastingProblem, type Run } from "../run.ts";
import type { Load } from "./load.ts";

/** A message that has not arrived so long after the last answer is missing. */
const DELIVERY_MS = 20_000;
const DELIVERIES_PER_SECOND = 600;
const ROOMS = 100;
const NEXT_NUMBER = "redis.call('PUBLISH', KEYS[1], redis.call('INCR', KEYS[1]))";

/** A client that publishes `NAME:1`, `NAME:2`, … and sends each after the previous one's reply. */
interface Publisher {
  readonly name: string;
  sent: number;
  /** The numbers whose PUBLISH got no reply or an error, and so may be missing or late. */
  readonly unanswered: Set<number>;
}

/** Checks the messages of one connection, from the confirmation of its subscription on. */
class Subscription {
  readonly #run: Run;
  readonly #name: string;
  /** For each publisher: the last number that has arrived or was sent before, and its arrival. */
  readonly #last: Map<string, { readonly publisher: Publisher; number: number; atMs: number }>;
  checked = 0;

  constructor(run: Run, name: string, publishers: readonly Publisher[]) {
    this.#run = run;
    this.#name = name;
    this.#last = new Map(
      publishers.map((each) => [each.name, { publisher: each, number: each.sent, atMs: 0 }]),
    );
  }

  onMessage(payload: string): void {
    const [name, text] = payload.split(":");
    const [last, number] = [this.#last.get(name)!, Number(text)];
    const isEarly = number <= last.number && last.atMs === 0;
    if (isEarly || last.publisher.unanswered.has(number)) return;
    if (number !== nextAnswered(last.publisher, last.number)) {
      this.#run.journal.fail("messages", `${this.#name} got ${payload} after ${last.number}`);
    }
    last.number = number;
    last.atMs = performance.now();
    this.checked++;
  }

  /** Whether each publisher has been heard since a time. */
  hasHeardAll(sinceMs: number): boolean {
    return [...this.#last.values()].every(({ atMs }) => atMs >= sinceMs);
  }

  get isComplete(): boolean {
    return [...this.#last.values()].every(({ publisher, number }) =>
      nextAnswered(publisher, number) > publisher.sent
    );
  }

  /** A kill, a freeze or a planned stop of one node must close no subscriber. */
  onClosed(): void {
    const [{ journal }, nowMs] = [this.#run, performance.now()];
    if (journal.permits("closed subscribers", nowMs)) return;
    journal.failUnlessStalled("messages", `${this.#name} was closed`, nowMs - DELIVERY_MS);
  }
}

function nextAnswered({ unanswered }: Publisher, after: number): number {
  let number = after + 1;
  while (unanswered.has(number)) number++;
  return number;
}

/**
 * Publishers and subscribers behind the proxies, over RESP and HTTP. Each open subscriber gets each
 * answered message once, and in its publisher's order.
 */
export function startSubscribers(run: Run, dice: Dice): Load {
  const { cluster, journal } = run;
  const count = dice.pick(run.tenant ? [4, 20] : [20, 100, 600]);
  const publishers: Publisher[] = [];
  const open = new Set<Subscription>();
  const all: Subscription[] = [];
  journal.note(`  ${count} subscribers`);

  const pauseMs = Math.max(100, 2000 * cluster.proxies.length * count / DELIVERIES_PER_SECOND);
  const addPublisher = (name: string, publish: (payload: string) => Promise<unknown>): void => {
    const publisher: Publisher = { name, sent: 0, unanswered: new Set() };
    publishers.push(publisher);
    run.repeat(pauseMs, async () => {
      const number = ++publisher.sent;
      if (await publish(`${name}:${number}`) === undefined) publisher.unanswered.add(number);
    });
  };
  const begin = (name: string): Subscription => {
    const subscription = new Subscription(run, name, publishers);
    open.add(subscription);
    all.push(subscription);
    return subscription;
  };
  const end = (subscription: Subscription | undefined): void => {
    if (subscription !== undefined && open.delete(subscription)) subscription.onClosed();
  };

  for (const proxy of cluster.proxies) {
    const client = new Client(run, proxy);
    addPublisher(`resp-${proxy.name}`, (payload) => client.call("PUBLISH", "news", payload));
    addPublisher(`http-${proxy.name}`, (text) => callByHttp(run, proxy, `publish/news/${text}`));
    keepStreaming(run, proxy, () => begin(`the event stream of ${proxy.name}`), end);
  }
  for (let i = 0; i < count; i++) {
    const proxy = cluster.proxies[i % cluster.proxies.length];
    let subscription: Subscription | undefined;
    const client = new Client(run, proxy, {
      onMessage: (reply) => subscription?.onMessage((reply as string[])[2]),
      onClose: () => {
        end(subscription);
        subscription = undefined;
      },
    });
    run.repeat(1000, async () => {
      if (subscription !== undefined || !await client.call("SUBSCRIBE", "news")) return;
      subscription = begin(`a subscriber at ${proxy.name}`);
    });
  }
  run.unserved.push((sinceMs) => {
    const { length } = [...open].filter((each) => !each.hasHeardAll(sinceMs));
    return length === 0 ? undefined : `${length} open subscribers lack the messages of a publisher`;
  });
  followNumbers(run);
  return {
    bursts: [{ name: `a client subscribes to ${ROOMS} channels`, run: (at) => joinRooms(run, at) }],
    async finish() {
      const startMs = performance.now();
      const problem = await lastingProblem(DELIVERY_MS, () => {
        const { length } = [...open].filter(({ isComplete }) => !isComplete);
        return length === 0 ? undefined : `${length} open subscribers lack the last messages`;
      });
      if (problem !== undefined) journal.failUnlessStalled("messages", problem, startMs);
      open.clear();
      return all.reduce((sum, { checked }) => sum + checked, 0);
    },
  };
}

/** Subscribes over HTTP, and again after each end. A stream may end only with an error message. */
function keepStreaming(
  run: Run,
  proxy: Machine,
  begin: () => Subscription,
  end: (subscription: Subscription | undefined) => void,
): void {
  const url = `http://${proxy.host.address}:${PROXY_HTTP_PORT}/subscribe/news`;
  const headers = { authorization: `Bearer ${run.password}`, accept: "text/event-stream" };
  let isOpen = false;
  const listen = async (): Promise<void> => {
    const abort = new AbortController();
    const connection = { close: () => abort.abort() };
    run.connections.add(connection);
    let subscription: Subscription | undefined;
    let [text, hasError] = ["", false];
    try {
      const { body } = await fetch(url, { headers, signal: abort.signal });
      for await (const chunk of body!.pipeThrough(new TextDecoderStream())) {
        const lines = (text + chunk).split("\n");
        text = lines.pop()!;
        for (const [kind, , payload] of lines.map((line) => line.split(","))) {
          if (kind === "data: subscribe") subscription = begin();
          else if (kind === "data: message") subscription!.onMessage(payload);
          else hasError ||= kind === "data: error";
        }
      }
    } catch {
      // A stream that was cut has no error message.
    }
    run.connections.delete(connection);
    isOpen = false;
    if (abort.signal.aborted) return;
    if (subscription !== undefined && !hasError) {
      run.journal.fail("messages", `an event stream of ${proxy.name} ended without an error`);
    }
    end(subscription);
  };
  run.repeat(1000, () => {
    if (!isOpen) void listen();
    isOpen = true;
  });
}

/** A script publishes 1, 2, 3, … An open subscriber gets each once, whatever happens to its node. */
function followNumbers(run: Run): void {
  const { cluster, journal } = run;
  for (const proxy of cluster.proxies) {
    let isSubscribed = false;
    let last: number | undefined;
    const client = new Client(run, proxy, {
      onMessage: (reply) => {
        const number = Number((reply as string[])[2]);
        if (last !== undefined && number !== last + 1) {
          const text = `a subscriber at ${proxy.name} got message ${number} after ${last}`;
          journal.fail("messages", text);
        }
        last = number;
      },
      onClose: () => [isSubscribed, last] = [false, undefined],
    });
    run.repeat(1000, async () => {
      isSubscribed ||= await client.call("SUBSCRIBE", "numbers") !== undefined;
    });
    const publisher = new Client(run, proxy);
    run.repeat(200, async () => void await publisher.call("EVAL", NEXT_NUMBER, "1", "numbers"));
  }
}

/** A chat server starts. Its pipeline must not take a round trip for each command. */
async function joinRooms(run: Run, at: Machine): Promise<void> {
  const client = new Client(run, at, { onMessage: () => {} });
  await client.connect();
  const startMs = performance.now();
  await client.pipeline(Array.from({ length: ROOMS }, (_, i) => ["SUBSCRIBE", `room:${i}`]));
  client.close();
  const tookMs = performance.now() - startMs;
  if (tookMs < 2000 + 10 * run.roundTripMs || run.journal.permits("closed listeners", startMs)) {
    return;
  }
  run.journal.failLasting(
    "messages",
    `a pipeline of subscriptions took ${inSeconds(tookMs)}`,
    startMs,
  );
}
