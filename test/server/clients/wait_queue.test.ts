import { expect, test } from "bun:test";
import { Wait } from "../../../src/server/clients/wait_queue.ts";
import { FakeSession, FakeWaiting } from "../fakes.ts";

const [DISK, PAUSE] = [new Wait("disk"), new Wait("pause")];

test("a session that tries again keeps its place and its waiting time", () => {
  const waiting = new FakeWaiting();
  const { queue, resumed } = waiting;
  const [first, second] = [new FakeSession(1), new FakeSession(2)];
  queue.add(DISK, first, 10);
  waiting.advance(5);
  queue.add(DISK, second, 15);
  queue.add(PAUSE, new FakeSession(3));
  expect(resumed).toEqual([]);
  waiting.advance(5);
  expect(resumed).toEqual([first, second]);
  queue.add(DISK, second, 20);
  queue.add(DISK, first, 20);
  expect(queue.sessions(DISK)).toEqual([first, second]);
  expect([queue.waitedMs(DISK, first), queue.waitedMs(PAUSE, first)]).toEqual([10, 0]);
});

test("a release ends the waits of one reason, and a closed session leaves by itself", () => {
  const waiting = new FakeWaiting();
  const { queue, resumed } = waiting;
  const [paused, gone] = [new FakeSession(1), new FakeSession(2)];
  queue.add(PAUSE, paused);
  queue.add(DISK, gone);
  queue.release(PAUSE);
  expect([resumed, queue.count(PAUSE), queue.count(DISK)]).toEqual([[paused], 0, 1]);
  gone.closed = true;
  waiting.advance(1000);
  expect([resumed, queue.count(DISK)]).toEqual([[paused], 0]);
});
