import { afterAll, beforeEach, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { joinedIn, partsOf, pushJoined } from "../../../src/base/joined_bytes.ts";
import { PIECES_IN_PROGRESS_MAX, PIECES_UNTIL_OTHERS_IDLE } from "../../../src/constants.ts";
import { NO_LEADER_IN_TIME, OUTCOME_UNKNOWN } from "../../../src/server/errors.ts";
import { LargeCommands, PieceTurns } from "../../../src/server/writes/large_commands.ts";
import { Outbox } from "../../../src/server/writes/outbox.ts";
import { PIECE_NAME, Pieces } from "../../../src/server/writes/pieces.ts";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";
import { PiecesTable } from "../../../src/storage/metadata/pieces.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { crashImage } from "../../storage/crash_image.ts";
import { FakeSession, pendingOf } from "../fakes.ts";

const directory = mkdtempSync(join(tmpdir(), "balsa-pieces-"));
afterAll(() => rmSync(directory, { recursive: true }));
const driver = await loadSqlite();

let outbox: Outbox;
let large: LargeCommands;

beforeEach(() => {
  outbox = new Outbox();
  large = new LargeCommands(outbox, 10);
});

function push(argv: readonly string[], deadlineMs = 1000) {
  const pending = pendingOf(new FakeSession(), argv, deadlineMs);
  large.push(pending);
  return pending;
}

/** The commands of the outbox, as a node that applies them joins their pieces. */
function assembled(pieces: Pieces, known?: readonly string[]): (readonly string[])[] {
  const commands: (readonly string[])[] = [];
  for (large.feed(); outbox.hasUnsent; large.feed()) {
    const { firstSequence, commands: items } = outbox.takeUnsent();
    for (const [i, item] of items.entries()) {
      outbox.settle(firstSequence + i);
      const applied = pieces.complete(1, item, known);
      if (applied !== undefined) commands.push(applied.argv);
    }
  }
  return commands;
}

const COMMANDS = [
  ["SET", "key", "v".repeat(95)],
  ["SET", "", "\xff\0".repeat(40)],
  ["MSET", "a", "1".repeat(10), "b", "", "c", "3".repeat(21)],
  ["SET", "key", "vvvvvvv"],
];

test("a command that is logged in chunks is reassembled unchanged", () => {
  for (const argv of COMMANDS) push(argv);
  expect(assembled(new Pieces(new PiecesTable()))).toEqual(COMMANDS);
  expect([large.isEmpty, outbox.pieceCount]).toEqual([true, 0]);
});

test("only a few chunks are in flight, so that other commands interleave with them", () => {
  push(COMMANDS[0]);
  large.feed();
  expect(outbox.length).toBe(PIECES_IN_PROGRESS_MAX);
  outbox.push(pendingOf(new FakeSession(), ["GET", "small"]));
  outbox.settle(1);
  large.feed();
  const { commands } = outbox.takeUnsent();
  const small = commands.findIndex(({ argv }) => argv[0] === "GET");
  expect([small, commands.length]).toEqual([
    PIECES_IN_PROGRESS_MAX - 1,
    PIECES_IN_PROGRESS_MAX + 1,
  ]);
});

test("only one chunk is in flight while other commands are applied", () => {
  push(["SET", "key", "v".repeat(500)]);
  large.onOtherApplied();
  for (let n = 0; n < PIECES_UNTIL_OTHERS_IDLE; n++) {
    large.feed();
    expect(outbox.pieceCount).toBe(1);
    const { firstSequence } = outbox.takeUnsent();
    outbox.settle(firstSequence);
    large.onPieceApplied(0);
  }
  large.feed();
  expect(outbox.pieceCount).toBe(PIECES_IN_PROGRESS_MAX);
});

test("a single node has several chunks in flight, even among other commands", () => {
  push(["SET", "key", "v".repeat(500)]);
  large.onOtherApplied();
  large.feed(true);
  expect(outbox.pieceCount).toBe(PIECES_IN_PROGRESS_MAX);
});

test("a long argument that arrived in chunks is never concatenated", () => {
  const parts = ["a".repeat(2 ** 20), "b".repeat(2 ** 20), "c"];
  const argv = ["SET", "key"];
  pushJoined(argv, parts);
  large = new LargeCommands(outbox, 2 ** 18);
  push(argv);
  const [applied] = assembled(new Pieces(new PiecesTable()));
  expect(applied).toEqual(argv);
  const received = partsOf(applied[2], joinedIn(applied));
  expect(received?.join("")).toBe(parts.join(""));
  // Each part but the last is a whole number of pieces, so none was cut anew.
  expect(received?.map((part) => part.length)).toEqual([...Array(8).fill(2 ** 18), 1]);
});

test("a command that times out before its last chunk is sent does not run", () => {
  const pending = push(COMMANDS[0]);
  large.feed();
  const replies: unknown[] = [];
  large.abandonOverdue(999, new Set(), (_pending, reply) => replies.push(reply));
  expect(replies).toEqual([]);
  large.abandonOverdue(1000, new Set(), (_pending, reply) => replies.push(reply));
  expect(replies).toEqual([NO_LEADER_IN_TIME]);
  expect([pending.isAbandoned, NO_LEADER_IN_TIME === OUTCOME_UNKNOWN]).toEqual([true, false]);
  const table = new PiecesTable();
  expect(assembled(new Pieces(table))).toEqual([]);
  expect(table.nodes).toEqual([]);
});

test("chunks that are not consecutive form no command", () => {
  const pieces = new Pieces(new PiecesTable());
  const piece = (start: number, total: number, bytes: string) =>
    pieces.complete(1, { db: 0, argv: [PIECE_NAME, String(start), String(total), bytes] });
  // One word of one byte, as an argument list.
  const word = "\0\0\0\x01\0\0\0\x01x";
  expect(piece(0, 9, word.slice(0, 5))).toBeUndefined();
  expect(piece(5, 9, word.slice(5))?.argv).toEqual(["x"]);
  expect(piece(5, 9, word.slice(5))).toBeUndefined();
  expect(piece(0, 9, word.slice(0, 5))).toBeUndefined();
  expect(piece(6, 9, word.slice(6))).toBeUndefined();
  expect(piece(5, 9, word.slice(5))).toBeUndefined();
  expect(piece(0, 9, word + word)).toBeUndefined();
  expect(piece(0, 9, "\0\0\0\x02\0\0\0\x01x")).toBeUndefined();
  expect(piece(0, 2 ** 40, word)).toBeUndefined();
});

test("the chunks of a node that restarts, or is no longer a member, are dropped", () => {
  const table = new PiecesTable();
  const pieces = new Pieces(table);
  for (const node of [1, 2, 3]) {
    pieces.complete(node, { db: 0, argv: [PIECE_NAME, "0", "100", "x"] });
  }
  pieces.onRestarted(2);
  expect(table.nodes).toEqual([1, 3]);
  pieces.dropNonMembers(new Set([2, 3]));
  expect(table.nodes).toEqual([3]);
});

test("chunks are part of the state: a crash between them loses none", async () => {
  const path = join(directory, "state.db");
  let nowMs = 0;
  const open = (file: string) => {
    const table = new PiecesTable();
    const sql = driver.open(file, { synchronous: "normal" });
    const options = { cacheBytes: 1e6, now: () => ++nowMs, sideTables: [table] };
    return { table, ops: new SqlRedisOperations(sql, options) };
  };
  const { table, ops } = open(path);
  let index = 0;
  const apply = (node: number, start: number, data: string) => {
    const whole = table.add(node, start, 6, data);
    ops.setApplied({ ...ops.applied, index: ++index });
    return whole?.join("");
  };
  apply(1, 0, "abc");
  apply(2, 0, "\0\xff");
  ops.flushAll();
  apply(2, 2, "lost");
  const copy = open(crashImage(path, join(directory, "copy.db")));
  expect(copy.ops.applied.index).toBe(2);
  expect(copy.table.add(1, 3, 6, "def")?.join("")).toBe("abcdef");
  expect(copy.table.add(2, 2, 6, "ghij")?.join("")).toBe("\0\xffghij");
  await copy.ops.close();
  // The command is complete, and the next flush removes its pieces from the file.
  expect(apply(1, 3, "xyz")).toBe("abcxyz");
  ops.flushAll();
  expect(open(crashImage(path, join(directory, "last.db"))).table.nodes).toEqual([]);
  await ops.close();
});

test("a command waits for another node's earlier one, while that grows and both do not fit", () => {
  const table = new PiecesTable();
  const pieces = new Pieces(table);
  const turns = new PieceTurns({ earlier: () => table.commandsBefore(1), bytesMax: () => 200 });
  let nowMs = 0;
  large = new LargeCommands(outbox, 10, (bytes) => turns.mustWait(bytes, nowMs));
  table.add(2, 0, 150, "first");
  push(COMMANDS[3]);
  push(COMMANDS[0]);
  expect(assembled(pieces)).toEqual([COMMANDS[3]]);
  nowMs = 5000;
  table.add(2, 5, 150, "second");
  large.abandonOverdue(nowMs, new Set(), () => expect.unreachable());
  expect(assembled(pieces)).toEqual([]);
  nowMs = 7000;
  table.add(3, 0, 150, "a later one");
  expect(assembled(pieces)).toEqual([COMMANDS[0]]);
});

test("a queued large command's timeout restarts at each chunk of the command before it", () => {
  const commands = ["a", "b"].map((key) => push(["SET", key, "v".repeat(500)]).argv);
  large.onPieceApplied(1e6);
  large.abandonOverdue(1e6 + 1, new Set(), () => expect.unreachable());
  expect(assembled(new Pieces(new PiecesTable()))).toEqual(commands);
});
