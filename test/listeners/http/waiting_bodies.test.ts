/** Request bodies that wait for space in the account of requests. */

import { expect, test } from "bun:test";
import { PassThrough } from "node:stream";
import { setImmediate as nextTurn } from "node:timers/promises";
import { SYSTEM_CLOCK } from "../../../src/base/clock.ts";
import { BodyReader } from "../../../src/listeners/http/body.ts";
import { HttpConnection } from "../../../src/listeners/http/connection.ts";
import { HttpResponse } from "../../../src/listeners/http/protocol/response.ts";
import { OutputScheduler } from "../../../src/listeners/output_scheduler.ts";
import { MemoryBudget } from "../../../src/server/memory/budget.ts";
import { planMemory } from "../../../src/server/memory/plan.ts";
import { HttpCounts } from "../../../src/server/metrics/metrics.ts";

const LENGTH = 100_000;

/** A connection that has received the first byte of a body, while the account is full. */
function waitingUpload() {
  const budget = new MemoryBudget(planMemory(2 ** 28), SYSTEM_CLOCK);
  const other = {};
  budget.arriving.hold({}, 1);
  budget.arriving.hold(other, 1);
  budget.arriving.hold(other, budget.plan.limits.requests);
  const bodies = new BodyReader({ bytesMax: LENGTH, timeoutMs: 60_000, budget }, new HttpCounts());
  const socket = Object.assign(new PassThrough(), { setKeepAlive() {}, write() {} });
  const results: unknown[] = [];
  const connection = new HttpConnection(socket, {
    answer: async ({ body }) => {
      results.push(await bodies.read(body));
      return new HttpResponse(200, {}, "");
    },
    date: () => "",
    scheduler: new OutputScheduler(),
    isStopping: () => false,
  });
  connection.receive(
    Buffer.from(`POST / HTTP/1.1\r\nHost: a\r\nContent-Length: ${LENGTH}\r\n\r\nx`),
  );
  return { socket, connection, results, makeSpace: () => budget.arriving.release(other) };
}

test("a body is not read until there is memory for it", async () => {
  const { socket, connection, results, makeSpace } = waitingUpload();
  expect(socket.isPaused()).toBe(true);
  makeSpace();
  await new Promise((resolve) => socket.once("resume", resolve));
  connection.receive(Buffer.alloc(LENGTH - 1, "x"));
  await nextTurn();
  expect(results).toEqual([Buffer.alloc(LENGTH, "x")]);
});

test.each(["drop", "onClose"] as const)("a body stops waiting after %s()", async (close) => {
  const { connection, results } = waitingUpload();
  connection[close]();
  await nextTurn();
  expect(results).toMatchObject([{ status: 503 }]);
});
