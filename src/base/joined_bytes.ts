import { type Bytes, fromUint8Array, toBuffer } from "./bytes.ts";

/**
 * A long byte string that arrived in parts. `whole` is a rope: the JavaScript engine's lazy
 * concatenation of `parts`. The engine flattens a rope when its characters are read, which blocks
 * the event loop for 30 ms or more for 50 MB. Use the parts instead where possible.
 */
export interface JoinedBytes {
  readonly whole: Bytes;
  readonly parts: readonly Bytes[];
}

/** The arguments that came in parts, by argument list. */
const JOINED_BY_ARGV = new WeakMap<readonly Bytes[], JoinedBytes[]>();

/** Adds an argument that came in parts. */
export function pushJoined(argv: Bytes[], parts: readonly Bytes[]): void {
  let whole = "";
  for (const part of parts) whole += part;
  argv.push(whole);
  JOINED_BY_ARGV.getOrInsert(argv, []).push({ whole, parts });
}

/** The arguments of this list that came in parts. */
export function joinedIn(argv: readonly Bytes[]): readonly JoinedBytes[] | undefined {
  return JOINED_BY_ARGV.get(argv);
}

/** The parts of a byte string, if it is one of `joined`. */
export function partsOf(
  bytes: Bytes,
  joined: readonly JoinedBytes[] | undefined,
): readonly Bytes[] | undefined {
  // Compare lengths first, because comparing strings of equal length may flatten them.
  return joined?.find(({ whole }) => whole.length === bytes.length && whole === bytes)?.parts;
}

/** The first `length` bytes of a byte string, as a copy that does not keep the rest in memory. */
export function headOf(
  bytes: Bytes,
  length: number,
  joined?: readonly JoinedBytes[],
): Bytes {
  const [first] = partsOf(bytes, joined) ?? [bytes];
  const source = first.length < length ? bytes : first;
  return fromUint8Array(toBuffer(source.slice(0, length)));
}

/**
 * Cuts a byte string into slices of `size`. If the string is one of `joined`, the slices come from
 * its parts, so that the rope is not flattened.
 */
export function* slicesOf(
  bytes: Bytes,
  size: number,
  joined: readonly JoinedBytes[] | undefined,
): Iterable<Bytes> {
  // The start of the next slice, taken from the end of earlier parts.
  let carried = "";
  for (const part of partsOf(bytes, joined) ?? [bytes]) {
    let at = 0;
    for (let end = size - carried.length; end <= part.length; at = end, end += size) {
      yield carried + part.slice(at, end);
      carried = "";
    }
    carried += part.slice(at);
  }
  if (carried !== "") yield carried;
}
