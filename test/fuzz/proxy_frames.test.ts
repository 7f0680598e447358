import { afterAll, expect, test } from "bun:test";
import { connect } from "node:net";
import * as fc from "fast-check";
import { viewOf } from "../../src/base/bytes.ts";
import { encodeHeader, type Frame, FrameInput } from "../../src/listeners/proxied/frames.ts";
import { MAGIC, TO_NODE } from "../../src/listeners/proxied/wire.ts";
import { cleanupAll, startBalsa, until } from "../system/harness.ts";
import { RespClient } from "../system/resp_client.ts";
import { anyBytes, holds } from "./fuzz.ts";

afterAll(cleanupAll);

function encode(frames: readonly Frame[]): Buffer {
  return Buffer.concat(frames.flatMap((frame) => {
    const header = Buffer.alloc(128);
    return [header.subarray(0, encodeHeader(viewOf(header), 0, frame)), frame.payload];
  }));
}

const HTTP = Buffer.from("GET /set/key/lost HTTP/1.1\r\nHost: localhost\r\n\r\n");
const offset = fc.oneof(
  fc.constant(0),
  fc.constant(0),
  fc.integer({ min: -40, max: 40 }),
  fc.maxSafeInteger(),
);
const requests = fc.array(
  fc.constantFrom(
    ..."PING,AUTH wrong,AUTH user pw,HELLO 3,SET key lost,INCR n,GET n,MULTI,EXEC,BLPOP q 0,SUBSCRIBE a,QUIT,RESET,*3"
      .split(","),
    "CLIENT REPLY OFF",
  ),
).map((lines) => Buffer.from(lines.map((line) => `${line}\r\n`).join("")));
const anyFrame = fc.record({
  stream: fc.nat(2),
  type: fc.oneof(fc.constant(TO_NODE.data), fc.integer({ min: 2, max: 11 })),
  flags: fc.nat(2),
  numbers: fc.oneof(
    fc.constant([0, Date.now()]),
    fc.array(fc.oneof(offset, fc.double()), { maxLength: 7 }),
  ),
  payload: fc.oneof(requests, requests, fc.constant(HTTP), anyBytes()),
});

test("frames are found wherever the chunks are cut", async () => {
  await holds(
    fc.tuple(fc.array(anyFrame), fc.integer({ min: 1, max: 300 })),
    ([frames, size]) => {
      const [input, bytes, found] = [
        new FrameInput(Infinity),
        encode(frames),
        [] as unknown[],
      ];
      for (let at = 0; at < bytes.length; at += size) {
        input.push(bytes.subarray(at, at + size));
        while (input.next()) found.push([input.type, input.flags, input.number(1), input.payload]);
      }
      expect(found).toEqual(
        frames.map(({ type, flags, numbers, payload }) => [type, flags, numbers[1] ?? 0, payload]),
      );
      expect(input.heldBytes).toBe(0);
    },
  );
});

test("no frames end a node, pass its access control, or leave a client behind", async () => {
  const node = await startBalsa({ args: ["--password", "secret"] });
  const admin = await RespClient.open(node.port);
  await admin.pipeline(
    ["AUTH secret", "SET key kept", "ACL SETUSER user on >pw ~n ~q &* +@all"].map((line) =>
      line.split(" ")
    ),
  );
  const status = await admin.command("RAFT.CLUSTER", "STATUS") as string[];
  const ordinary = {
    name: "a",
    id: "",
    attempt: 0,
    start: 0,
    kept: 0,
    confirmed: 0,
    answered: 0,
    sent: 0,
    sinceMs: 0,
    timeline: 0,
    flags: 0,
  };
  const hello = fc.tuple(
    fc.constantFrom("resp", "resp", "http"),
    fc.dictionary(
      fc.constantFrom(...Object.keys(ordinary), "waitedMs", "position", "port"),
      offset,
      { maxKeys: 2 },
    ),
    fc.constantFrom(undefined, "stale", "x"),
  ).map(([protocol, odd, consistency]) =>
    Buffer.from(
      JSON.stringify({
        ...ordinary,
        clusterId: status[status.indexOf("cluster_id") + 1],
        name: crypto.randomUUID(),
        protocol,
        consistency,
        ...odd,
      }),
    )
  );
  const conversation = fc.tuple(
    fc.array(hello, { minLength: 1, maxLength: 3 }),
    fc.array(anyFrame, { minLength: 5 }),
  );
  let answers = "";
  await holds(fc.array(conversation, { minLength: 10, maxLength: 10 }), async (all) => {
    await Promise.all(all.map(([hellos, frames]) =>
      new Promise((resolve) => {
        const opening = hellos.map((payload, stream) => ({
          stream,
          type: TO_NODE.hello,
          flags: 0,
          numbers: [],
          payload,
        }));
        const socket = connect(node.port, "127.0.0.1").on("error", () => {}).on("close", resolve);
        socket.on("data", (chunk) => answers += chunk).setTimeout(120, () => socket.destroy());
        socket.write(
          Buffer.concat([Buffer.from(MAGIC), encode([...opening, ...frames])]),
        );
      })
    ));
    expect(await admin.command("GET", "key").catch(() => node.output())).toBe("kept");
  }, 150);
  for (const text of ["NOAUTH", "NOPERM", "HTTP/1.1 401"]) {
    expect(answers.includes(text), text).toBe(true);
  }
  await until(
    async () => `${await admin.command("INFO", "clients")}`.includes("connected_clients:1\r"),
    "the clients' end",
  );
  expect(node.output()).not.toContain("a client of a proxy is closed");
}, 180_000);
