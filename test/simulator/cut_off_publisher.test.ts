import { afterAll, expect, test } from "bun:test";
import { DistantCluster } from "./distant_cluster.ts";

const cluster = new DistantCluster(1);
afterAll(() => cluster.close());

test("a node that may have missed a subscription answers no PUBLISH of a proxy", async () => {
  await cluster.start();
  const publisher = cluster.connect("proxy");
  const subscriber = cluster.connect("follower");
  let [replies, pushes] = ["", ""];
  publisher.on("data", (chunk) => replies += chunk);
  subscriber.on("data", (chunk) => pushes += chunk);
  publisher.write("PUBLISH news unheard\r\n");
  await cluster.until(() => replies !== "");
  cluster.cutOff(cluster.leaderFirst[0]);
  subscriber.write("SUBSCRIBE news\r\n");
  await cluster.until(() => pushes !== "");
  publisher.write("PUBLISH news heard\r\n");
  await cluster.until(() => replies.length > ":0\r\n".length);
  await cluster.pause(100);
  expect([replies, pushes]).toEqual([":0\r\n:1\r\n", expect.stringContaining("heard")]);
});
