import { Buffer } from "node:buffer";
import { type Bytes, sliceBytes, utf8Decode, utf8Encode, writeBytes } from "../../../base/bytes.ts";
import type { DataContext } from "../../../commands/data_context.ts";
import { type TenantId, tenantOf } from "../../../storage/databases.ts";
import type { RawKey, TreeCounters, TreeEntry } from "../../../storage/keys/raw_keys.ts";
import type { TimeShift } from "../../../storage/keys/time_shift.ts";
import type { KeyCounts } from "../../../storage/metadata/shard_state.ts";
import { addCount } from "../../../storage/metadata/shards.ts";
import type { Position } from "../../../storage/pages/tree.ts";
import { NO_EXPIRY } from "../../../storage/redis_operations.ts";
import type { KeyType } from "../../../storage/types.ts";
import type { StoredReply } from "../../../storage/metadata/idempotency.ts";
import type { ScriptOrigin, StoredScript } from "../../../storage/metadata/scripts.ts";
import { Aborted } from "../../writes/undo.ts";
import { storeReply } from "../../../commands/transactions/idempotent.ts";

/*
 * A chunk is a list of arguments that changes the target's copy of some keys. Logs contain it. Its
 * times are in the target's log time.
 *
 *   d db                                the database of the following keys
 *   x key                               deletes a key
 *   s key value expiry encoding         sets a string
 *   t key type                          replaces a key by an empty tree, and opens it
 *   o key                               opens a tree; without it, the key is reported as missing
 *   r position position                 removes entries of the open tree
 *   e position value                    sets an entry
 *   c numbers encoding                  closes the tree: it is consistent, with these counters
 *   i tenant key fingerprint due reply  remembers the reply of an idempotency key
 *   n tenant json                       replaces the definitions of a tenant's search indexes
 *   l tenant json                       replaces a tenant's function libraries
 *   k tenant                            deletes a tenant's cached scripts
 *   p tenant sha1 text origin           caches a script
 *   g db lineage                        sets the lineage of the database's SCAN cursors
 *
 * A tree holds a value that is not sent as one string. A position in it is `section u8, key f64,
 * tag f64, name`. A tree that is not closed has the size 0, and nothing of it expires.
 */

/** The overhead of an argument besides its bytes. */
const ARGUMENT_BYTES = 4;
/** Scratch space for the fixed part of a position. */
const SCRATCH = Buffer.alloc(17);
const OPEN_TREE_COUNTERS: TreeCounters = {
  size: 0,
  elementBytes: 0,
  lastInsertion: 0,
  nextExpiryMs: NO_EXPIRY,
};

/** Builds a chunk on the source. */
export class ChunkWriter {
  readonly args: Bytes[] = [];
  bytes = 0;
  readonly #shift: TimeShift;
  readonly #bytesMax: number;
  #db = -1;

  constructor(shift: TimeShift, bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.#shift = shift;
  }

  get isFull(): boolean {
    return this.bytes >= this.#bytesMax;
  }

  select(db: number): void {
    if (db !== this.#db) {
      this.#db = db;
      this.#add(["d", String(db)]);
    }
  }

  delete(key: Bytes): void {
    this.#add(["x", key]);
  }

  string(key: Bytes, value: Bytes, { expireAtMs, encoding = "" }: RawKey): void {
    const expiry = expireAtMs === NO_EXPIRY ? "" : String(this.#shift.expiry(expireAtMs));
    this.#add(["s", key, value, expiry, encoding]);
  }

  open(key: Bytes, type: KeyType, isNew: boolean): void {
    if (isNew) this.#add(["t", key, type]);
    else this.#add(["o", key]);
  }

  remove(type: KeyType, from: Position, to: Position): void {
    this.#add([
      "r",
      ...[from, to].map((end) => encodePosition(this.#shift.position(type, end), /* tag */ 0)),
    ]);
  }

  entry(type: KeyType, entry: TreeEntry): void {
    const { position, tag, value } = this.#shift.entry(type, entry);
    this.#add(["e", encodePosition(position, tag), value]);
  }

  close(counters: TreeCounters, { expireAtMs, encoding = "" }: RawKey): void {
    const { size, elementBytes, lastInsertion, nextExpiryMs } = counters;
    const times = [nextExpiryMs, expireAtMs].map((ms) => this.#shift.expiry(ms));
    this.#add(["c", [size, elementBytes, lastInsertion, ...times].join(), encoding]);
  }

  reply({ tenant, key, fingerprint, dueAtMs, reply }: StoredReply): void {
    this.#add(["i", String(tenant), key, fingerprint, String(this.#shift.expiry(dueAtMs)), reply]);
  }

  /** `json`: the tenant's `SearchDefinitions`. */
  search(tenant: TenantId, json: string): void {
    this.#add(["n", String(tenant), utf8Encode(json)]);
  }

  libraries(tenant: TenantId, codes: readonly Bytes[]): void {
    this.#add(["l", String(tenant), JSON.stringify(codes)]);
  }

  clearScripts(tenant: TenantId): void {
    this.#add(["k", String(tenant)]);
  }

  script({ tenant, sha1, text, origin }: StoredScript): void {
    this.#add(["p", String(tenant), sha1, text, origin]);
  }

  lineage(db: number, lineage: number): void {
    this.#add(["g", String(db), String(lineage)]);
  }

  #add(args: readonly Bytes[]): void {
    for (const arg of args) {
      this.args.push(arg);
      this.bytes += ARGUMENT_BYTES + arg.length;
    }
  }
}

function encodePosition([section, key, name]: Position, tag: number): Bytes {
  SCRATCH[0] = section;
  SCRATCH.writeDoubleBE(key, 1);
  SCRATCH.writeDoubleBE(tag, 9);
  return sliceBytes(SCRATCH, 0, SCRATCH.length) + name;
}

function decodeEntry(encoded: Bytes, value: Bytes = ""): TreeEntry {
  writeBytes(SCRATCH, encoded.slice(0, SCRATCH.length), 0);
  const position = [SCRATCH[0], SCRATCH.readDoubleBE(1), encoded.slice(SCRATCH.length)] as const;
  return { position, tag: SCRATCH.readDoubleBE(9), value };
}

/** The number of arguments after each kind of item. */
const ARITIES: Readonly<Record<Bytes, number>> = {
  d: 1,
  x: 1,
  s: 4,
  t: 2,
  o: 1,
  r: 2,
  e: 2,
  c: 2,
  i: 5,
  n: 2,
  l: 2,
  k: 1,
  p: 4,
  g: 2,
};
/** The kinds of items that name a key. */
const KEY_ITEMS = "xsto";
/** The kinds of items with the definitions of a tenant. */
const DEFINITION_ITEMS = "nlkp";

/** Applies a chunk on the target. */
export class ChunkLoader {
  readonly counts: Record<number, KeyCounts[number]>;
  /** `db, key, …`: trees that have expired here, and must be sent again. */
  readonly missing: Bytes[] = [];
  readonly #context: DataContext;
  #db = 0;
  #openTree: Bytes | undefined;

  /** `counts`: those of the earlier chunks. */
  constructor(context: DataContext, counts: KeyCounts) {
    this.#context = context;
    this.counts = { ...counts };
  }

  load(args: readonly Bytes[]): void {
    for (let at = 0; at < args.length;) {
      const kind = args[at++];
      const item = args.slice(at, at + ARITIES[kind]);
      at += ARITIES[kind];
      if (kind === "d") this.#db = Number(item[0]);
      else if (kind === "i") this.#storeReply(item);
      else if (kind === "g") this.#setLineage(Number(item[0]), Number(item[1]));
      else if (DEFINITION_ITEMS.includes(kind)) this.#define(kind, Number(item[0]), item.slice(1));
      else if (!this.#tenantExists(tenantOf(this.#db))) continue;
      else if (KEY_ITEMS.includes(kind)) this.#loadKey(kind, item);
      else if (this.#openTree !== undefined) this.#editTree(this.#openTree, kind, item);
    }
  }

  /** This shard may know of a tenant's removal before the source does. */
  #tenantExists(tenant: TenantId): boolean {
    return this.#context.tenants.of(tenant).exists;
  }

  #loadKey(kind: Bytes, [key, value, expiry, encoding]: readonly Bytes[]): void {
    const { raw } = this.#context.ops;
    const db = this.#db;
    const existing = raw.find(db, key);
    this.#openTree = undefined;
    if (existing !== undefined) addCount(this.counts, db, -1, existing.expireAtMs !== NO_EXPIRY);
    else if (kind === "o") {
      this.missing.push(String(db), key);
      return;
    }
    // The indexes read the key at the end of the entry, and skip it while its tree is open.
    this.#context.search!.onKeyChanged(db, key);
    if (kind === "x") return raw.remove(db, key);
    addCount(this.counts, db, 1, /* hasExpiry */ Boolean(expiry));
    if (kind === "s") {
      const expireAtMs = expiry ? Number(expiry) : NO_EXPIRY;
      return raw.putString(db, key, value, expireAtMs, encoding || undefined);
    }
    if (kind === "t") raw.putTree(db, key, value as KeyType);
    this.#openTree = key;
    raw.setTreeAttributes(db, key, OPEN_TREE_COUNTERS, NO_EXPIRY, "raw");
  }

  #editTree(key: Bytes, kind: Bytes, [first, second]: readonly Bytes[]): void {
    const { raw } = this.#context.ops;
    const db = this.#db;
    if (kind === "e") return raw.putEntry(db, key, decodeEntry(first, second));
    if (kind === "r") {
      return raw.removeEntries(db, key, decodeEntry(first).position, decodeEntry(second).position);
    }
    const numbers = first.split(",").map(Number);
    const [size, elementBytes, lastInsertion, nextExpiryMs, expireAtMs] = numbers;
    const counters = { size, elementBytes, lastInsertion, nextExpiryMs };
    raw.setTreeAttributes(db, key, counters, expireAtMs, second || undefined);
    // The open tree was counted without an expiry.
    addCount(this.counts, db, -1, /* hasExpiry */ false);
    addCount(this.counts, db, 1, expireAtMs !== NO_EXPIRY);
  }

  #setLineage(db: number, lineage: number): void {
    if (this.#tenantExists(tenantOf(db))) this.#context.ops.raw.setLineage(db, lineage);
  }

  #define(kind: Bytes, tenant: TenantId, [first, text, origin]: readonly Bytes[]): void {
    const { ops, search, scripting, version } = this.#context;
    if (!this.#tenantExists(tenant) || ops.shards.isSpread(tenant)) return;
    if (kind === "n") search!.define(tenant, JSON.parse(utf8Decode(first)));
    else if (kind === "k") scripting!.clear(tenant);
    else if (kind === "l") {
      const refusal = scripting!.librariesOf(tenant).restore(JSON.parse(first), "flush", version);
      if (refusal !== undefined) throw new Aborted(refusal);
    } else if (scripting!.table.find(tenant, first) === undefined) {
      scripting!.table.add(tenant, first, text, origin as ScriptOrigin);
    }
  }

  #storeReply([tenant, key, fingerprint, dueAtMs, reply]: readonly Bytes[]): void {
    if (!this.#tenantExists(Number(tenant))) return;
    storeReply(this.#context, {
      tenant: Number(tenant),
      key,
      fingerprint,
      dueAtMs: Number(dueAtMs),
      reply,
    });
  }
}
