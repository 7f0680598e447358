import { type Bytes, fromUint8Array, toBuffer } from "../../base/bytes.ts";
import { hashOf } from "../../base/name_hash.ts";
import { loadedCatalog } from "../../commands/acl/catalog.ts";
import { findKeys } from "../../commands/command_keys.ts";
import { findCommand, resolve } from "../../commands/table.ts";
import { ErrorReply } from "../../resp/reply.ts";
import { withoutWrappers } from "../entries/run_as.ts";
import { decodeTransaction, EXEC_NAME } from "../writes/transaction_entry.ts";

/** A set of more keys stands for all keys, which bounds its memory and its message. */
const KEYS_MAX = 256 * 1024;
/** Of an incomplete request, only this many arguments are searched for keys. */
const INCOMPLETE_ARGUMENTS_MAX = 1024;
/** The encoding of all keys. The length of every other encoding is a multiple of four. */
const ALL_KEYS = "*";

/**
 * The keys that some writes name, as hashes. The set ignores databases, and two keys may share a
 * hash. So two sets may overlap although their writes do not conflict, but never the reverse.
 */
export class KeySet {
  /** Whether one of the writes is a script, which may also use keys that it does not name. */
  readonly hasScript: boolean;
  /** In ascending order; undefined for all keys. */
  readonly #hashes: Int32Array | undefined;

  private constructor(hashes: Int32Array | undefined, hasScript: boolean) {
    this.#hashes = hashes;
    this.hasScript = hasScript;
  }

  /**
   * The keys of the writes among some requests, as a client sends them or as the log has them. A
   * write that names no key, such as FLUSHDB, stands for all keys.
   */
  static of(requests: readonly (readonly Bytes[])[]): KeySet {
    const hashes: number[] = [];
    let hasScript = false;
    const commands = requests.flatMap((argv) =>
      argv[0] === EXEC_NAME ? decodeTransaction(argv).writes.map((each) => each.argv) : [argv]
    );
    for (const request of commands) {
      let argv = withoutWrappers(request);
      let command = resolve(argv);
      if (!(command instanceof ErrorReply) && command.name === "idempotent") {
        // The wrapped command follows the name and two arguments.
        argv = argv.slice(3);
        command = resolve(argv);
      }
      if (command instanceof ErrorReply || command.path !== "write") continue;
      const metadata = loadedCatalog()?.get(command.name)?.metadata;
      const found = metadata === undefined ? [] : findKeys(command, metadata, argv);
      if (found.length === 0 || hashes.length + found.length > KEYS_MAX) {
        return new KeySet(/* all keys */ undefined, /* hasScript */ false);
      }
      for (const { key } of found) hashes.push(hashOf(key, /* seed */ 0));
      hasScript ||= command.runsScript === true;
    }
    return new KeySet(Int32Array.from(hashes).sort(), hasScript);
  }

  /**
   * The keys that are known so far, where the last request may lack arguments. That request counts
   * only if its sender may run it.
   */
  static ofIncomplete(
    requests: readonly (readonly Bytes[])[],
    mayRun: (argv: readonly Bytes[]) => boolean,
  ): KeySet {
    const last = requests.at(-1)?.slice(0, INCOMPLETE_ARGUMENTS_MAX) ?? [];
    const arity = Math.abs(findCommand(last[0] ?? "")?.arity ?? 0);
    // At least one argument is missing. Pad the request with empty ones, so that it resolves.
    do last.push(""); while (last.length < arity);
    const keys = KeySet.of([...requests.slice(0, -1), ...mayRun(last) ? [last] : []]);
    return keys.#hashes === undefined ? KeySet.of([]) : keys;
  }

  /** The inverse of `encode`. */
  static decode([hashes, hasScript]: readonly Bytes[]): KeySet {
    const isAll = hashes.length % Int32Array.BYTES_PER_ELEMENT !== 0;
    const array = isAll ? undefined : new Int32Array(new Uint8Array(toBuffer(hashes)).buffer);
    return new KeySet(array, hasScript === "1");
  }

  /** The set as two arguments of a message. */
  encode(): readonly Bytes[] {
    const hashes = this.#hashes && fromUint8Array(new Uint8Array(this.#hashes.buffer));
    return [hashes ?? ALL_KEYS, this.hasScript ? "1" : "0"];
  }

  /** Whether the requests had no write. */
  get isEmpty(): boolean {
    return this.#hashes?.length === 0;
  }

  /** Whether both sets may have a key in common. Takes a binary search for each of this set's keys. */
  overlaps(other: KeySet): boolean {
    if (this.isEmpty || other.isEmpty) return false;
    const own = this.#hashes;
    const others = other.#hashes;
    return own === undefined || others === undefined || own.some((hash) => includes(others, hash));
  }
}

function includes(sorted: Int32Array, hash: number): boolean {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (sorted[middle] < hash) low = middle + 1;
    else high = middle;
  }
  return sorted[low] === hash;
}
