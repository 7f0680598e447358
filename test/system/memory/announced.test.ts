/** Work that takes several times the size of its input, on a node in 256 MB. */

import { expect } from "bun:test";
import { type Server, startBalsa, until } from "../harness.ts";
import { textOf } from "../resp_client.ts";
import { MIB, times, Visitor } from "./consumers.ts";
import { sweepInMb } from "./small_node.ts";

const testIn256Mb = sweepInMb(256);

const LONG = "x".repeat(15 * MIB);

/** Fills the cache, and keeps 48 MB in open transactions. */
async function occupy(server: Server): Promise<Visitor> {
  const visitor = new Visitor(server);
  await visitor.run(times(60_000, (at) => ["SET", `page:${at}`, "v".repeat(300)]));
  for (let count = 0; count < 12; count++) {
    const client = await visitor.client();
    await client.command("MULTI");
    for (let at = 0; at < 80; at++) await client.command("SET", "k", "v".repeat(50_000));
  }
  return visitor;
}

const BODIES: Record<string, [path: string, body: () => BodyInit, status: number]> = {
  "a wide character": ["/", () => `["SET","k","${LONG}€","EX",100]`, 200],
  "a wide escape": ["/pipeline", () => `[["SET","k","${LONG}\\u20ac","EX",100]]`, 200],
  "UTF-16": ["/", () => Buffer.from(`\ufeff["GET","${"€".repeat(7.5 * MIB)}",1]`, "utf16le"), 400],
};

for (const [name, [path, body, status]] of Object.entries(BODIES)) {
  testIn256Mb(`a large JSON body with ${name} is parsed or refused`, async (options) => {
    const server = await startBalsa(options);
    const url = `http://127.0.0.1:${server.httpPort}${path}`;
    const post = async () => (await fetch(url, { method: "POST", body: body() })).status;
    expect(await post()).toBe(status);
    const visitor = await occupy(server);
    expect([status, 503]).toContain(await post());
    visitor.leave();
    await server.kill9();
  });
}

testIn256Mb("the changes of commands with many long names are flushed", async (options) => {
  const server = await startBalsa(options);
  const visitor = await occupy(server);
  const client = await visitor.client();
  const replies = [];
  for (let round = 0; round < 4; round++) {
    const pairs = times(140, (at) => [`${round}:${at}`.padEnd(100_000), "v"]);
    replies.push(`${textOf(await client.command("MSET", ...pairs.flat()))}`);
  }
  expect(replies).toContain("OK");
  visitor.leave();
  await server.kill9();
});

/** Counts the events of the change feed from its start, and keeps the last of its text. */
async function follow({ httpPort }: Server) {
  const { body } = await fetch(`http://127.0.0.1:${httpPort}/changes?since=0`);
  const seen = { events: 0, tail: "", hasEnded: false };
  const write = (chunk: Uint8Array) => {
    const text = seen.tail + Buffer.from(chunk).toString("latin1");
    seen.events += text.split('"kind":').length - seen.tail.split('"kind":').length;
    seen.tail = text.slice(-200);
  };
  body!.pipeTo(new WritableStream({ write })).catch(() => {}).then(() => seen.hasEnded = true);
  return seen;
}

const NAMES: Record<string, () => string[]> = {
  "many keys": () => times(60_000, (at) => `\xff\x01 key number ${at}`),
  "long binary names": () => times(70, (at) => `\xff${at}`.padEnd(100_000, "\x01")),
  "the longest binary names": () => times(3, (at) => `\xff${at}`.padEnd(2 * MIB, "\x01")),
};

for (const [title, make] of Object.entries(NAMES)) {
  testIn256Mb(`the change feed reports a command with ${title}`, async (options) => {
    const server = await startBalsa(options);
    const readers = await Promise.all(times(3, () => follow(server)));
    const names = make();
    const client = await new Visitor(server).client();
    expect(await client.command("MSET", ...names.flatMap((name) => [name, "v"]))).toBe("OK");
    readers.push(await follow(server));
    const isDone = () =>
      readers.every(({ events, hasEnded }) => events === names.length || hasEnded);
    await until(isDone, "the events", 60_000);
    for (const { events, tail, hasEnded } of readers) {
      if (hasEnded && names[0].length > MIB) expect(tail).toContain("event: dropped");
      else expect(events).toBe(names.length);
    }
    await server.kill9();
  });
}
