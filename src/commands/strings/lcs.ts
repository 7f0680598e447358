import { type Bytes, toBuffer } from "../../base/bytes.ts";
import { BULK_BYTES_MAX } from "../../constants.ts";
import {
  err,
  ErrorReply,
  MapReply,
  NOT_INTEGER,
  type Reply,
  SYNTAX_ERROR,
} from "../../resp/reply.ts";
import type { Command } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { readCommand, TWO_KEYS } from "../define.ts";
import { OptionParser } from "../option_parser.ts";
import { parseOffset } from "../parse.ts";

const NOT_STRINGS = err("The specified keys must contain string values");
const LEN_AND_IDX = err("If you want both the length and indexes, please just use IDX.");
const TOO_LARGE = err(
  "Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len",
);

const NO_MEMORY = err(
  "Insufficient memory, failed allocating transient memory for LCS",
);

/** The number of table cells that one unit of work computes. */
const CELLS_PER_UNIT = 8;

interface LcsOptions {
  len: boolean;
  idx: boolean;
  withMatchLen: boolean;
  minMatchLen: number;
}

/** LCS key1 key2 [LEN] [IDX] [MINMATCHLEN length] [WITHMATCHLEN] */
function lcs(context: DataContext, argv: readonly Bytes[]): Reply {
  const recordA = context.find(argv[1]);
  const recordB = context.find(argv[2]);
  if ((recordA?.type ?? "string") !== "string") return NOT_STRINGS;
  if ((recordB?.type ?? "string") !== "string") return NOT_STRINGS;
  const options = parseLcsOptions(argv);
  if (options instanceof ErrorReply) return options;
  const a = recordA?.value ?? "";
  const b = recordB?.value ?? "";
  const cellCount = (a.length + 1) * (b.length + 1);
  // Redis's limit applies to its table of four bytes for each cell.
  if (cellCount * Uint32Array.BYTES_PER_ELEMENT > BULK_BYTES_MAX) return TOO_LARGE;
  context.ops.work.spend(cellCount / CELLS_PER_UNIT);
  context.hold(cellCount);
  const table = LcsTable.tryMake(a, b);
  if (table === undefined) return NO_MEMORY;
  if (options.len) return table.length;
  if (!options.idx) return table.text();
  const matches: Reply[] = [];
  for (const match of table.matches()) {
    if (match.length < options.minMatchLen) continue;
    const ranges: Reply[] = [
      [match.startA, match.startA + match.length - 1],
      [match.startB, match.startB + match.length - 1],
    ];
    if (options.withMatchLen) ranges.push(match.length);
    matches.push(ranges);
  }
  return new MapReply([["matches", matches], ["len", table.length]]);
}

function parseLcsOptions(argv: readonly Bytes[]): LcsOptions | ErrorReply {
  const options: LcsOptions = { len: false, idx: false, withMatchLen: false, minMatchLen: 0 };
  for (const parser = new OptionParser(argv, 3); !parser.isDone;) {
    if (parser.accept("len")) options.len = true;
    else if (parser.accept("idx")) options.idx = true;
    else if (parser.accept("withmatchlen")) options.withMatchLen = true;
    else if (parser.accept("minmatchlen", 1)) {
      const length = parseOffset(parser.take());
      if (length === undefined) return NOT_INTEGER;
      options.minMatchLen = length;
    } else return SYNTAX_ERROR;
  }
  return options.len && options.idx ? LEN_AND_IDX : options;
}

interface Match {
  readonly startA: number;
  readonly startB: number;
  readonly length: number;
}

/** Adds one to a length in the table. */
function nextLength(length: number): number {
  return (length + 1) % 256;
}

/** Computes the longest common subsequence of two strings by dynamic programming in O(a * b). */
class LcsTable {
  readonly #a: Bytes;
  readonly #b: Bytes;
  /**
   * Row i, column j: the length of the subsequence for the first i bytes of a and the first j of b,
   * modulo 256. One byte is enough, because neighboring cells differ by one at most.
   */
  readonly #cells: Uint8Array;
  /** The length of the subsequence. */
  readonly length: number;

  private constructor(a: Bytes, b: Bytes, cells: Uint8Array) {
    this.#a = a;
    this.#b = b;
    this.#cells = cells;
    const width = b.length + 1;
    const bytesB = toBuffer(b);
    let length = 0;
    for (let i = 1; i <= a.length; i++) {
      const byte = a.charCodeAt(i - 1);
      const row = i * width;
      let left = 0;
      let diagonal = 0;
      for (let j = 1; j < width; j++) {
        const above = cells[row - width + j];
        // This cell exceeds the diagonal one if the bytes match, or if one of its neighbors does.
        if (bytesB[j - 1] === byte) left = nextLength(diagonal);
        else if (above !== diagonal) left = above;
        cells[row + j] = left;
        diagonal = above;
      }
      if (left !== diagonal) length++;
    }
    this.length = length;
  }

  /** Creates the table; undefined when there is not enough memory. */
  static tryMake(a: Bytes, b: Bytes): LcsTable | undefined {
    let cells: Uint8Array;
    try {
      cells = new Uint8Array((a.length + 1) * (b.length + 1));
    } catch (error) {
      if (error instanceof RangeError) return undefined;
      throw error;
    }
    return new LcsTable(a, b, cells);
  }

  /** The subsequence itself. */
  text(): Bytes {
    return this.matches()
      .map((match) => this.#a.slice(match.startA, match.startA + match.length))
      .reverse()
      .join("");
  }

  /** The parts of the subsequence that are contiguous in both strings, beginning with the last. */
  matches(): Match[] {
    const width = this.#b.length + 1;
    const matches: Match[] = [];
    let i = this.#a.length;
    let j = this.#b.length;
    let length = 0;
    while (i > 0 && j > 0) {
      if (this.#a.charCodeAt(i - 1) === this.#b.charCodeAt(j - 1)) {
        i--;
        j--;
        length++;
        if (i > 0 && j > 0) continue;
      }
      if (length > 0) matches.push({ startA: i, startB: j, length });
      length = 0;
      if (i === 0 || j === 0) break;
      if (this.#cells[(i - 1) * width + j] === nextLength(this.#cells[i * width + j - 1])) i--;
      else j--;
    }
    return matches;
  }
}

/** The command LCS. */
export const lcsCommands: readonly Command[] = [readCommand("lcs", -3, lcs, { keys: TWO_KEYS })];
