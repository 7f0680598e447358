import dns, { type LookupAddress } from "node:dns";
import { isIP, type LookupFunction } from "node:net";
import process from "node:process";
import { type Clock, SYSTEM_CLOCK } from "../base/clock.ts";

/** If a lookup takes longer than this, the cached answer is used instead. */
const SLOW_LOOKUP_MS = 250;
/** A cached answer that is older than this is not used. */
const ANSWER_AGE_MS_MAX = 120_000;
const ANSWERS_MAX = 1024;

type Addresses = LookupAddress[];

/** Resolves the names of outgoing connections, so that a slow resolver delays only the first. */
export class Lookups {
  readonly #resolve: (host: string) => Promise<Addresses>;
  readonly #clock: Clock;
  readonly #running = new Map<string, Promise<Addresses>>();
  /** The last successful answer for each host, oldest first. */
  readonly #answers = new Map<string, { readonly addresses: Addresses; readonly atMs: number }>();

  constructor(resolve: (host: string) => Promise<Addresses>, clock: Clock) {
    this.#resolve = resolve;
    this.#clock = clock;
  }

  /** Rejects with the resolver's error. Concurrent calls share one lookup, which takes a thread. */
  addresses(host: string): Promise<Addresses> {
    const running = this.#running.get(host) ?? this.#start(host);
    const last = this.#answers.get(host);
    if (last === undefined || this.#clock.monotonicMs() - last.atMs > ANSWER_AGE_MS_MAX) {
      return running;
    }
    return new Promise((resolve, reject) => {
      const timer = this.#clock.after(SLOW_LOOKUP_MS, () => resolve(last.addresses));
      running.then(resolve, reject).finally(() => timer.cancel());
    });
  }

  #start(host: string): Promise<Addresses> {
    const answers = this.#answers;
    const running = this.#resolve(host).finally(() => {
      this.#running.delete(host);
      // A failure discards the old answer. A success adds the new one at the end of the map.
      answers.delete(host);
    }).then((addresses) => {
      if (answers.size >= ANSWERS_MAX) answers.delete(answers.keys().next().value!);
      answers.set(host, { addresses, atMs: this.#clock.monotonicMs() });
      return addresses;
    });
    this.#running.set(host, running);
    return running;
  }
}

/** Asks the system's resolver, with the options that node:net has by default. */
export async function systemLookup(host: string): Promise<Addresses> {
  const hints = process.platform === "win32" ? 0 : dns.ADDRCONFIG;
  return await dns.promises.lookup(host, { all: true, hints });
}

const LOOKUPS = new Lookups(systemLookup, SYSTEM_CLOCK);

/** The option `lookup` of node:net and node:tls. */
export const lookup: LookupFunction = (host, { all }, done) => {
  LOOKUPS.addresses(host).then(
    (found) => all ? done(null, [...found]) : done(null, found[0].address, found[0].family),
    (error) => done(error, ""),
  );
};

/** Waits for the DNS lookup of a new connection. The connection reports any failure itself. */
export async function waitForLookup(host: string): Promise<void> {
  if (host !== "" && isIP(host) === 0) await LOOKUPS.addresses(host).catch(() => {});
}
