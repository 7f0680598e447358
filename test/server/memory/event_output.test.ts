import { expect, test } from "bun:test";
import { OUTPUT_HIGH_WATER_BYTES } from "../../../src/constants.ts";
import { HttpOutput } from "../../../src/listeners/http/output.ts";
import { HttpResponse } from "../../../src/listeners/http/protocol/response.ts";
import { OutputScheduler } from "../../../src/listeners/output_scheduler.ts";
import { setImmediate } from "node:timers";

test("an event stream with many short chunks yields to the event loop between them", async () => {
  let [bytes, left] = [0, 500];
  const socket = { writableLength: 0, write: ({ length }: string) => bytes += length };
  const next = () => Promise.resolve(left-- > 0 ? "x".repeat(16_000) : undefined);
  const response = new HttpResponse(200, {}, { isEndless: true, next, cancel() {} });
  const firstTurn = new Promise((resolve) => setImmediate(() => resolve(bytes)));
  await new Promise<void>((resolve) =>
    new HttpOutput(socket as never, new OutputScheduler())
      .send(response, "", { isHead: false, isHttp10: false, staysOpen: true }, resolve)
  );
  expect(await firstTurn).toBeLessThan(2 * OUTPUT_HIGH_WATER_BYTES);
  expect(bytes).toBeGreaterThan(500 * 16_000);
});
