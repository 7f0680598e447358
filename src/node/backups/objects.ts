import { Buffer } from "node:buffer";
import * as v from "valibot";
import type { Entry } from "../../raft/types.ts";
import { decodeEntries, encodeEntries } from "../../storage/log/codec.ts";
import { CountSchema } from "../../transport/json.ts";
import { BackupError, CopySchema } from "./copy_file.ts";
import { hashOf, type Sealer } from "./sealer.ts";
import type { BackupStore, StoredObject } from "./store.ts";

const NameSchema = v.pipe(v.string(), v.regex(/^[0-9a-z/-]+$/));

/** The roster (the versioned list of a cluster's shards) at the time when an object was written. */
const RosterSchema = v.object({
  id: v.string(),
  version: CountSchema,
  shards: v.array(v.string()),
});
export type StoredRoster = Readonly<v.InferOutput<typeof RosterSchema>>;

/** A snapshot's descriptor: its metadata, and the names of the parts of its state.db in order. */
const SnapshotSchema = v.object({
  copy: CopySchema,
  parts: v.array(NameSchema),
  roster: v.optional(RosterSchema),
});
export type StoredSnapshot = Readonly<v.InferOutput<typeof SnapshotSchema>>;

/** The header of a segment, which is an object with consecutive log entries. */
const SegmentSchema = v.object({
  first: CountSchema,
  last: CountSchema,
  firstTerm: CountSchema,
  lastTerm: CountSchema,
  /** The version of the state machine that applied the entries. */
  version: CountSchema,
  /** The digest of the state after the last entry, where it was known. */
  digest: v.optional(CountSchema),
  roster: v.optional(RosterSchema),
});

/** Entries of the log, as the state machine of `version` has applied them. */
export interface Segment extends Readonly<v.InferOutput<typeof SegmentSchema>> {
  readonly entries: readonly Entry[];
}

/** An object in its stored form: compressed, possibly encrypted, and with the hash in its name. */
export interface SealedObject {
  readonly name: string;
  readonly bytes: Uint8Array;
}

/** An object's content does not match the hash in its name. */
export class DamagedObject extends BackupError {
  override name = "DamagedObject";
  readonly object: string;

  constructor(object: string, how = "damaged") {
    super(`${object} is ${how}`);
    this.object = object;
  }
}

/** An object does not exist. */
export class MissingObject extends DamagedObject {
  override name = "MissingObject";

  constructor(object: string) {
    super(object, "missing");
  }
}

/** Reads and writes the objects of a backup. */
export class BackupObjects {
  readonly store: BackupStore;
  readonly #sealer: Sealer;

  constructor(store: BackupStore, sealer: Sealer) {
    this.store = store;
    this.#sealer = sealer;
  }

  /** The same objects, for a reader that must not miss any: see `listedTwice`. */
  listedTwice(): BackupObjects {
    return new BackupObjects(listedTwice(this.store), this.#sealer);
  }

  /** Compresses, encrypts and names an object. The result can be written again after a failure. */
  async seal(name: string, content: Uint8Array): Promise<SealedObject> {
    const bytes = await this.#sealer.seal(content);
    return { name: `${name}-${hashOf(bytes)}`, bytes };
  }

  /** Writes an object, and returns its name. */
  async write(name: string, content: Uint8Array): Promise<string> {
    const sealed = await this.seal(name, content);
    await this.store.put(sealed.name, sealed.bytes);
    return sealed.name;
  }

  /** Downloads an object in its stored form, which takes less memory. Throws MissingObject. */
  async fetch(name: string): Promise<SealedObject> {
    const bytes = await this.store.get(name);
    if (bytes === undefined) throw new MissingObject(name);
    return { name, bytes };
  }

  /** The content of an object that was fetched. Throws DamagedObject or KeyError. */
  async open({ name, bytes }: SealedObject): Promise<Uint8Array> {
    const isIntact = (stored: Uint8Array) => name.endsWith(`-${hashOf(stored)}`);
    if (isIntact(bytes)) return await this.#sealer.open(bytes);
    // The download may have been cut short or corrupted, while the object is intact.
    const secondDownload = await this.store.get(name);
    if (secondDownload === undefined || !isIntact(secondDownload)) throw new DamagedObject(name);
    return await this.#sealer.open(secondDownload);
  }

  /** Whether an object is encrypted as a new one would be: with the current key, or with none. */
  isSealedWithCurrentKey({ bytes }: SealedObject): Promise<boolean> {
    return this.#sealer.isCurrent(bytes);
  }

  /** Reads a snapshot's descriptor. Throws as `fetch` and `open` do. */
  async snapshot(name: string): Promise<StoredSnapshot> {
    return parse(SnapshotSchema, name, await this.open(await this.fetch(name)));
  }

  async segment(sealed: SealedObject): Promise<Segment> {
    const { name } = sealed;
    const opened = await this.open(sealed);
    const content = Buffer.from(opened.buffer, opened.byteOffset, opened.byteLength);
    const end = content.indexOf("\n");
    const header = parse(SegmentSchema, name, content.subarray(0, end));
    try {
      // The size of the log and its commit index are not used here.
      const row = { ...header, commit: 0, endBytes: 0 };
      return { ...header, entries: decodeEntries(content.subarray(end + 1), row) };
    } catch (cause) {
      throw new BackupError(`${name} cannot be read`, { cause });
    }
  }
}

/**
 * Encodes segments, one at a time, into a reused buffer. Allocating would cost more than encoding.
 */
export class SegmentEncoder {
  #buffer = new Uint8Array();

  /** The content of a segment. It is valid until the next call. */
  encode(segment: Segment): Uint8Array {
    const { entries, ...header } = segment;
    const start = Buffer.from(`${JSON.stringify(header)}\n`);
    const row = encodeEntries(entries, 0, entries.length, (bytes) => {
      const total = start.length + bytes;
      if (this.#buffer.length < total) this.#buffer = new Uint8Array(Math.ceil(total * 1.25));
      return this.#buffer.subarray(start.length, total);
    });
    this.#buffer.set(start);
    return this.#buffer.subarray(0, start.length + row.length);
  }
}

function parse<S extends v.GenericSchema>(
  schema: S,
  name: string,
  content: Uint8Array,
): v.InferOutput<S> {
  try {
    return v.parse(schema, JSON.parse(Buffer.from(content).toString("utf8")));
  } catch (cause) {
    throw new BackupError(`${name} cannot be read`, { cause });
  }
}

/**
 * A view of a store that requests every listing twice and merges the results. A well-formed listing
 * can still omit objects, and nothing in it shows that. An object that is listed but does not exist
 * is noticed when it is read.
 */
export function listedTwice(store: BackupStore): BackupStore {
  return {
    place: store.place,
    put: (name, bytes) => store.put(name, bytes),
    get: (name) => store.get(name),
    remove: (name) => store.remove(name),
    list: (directory, after) => union(store.list(directory, after), store.list(directory, after)),
    directories: async (prefix) => [
      ...new Set([...await store.directories(prefix), ...await store.directories(prefix)]),
    ],
  };
}

/** Merges two listings that are sorted by name. */
async function* union(
  first: AsyncIterable<StoredObject>,
  second: AsyncIterable<StoredObject>,
): AsyncGenerator<StoredObject> {
  const others = second[Symbol.asyncIterator]();
  let other: IteratorResult<StoredObject> | undefined;
  try {
    for await (const object of first) {
      other ??= await others.next();
      for (; !other.done && other.value.name <= object.name; other = await others.next()) {
        if (other.value.name < object.name) yield other.value;
      }
      yield object;
    }
    for (other ??= await others.next(); !other.done; other = await others.next()) yield other.value;
  } finally {
    await others.return?.();
  }
}
