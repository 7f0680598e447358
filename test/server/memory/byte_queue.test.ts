import { expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { ByteQueue, type Holder } from "../../../src/server/memory/byte_queue.ts";
import { steppedClock } from "./stepped_clock.ts";

const MB = 1_000_000;

/** A queue of 20 bytes, whose exempt holder has 100. */
function setUp() {
  const { clock, pass } = steppedClock();
  const queue = new ByteQueue(clock, () => 20);
  const events: string[] = [];
  const [first, large, small] = ["first", "large", "small"].map((name): Holder => ({
    timeoutMs: 5000,
    proceed: (hasSpace) => events.push(`${name} ${hasSpace ? "proceeds" : "gives up"}`),
  }));
  expect([queue.add(first, 100), queue.add(large, 50)]).toEqual([true, false]);
  return { queue, events, first, large, small, pass };
}

test("a small holder passes a large one, which proceeds once it is the oldest", () => {
  const { queue, events, first, large, small } = setUp();
  expect(queue.add(small, 10)).toBe(true);
  queue.release(first);
  queue.serve();
  expect([events, queue.add(large, 50), queue.bytes]).toEqual([["large proceeds"], true, 60]);
});

test("a waiter gives up only after its timeout without progress", () => {
  const { queue, events, pass } = setUp();
  pass(4000);
  queue.recordProgress();
  pass(4990);
  expect(events).not.toContain("large gives up");
  pass(10);
  expect(events).toContain("large gives up");
});

/** A client that announces each part of its request when the one before has arrived. */
class Upload implements Holder {
  bytes = 0;
  isPaused = false;
  isDone = false;
  readonly queue: ByteQueue;
  readonly ends: number[];
  readonly stepBytes: number;
  readonly diesAt: number;

  constructor(queue: ByteQueue, ends: number[], stepBytes: number, diesAt = Infinity) {
    [this.queue, this.ends, this.stepBytes, this.diesAt] = [queue, ends, stepBytes, diesAt];
    this.#receive(65_536);
  }

  movedBytes = () => this.bytes;
  proceed = () => this.#receive(0);

  step(): void {
    if (!this.isPaused && !this.isDone && this.bytes < this.diesAt) this.#receive(this.stepBytes);
  }

  #receive(bytes: number): void {
    this.bytes += bytes;
    const end = this.ends.find((end) => end > this.bytes);
    this.isDone = end === undefined;
    if (end === undefined) this.queue.release(this);
    else this.isPaused = !this.queue.hold(this, this.bytes, end);
  }
}

test.each([["dead", 0], ["slow", 100]])("%s uploads delay another by a second", (_, stepBytes) => {
  const { clock, pass } = steppedClock();
  const queue = new ByteQueue(clock, () => 2 * MB);
  const others = Array.from({ length: 200 }, () => new Upload(queue, [MB], stepBytes));
  for (const [bytes, msMax] of [[100_000, 10], [MB, 1200], [8 * MB, 2000]]) {
    const upload = new Upload(queue, [bytes], 100_000);
    pass(msMax, () => [...others, upload].forEach((each) => each.step()));
    expect([bytes, upload.isDone]).toEqual([bytes, true]);
  }
});

test("uploads that are admitted stay within the limit, and none waits again", () => {
  const { clock, pass } = steppedClock();
  const queue = new ByteQueue(clock, () => 4 * MB);
  const uploads = Array.from({ length: 100 }, () => new Upload(queue, [MB], 100_000));
  pass(3000, () => {
    uploads.forEach((each) => each.step());
    const begun = uploads.filter(({ bytes, isDone }) => bytes > 65_536 && !isDone);
    expect(begun.length).toBeLessThanOrEqual(4);
    expect(begun.some(({ isPaused }) => isPaused)).toBe(false);
  });
  expect(queue.bytes).toBe(0);
});

test("the queue drains with any mix of clients, and then keeps no timer", () => {
  for (let seed = 1; seed <= 60; seed++) {
    const [prng, { clock, pass, timers }] = [new Prng(seed), steppedClock()];
    let limitBytes = 16 * MB;
    const queue = new ByteQueue(clock, () => limitBytes);
    const uploads: Upload[] = [];
    for (
      let steps = 0;
      uploads.length < 40 || timers.length > 0 || !uploads.every(isOver);
      steps++
    ) {
      if (steps > 100_000) throw new Error(`seed ${seed}: the queue is stuck`);
      if (prng.below(100) === 0) limitBytes = prng.below(2) === 0 ? MB : 16 * MB;
      while (uploads.length < 40 && prng.below(3) === 0) {
        let end = 70_000;
        const ends = Array.from(
          { length: 1 + prng.below(4) },
          () => end += 2 ** (12 + prng.below(12)),
        );
        const diesAt = prng.below(3) === 0 ? prng.below(end) : Infinity;
        uploads.push(new Upload(queue, ends, Math.ceil(end / 2 ** prng.below(10)), diesAt));
      }
      pass(10, () => uploads.forEach((each) => each.step()));
    }
    const dead = uploads.filter(({ isDone }) => !isDone);
    expect([seed, queue.stalled.length, queue.bytes])
      .toEqual([seed, dead.length, dead.reduce((sum, { bytes }) => sum + bytes, 0)]);
    for (const upload of dead) queue.release(upload);
  }
});

function isOver({ isDone, bytes, diesAt }: Upload): boolean {
  return isDone || bytes >= diesAt;
}
