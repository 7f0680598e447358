import { beforeEach, expect, spyOn, test } from "bun:test";
import type { Socket } from "node:net";
import { OUTPUT_CHUNK_BYTES } from "../../src/constants.ts";
import { OutputQueue } from "../../src/listeners/output_queue.ts";
import { OutputScheduler } from "../../src/listeners/output_scheduler.ts";
import { encodeReply, type Protocol } from "../../src/resp/encoder.ts";
import { encodedBytes } from "../../src/resp/reply_slices.ts";
import { UnreadReplies } from "../../src/server/clients/unread_replies.ts";

/** A socket that accepts `space` writes before it must drain. */
class SlowSocket {
  readonly writes: string[] = [];
  room: number;
  onWrite = () => {};

  constructor(room: number) {
    this.room = room;
  }

  get writableNeedDrain(): boolean {
    return this.room === 0;
  }

  /** Everything is sent at once, so the memory of `bytes` may be used again. */
  readonly writableLength = 0;

  write(bytes: Buffer): void {
    this.writes.push(bytes.toString("latin1"));
    this.room--;
    this.onWrite();
  }
}

let unread: UnreadReplies;

beforeEach(() => unread = new UnreadReplies());

function makeQueue(socket: SlowSocket, scheduler = new OutputScheduler(), hasSpace = () => {}) {
  return new OutputQueue(socket as unknown as Socket, scheduler, hasSpace);
}

function pushLong(queue: OutputQueue, protocol: Protocol = 2): number {
  const bytes = encodedBytes(LONG, protocol);
  queue.pushReply(unread.holdReply(LONG, bytes), protocol, bytes);
  return bytes;
}

async function until(isTrue: () => boolean): Promise<void> {
  while (!isTrue()) await new Promise((resolve) => setImmediate(resolve));
}

const LONG = Array.from({ length: 40 }, (_, i) => String(i % 10).repeat(100_000));

test("OutputQueue writes texts and replies in order, in slices, and counts what is left", async () => {
  const socket = new SlowSocket(Infinity);
  const queue = makeQueue(socket);
  const expected = "before" + encodeReply(LONG, 2) + "between" + encodeReply(LONG, 3);
  queue.push("before");
  pushLong(queue);
  queue.push("between");
  pushLong(queue, 3);
  expect(queue.bytes).toBe(expected.length);
  // The reply is in memory once.
  expect(unread.bytes).toBe(encodeReply(LONG, 2).length);
  await until(() => unread.bytes === 0);
  expect(queue.bytes).toBe(0);
  expect(socket.writes.join("") === expected).toBe(true);
  const longest = Math.max(...socket.writes.map(({ length }) => length));
  expect(longest).toBeLessThan(OUTPUT_CHUNK_BYTES * 1.1);
});

test("OutputQueue waits for a socket that must drain, and says when there is space", async () => {
  const socket = new SlowSocket(2);
  let rooms = 0;
  const queue = makeQueue(socket, undefined, () => rooms++);
  const bytes = pushLong(queue);
  await until(() => socket.room === 0);
  for (let i = 0; i < 5; i++) await new Promise((resolve) => setImmediate(resolve));
  expect(socket.writes.length).toBe(2);
  expect(queue.bytes).toBe(bytes - socket.writes.join("").length);
  const before = rooms;
  socket.room = Infinity;
  queue.pump();
  await until(() => queue.bytes === 0);
  expect(rooms).toBeGreaterThan(before);
  expect(socket.writes.join("") === encodeReply(LONG, 2)).toBe(true);
});

test("a queue that is cleared writes no more", async () => {
  const socket = new SlowSocket(1);
  const queue = makeQueue(socket);
  pushLong(queue);
  await until(() => socket.room === 0);
  queue.clear();
  socket.room = Infinity;
  queue.pump();
  for (let i = 0; i < 5; i++) await new Promise((resolve) => setImmediate(resolve));
  expect(socket.writes.length).toBe(1);
  expect([queue.bytes, unread.bytes]).toEqual([0, 0]);
});

test("OutputScheduler writes for all clients in turn, and lets others run in between", async () => {
  const scheduler = new OutputScheduler();
  const order: number[] = [];
  let others = 0;
  const other = setInterval(() => others++, 0);
  const queues = [0, 1, 2].map((client) => {
    const socket = new SlowSocket(Infinity);
    socket.onWrite = () => {
      order.push(client);
      // Takes as long as writing a large slice.
      for (const end = performance.now() + 2; performance.now() < end;);
    };
    const queue = makeQueue(socket, scheduler);
    pushLong(queue);
    return queue;
  });
  await until(() => queues.every(({ bytes }) => bytes === 0));
  clearInterval(other);
  expect(order.slice(0, 9)).toEqual([0, 1, 2, 0, 1, 2, 0, 1, 2]);
  expect(others).toBeGreaterThan(5);
});

test("each slice is announced before its socket gets it", async () => {
  const [socket, scheduler] = [new SlowSocket(Infinity), new OutputScheduler()];
  const announced: number[] = [];
  scheduler.onWrite = (bytes) => announced[socket.writes.length] = bytes;
  const queue = makeQueue(socket, scheduler);
  queue.push("x".repeat(2 * OUTPUT_CHUNK_BYTES));
  await until(() => queue.bytes === 0);
  expect(announced).toEqual([OUTPUT_CHUNK_BYTES, OUTPUT_CHUNK_BYTES]);
});

test.each([[0, 1], [400, 50]])(
  "after %d ms of other work, output gets %d ms",
  async (otherMs, ms) => {
    let nowMs = 0;
    using _ = spyOn(performance, "now").mockImplementation(() => nowMs);
    new OutputScheduler().add({ writeSlice: () => ++nowMs < otherMs + 100 });
    nowMs = otherMs;
    await until(() => nowMs > otherMs);
    expect(nowMs - otherMs).toBe(ms);
    await until(() => nowMs === otherMs + 100);
  },
);
