import type { State } from "./models.ts";
import { isRead, type Operation } from "./operation.ts";
import { search } from "./search.ts";

/** The result of checking a history. */
export type Verdict =
  | { readonly kind: "linearizable" }
  /**
   * No order explains the operations on `key`. `operations` is a minimal part that shows this. It
   * starts from the value that the read `before` saw while nothing else was in progress.
   */
  | {
    readonly kind: "violation";
    readonly key: string;
    readonly operations: readonly Operation[];
    readonly before?: Operation;
  }
  /** The search for an order of the operations on `key` took too long. */
  | { readonly kind: "undecided"; readonly key: string };

/**
 * Checks whether the operations of one key, which held `start` before them, have an order that
 * explains all replies and respects real time. Checking each key separately is enough (Herlihy and
 * Wing, "Linearizability", 1990, theorem 1).
 */
export function checkKey(operations: readonly Operation[], start: State = null): Verdict {
  const kind = search(operations, start);
  if (kind === "linearizable") return { kind };
  const { key } = operations[0];
  if (kind === "undecided") return { kind, key };
  return { kind, key, operations: smallestViolation(operations, start) };
}

/** Describes a verdict in words; undefined if the history is linearizable. */
export function explain(verdict: Verdict): string | undefined {
  switch (verdict.kind) {
    case "linearizable":
      return undefined;
    case "undecided":
      return `key ${verdict.key}: the search for an order was abandoned`;
    case "violation":
      return [
        `key ${verdict.key} is not linearizable; no order explains:`,
        ...verdict.before === undefined
          ? []
          : [`${describe(verdict.before)} (nothing else was in progress)`],
        ...verdict.operations.map(describe),
      ].join("\n");
  }
}

const SHOWN_CHARS_MAX = 200;

function describe(operation: Operation): string {
  const { name, value, result, call, end, at } = operation;
  const times = result === undefined ? `${call}…` : `${call}–${end}`;
  const command = name === "setget" ? "SET … GET" : name.toUpperCase();
  const request = [command, ...(value === undefined ? [] : [JSON.stringify(value)])].join(" ");
  const reply = result === undefined
    ? "unknown: at any time after its call, or never"
    : shorten(JSON.stringify(result));
  return `  ${times.padEnd(13)} ${at === undefined ? "" : `${at}  `}${request} -> ${reply}`;
}

function shorten(text: string): string {
  if (text.length <= SHOWN_CHARS_MAX) return text;
  const half = SHOWN_CHARS_MAX / 2;
  return `${text.slice(0, half)}…${text.slice(-half)}`;
}

/** A lower limit than for the verdict, because shrinking runs many searches. */
const SHRINK_STEPS_MAX = 20_000;

/**
 * Shrinks one key's history to a minimal part that no order explains. Each step weakens some
 * operations: a read is dropped, and a write gets an unknown outcome. The result has the operations
 * whose replies and times are needed, in the order of their calls. It also has the other writes
 * whose values those operations saw, with an unknown result.
 */
function smallestViolation(
  operations: readonly Operation[],
  start: State = null,
): Operation[] {
  const isViolation = (part: readonly Operation[]): boolean =>
    search(part, start, SHRINK_STEPS_MAX) === "violation";
  if (!isViolation(operations)) return [...operations];
  let part = shortestPrefix(operations, isViolation);
  for (let size = Math.ceil(part.length / 2);; size = Math.ceil(size / 2)) {
    for (let end = part.length; end > 0; end -= size) {
      const weaker = weaken(part, Math.max(0, end - size), end);
      if (isViolation(weaker)) part = weaker;
    }
    if (size === 1) break;
  }
  const essential = part.filter(({ result }) => result !== undefined);
  // A reply may show several values, separated by commas. That of a SET is only "OK".
  const seenText = essential.map(({ name, result }) => name === "set" ? "" : `,${result}`).join("");
  const seenValues = new Set(seenText.split(","));
  return part.filter(({ result, value }) =>
    result !== undefined || (value !== undefined && seenValues.has(value.replace(/,$/, "")))
  ).sort((a, b) => a.call - b.call);
}

/** What was known when the first `n` operations had ended, for the smallest `n` that fails. */
function shortestPrefix(
  operations: readonly Operation[],
  isViolation: (part: readonly Operation[]) => boolean,
): Operation[] {
  const ends = operations.filter(({ result }) => result !== undefined)
    .map(({ end }) => end).sort((a, b) => a - b);
  let low = 0;
  let high = ends.length - 1;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (isViolation(knownAt(operations, ends[middle]))) high = middle;
    else low = middle + 1;
  }
  const prefix = knownAt(operations, ends[high]);
  return isViolation(prefix) ? prefix : [...operations];
}

/** The history as it was known at a time: operations in progress then have no outcome. */
function knownAt(operations: readonly Operation[], at: number): Operation[] {
  return operations.filter(({ call }) => call <= at).flatMap((operation) =>
    operation.result === undefined || operation.end <= at
      ? [operation]
      : withUnknownOutcome(operation)
  );
}

/** Makes the outcomes in [from, to) unknown. Reads keep their place, but `search` skips them. */
function weaken(part: readonly Operation[], from: number, to: number): Operation[] {
  return part.map((operation, i) =>
    i < from || i >= to ? operation : { ...operation, result: undefined }
  );
}

function withUnknownOutcome(operation: Operation): Operation[] {
  return isRead(operation.name) ? [] : [{ ...operation, result: undefined }];
}
