// Serves an HTTP application with short limits, on the runtime that starts this file.
import process from "node:process";
import { HttpApp } from "../../../src/listeners/http_app.ts";
import { HttpServer } from "../../../src/listeners/http/server.ts";
import type { HttpExecutor } from "../../../src/listeners/http/types.ts";
import { Monitors } from "../../../src/server/features/monitoring/monitors.ts";
import { PubSub } from "../../../src/server/features/pubsub/pubsub.ts";
import { fakeExecutor } from "./fake_app.ts";
import { Deliveries } from "../../../src/server/clients/deliveries.ts";
import { FakeWaiting } from "../../server/fakes.ts";

const pubsub = new PubSub();
const fake = fakeExecutor({ reason: "" });
const executor: HttpExecutor = {
  ...fake,
  async execute(commands) {
    if (commands[0][0] !== "slow") return fake.execute(commands);
    await new Promise((resolve) => setTimeout(resolve, 2500));
    return fake.execute([["ok"]]);
  },
  pubsub: () => pubsub,
  monitors: new Monitors(
    () => 0,
    () => {},
    new Deliveries(() => {}, new FakeWaiting().queue, Infinity),
  ),
};
const app = new HttpApp(executor, {
  tokens: [],
  bodyBytesMax: 4_000_000,
  bodyTimeoutMs: 400,
  streamsMax: 3,
  heartbeatMs: 200,
});
const server = await HttpServer.listen({
  host: "127.0.0.1",
  port: 0,
  timeouts: { request: 1000, head: 1000, end: 500 },
  answer: app.answer,
});
console.log(server.port);
process.stdin.resume();
process.stdin.on("end", () => process.exit(0));
