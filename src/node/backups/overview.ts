import type { BackupLocation } from "../../server/config.ts";
import { Archive, type Point } from "./archive.ts";
import { type Chain, listChains } from "./layout.ts";
import type { BackupObjects } from "./objects.ts";
import { KeyError } from "./sealer.ts";

/** A listing is cached for at least this long, because buckets bill for listings. */
const CACHE_MS_MIN = 5000;
/** A successful listing is also cached for at least this multiple of the time that it took. */
const CACHE_FACTOR = 20;

/** An index of the log, and its time in ISO 8601. */
export interface ListedPoint {
  readonly index: number;
  readonly time: string;
}

/** Any point from `from` to `to` can be restored. */
export interface ListedRange {
  readonly from: ListedPoint;
  readonly to: ListedPoint;
}

/** What one chain can restore. `from` and `to` are those of its last range. */
export interface ListedChain extends ListedRange {
  readonly cluster: string;
  readonly chain: number;
  readonly storedBytes: number;
  /** Oldest first. Snapshots without log are not among them. */
  readonly ranges: readonly ListedRange[];
  readonly snapshots: readonly (ListedPoint & { bytes: number; storedBytes: number })[];
}

/** The contents of a backup location. */
export interface Listing {
  /** The chain with the latest end comes last. */
  readonly backups: readonly ListedChain[];
  /** The chains that none of the given keys opens. */
  readonly locked: readonly (Chain & { readonly reason: string })[];
}

/** Lists what can be restored from a location, by the objects that exist. */
export async function listBackups(objects: BackupObjects): Promise<Listing> {
  const backups: ListedChain[] = [];
  const locked: Listing["locked"][number][] = [];
  for (const chain of await listChains(objects.store)) {
    try {
      const archive = await Archive.open(objects, chain);
      if (archive.snapshots.length > 0) backups.push(await describeChain(archive));
    } catch (error) {
      if (!(error instanceof KeyError)) throw error;
      locked.push({ ...chain, reason: error.message });
    }
  }
  return { backups: backups.sort((a, b) => Date.parse(a.to.time) - Date.parse(b.to.time)), locked };
}

async function describeChain(archive: Archive): Promise<ListedChain> {
  const log = await archive.log();
  const format = ({ index, timeMs }: Point) => ({ index, time: new Date(timeMs).toISOString() });
  const ranges = (await archive.ranges(log))
    .filter(({ from, to }, at, all) => to.index > from.index || at === all.length - 1)
    .map(({ from, to }) => ({ from: format(from), to: format(to) }));
  return {
    cluster: archive.chain.cluster,
    chain: archive.chain.number,
    ...ranges[ranges.length - 1],
    storedBytes: archive.storedBytes(log),
    ranges,
    snapshots: archive.snapshots.map((snapshot) => ({
      ...format(snapshot),
      bytes: snapshot.stored.copy.bytes,
      storedBytes: snapshot.storedBytes,
    })),
  };
}

/** The answer of GET /backups: the location, how to read it, and what can be restored from it. */
export class BackupOverview {
  readonly #place: BackupLocation;
  readonly #objects: BackupObjects;
  readonly #monotonicMs: () => number;
  #latest: { readonly json: Promise<string>; staleMs: number } | undefined;

  constructor(place: BackupLocation, objects: BackupObjects, monotonicMs: () => number) {
    this.#place = place;
    this.#objects = objects;
    this.#monotonicMs = monotonicMs;
  }

  /** The JSON. Concurrent requests share one listing. Rejects if the location cannot be read. */
  json(): Promise<string> {
    const startMs = this.#monotonicMs();
    if (this.#latest === undefined || startMs >= this.#latest.staleMs) {
      const latest = { json: this.#read(), staleMs: Infinity };
      const setExpiry = (factor: number) => {
        const nowMs = this.#monotonicMs();
        latest.staleMs = nowMs + Math.max(CACHE_MS_MIN, factor * (nowMs - startMs));
      };
      latest.json.then(() => setExpiry(CACHE_FACTOR), () => setExpiry(0));
      this.#latest = latest;
    }
    return this.#latest.json;
  }

  async #read(): Promise<string> {
    const { url, endpoint, region, urlStyle, keys = [], keyFile } = this.#place;
    const { backups } = await listBackups(this.#objects);
    const location = { place: url, endpoint, region, urlStyle };
    return JSON.stringify({ ...location, isEncrypted: keys.length > 0, keyFile, backups });
  }
}
