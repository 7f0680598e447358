import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { testInFirstTurn, TURNS } from "../../machine.ts";
import {
  cpuSeconds,
  residentBytes,
  scratchDirectory,
  type Server,
  sleep,
  startBalsa,
  until,
} from "../harness.ts";
import { ask, command, SseReader } from "../http_client.ts";
import { RespClient } from "../resp_client.ts";

/** Returns `kind key` for each change that a reader has received. */
function changes(reader: SseReader): string[] {
  return reader.events.map(({ data }) => {
    const { kind, key } = JSON.parse(data);
    return key === undefined ? kind : `${kind} ${key}`;
  });
}

for (const { runtime, isMissing, title } of TURNS) {
  describe.skipIf(isMissing)(`GET /changes on ${title}`, () => {
    // Only sockets and memory depend on the runtime.
    const testOnce = testInFirstTurn(runtime);
    let server: Server;
    const readers: SseReader[] = [];
    const run = (...argv: unknown[]) => command(server.httpPort, argv);
    const read = (query: string, headers: Record<string, string> = {}) => {
      const reader = new SseReader(server.httpPort, `/changes${query}`, headers);
      readers.push(reader);
      return reader;
    };
    /** Returns the index of the last applied entry. */
    const here = async () =>
      Number((await ask(server.httpPort, "/set/here/1")).headers.get("balsa-index"));

    beforeAll(async () => {
      server = await startBalsa({ runtime, args: ["--changes-mb", "1"] });
    }, 300_000);
    afterAll(async () => {
      for (const reader of readers) reader.close();
      await server.stop();
    });

    test("reports exactly the changes that were made", async () => {
      const since = await here();
      const reader = read(`?since=${since}`);
      await run("MSET", "a", "1", "b", "2");
      await run("DEL", "a", "missing");
      await run("GET", "b");
      await run("INCR", "text");
      await run("SET", "text", "x");
      await run("INCR", "text");
      await run("RENAME", "b", "c");
      await run("FLUSHDB");
      await run("FLUSHDB");
      await run("SET", "é,\n\"'", "1");
      await run("JSON.SET", "document", "$", "{}");
      await run("JSON.CLEAR", "document");
      await run("JSON.SET", "document", "$.a", "1");
      await until(() => reader.events.length >= 11, "the changes");
      expect(changes(reader)).toEqual([
        "set a",
        "set b",
        "del a",
        "set text",
        "set text",
        "del b",
        "set c",
        "flush",
        "set é,\n\"'",
        "set document",
        "set document",
      ]);
      const first = JSON.parse(reader.events[0].data);
      expect(first).toMatchObject({ db: 0, command: "mset" });
      expect(first.index).toBeGreaterThan(since);
      expect(Math.abs(first.time - Date.now())).toBeLessThan(60_000);
      expect(reader.head).toInclude("content-type: text/event-stream");
      expect(reader.head).toInclude("upstash-sync-token: ");
    });

    testOnce("a key that has expired is reported", async () => {
      const reader = read(`?since=${await here()}&prefix=dies`);
      await run("SET", "dies", "x", "PX", "20");
      await until(() => reader.events.length === 2, "its end");
      expect(changes(reader)).toEqual(["set dies", "expired dies"]);
    });

    test("a prefix leaves out other keys; keys of any bytes are reported", async () => {
      const reader = read(`?prefix=user%3A&since=${await here()}`);
      await run("SET", "user:1", "x");
      await run("SET", "other", "x");
      await ask(server.httpPort, "/set/user%3A%ff/x");
      await run("SET", "user:2", "x");
      await until(() => reader.events.length === 3, "the changes");
      const events = reader.events.map(({ data }) => JSON.parse(data));
      expect(events.map(({ key }) => key)).toEqual(["user:1", "user:\ufffd", "user:2"]);
      expect(Buffer.from(events[1].keyBase64, "base64").toString("latin1")).toBe("user:\xff");
    });

    // This precedes the large writes, whose freed memory would hide that of the streams.
    test("two hundred open streams cost little", async () => {
      const bytesBefore = residentBytes(server.pid);
      const streams = Array.from({ length: 200 }, () => read(`?prefix=nothing`));
      await until(() => streams.every(({ status }) => status === 200), "the streams");
      const secondsWhenOpen = cpuSeconds(server.pid);
      await sleep(1000);
      expect(cpuSeconds(server.pid) - secondsWhenOpen).toBeLessThan(0.5);
      const resp = await RespClient.open(server.port);
      for (let i = 0; i < 200; i++) await resp.command("SET", "watched", String(i));
      resp.close();
      expect(residentBytes(server.pid) - bytesBefore).toBeLessThan(50e6);
      for (const stream of streams) stream.close();
    });

    testOnce("a reader that resumes from any id sees no gaps or duplicates", async () => {
      const since = await here();
      const whole = read(`?since=${since}`);
      for (let i = 0; i < 20; i++) {
        await run("MSET", `x${i}`, "1", `y${i}`, "2", `z${i}`, "3");
      }
      await until(() => whole.events.length === 60, "all changes");
      const ids = whole.events.map(({ id }) => id);
      expect(new Set(ids).size).toBe(60);
      for (let at = 0; at < 60; at += 7) {
        const rest = read("?since=0", { "Last-Event-ID": ids[at] });
        await until(() => rest.events.length >= 59 - at, "the rest");
        await sleep(20);
        expect(rest.events).toEqual(whole.events.slice(at + 1));
        rest.close();
      }
    });

    testOnce("readers get the same events, whenever they start", async () => {
      const since = await here();
      const early = Array.from({ length: 10 }, () => read(`?since=${since}`));
      const resp = await RespClient.open(server.port);
      for (let i = 0; i < 300; i++) await resp.command("SET", `many${i}`, "x");
      const late = Array.from({ length: 10 }, () => read(`?since=${since}`));
      for (let i = 300; i < 600; i++) await resp.command("SET", `many${i}`, "x");
      resp.close();
      const all = [...early, ...late];
      await until(() => all.every(({ events }) => events.length === 600), "all of them");
      for (const { events } of all) expect(events).toEqual(early[0].events);
      for (const reader of all) reader.close();
    });

    testOnce("a purged index gets 410 with the oldest index; an invalid one 400", async () => {
      const resp = await RespClient.open(server.port);
      for (let round = 0; round < 40; round++) {
        const pairs = Array.from({ length: 1000 }, (_, i) => [`key-with-a-long-name-${i}`, "x"]);
        await resp.command("MSET", ...pairs.flat());
      }
      resp.close();
      await untilGone(0);
      let oldest = 0;
      let reader = read("?since=0");
      // More changes may be trimmed between the response and the next request.
      await until(async () => {
        reader.close();
        const gone = await ask(server.httpPort, "/changes?since=0");
        const told = gone.json as { oldest: number; error: string };
        oldest = told.oldest;
        expect(told.error).toBe(`ERR the changes before index ${oldest} are gone`);
        expect(await fetchStatus(`/changes?since=${oldest - 2}`)).toBe(410);
        reader = read(`?since=${oldest - 1}`);
        await until(() => reader.status !== 0, "an answer");
        return reader.status === 200;
      }, "the changes to be trimmed no more");
      await until(() => reader.events.length > 0, "the oldest change");
      expect(JSON.parse(reader.events[0].data).index).toBe(oldest);
      for (const query of ["since=x", "since=-1", "since=1-2-3", "since=1.5", "from=1"]) {
        expect(await fetchStatus(`/changes?${query}`)).toBe(400);
      }
    });

    async function fetchStatus(path: string): Promise<number> {
      const reader = read(path.slice("/changes".length));
      await until(() => reader.status !== 0, "an answer");
      reader.close();
      return reader.status;
    }

    /** Asks rarely: until the changes are gone, the node begins to send them for each request. */
    function untilGone(since: number): Promise<void> {
      return until(async () => {
        const isGone = await fetchStatus(`/changes?since=${since}`) === 410;
        if (!isGone) await sleep(500);
        return isGone;
      }, `status 410 for the changes since ${since}`);
    }

    test("a stalled reader is dropped with the reason, and affects no other reader", async () => {
      const resp = await RespClient.open(server.port);
      const write = async (rounds: number) => {
        const long = "k".repeat(2000);
        for (let round = 0; round < rounds; round++) {
          const pairs = Array.from({ length: 200 }, (_, i) => [`${long}${round}-${i}`, "x"]);
          await resp.command("MSET", ...pairs.flat());
          await resp.command("DEL", ...pairs.map(([key]) => key));
        }
      };
      await write(15);
      const before = residentBytes(server.pid);
      const since = await here();
      // Use processes, which the system can suspend. A socket's pause() only asks the runtime.
      const stopped = Array.from({ length: 20 }, () => {
        const file = join(scratchDirectory(), "events");
        const url = `http://127.0.0.1:${server.httpPort}/changes?since=${since}`;
        return { file, curl: spawn("curl", ["-sN", "-o", file, url], { stdio: "ignore" }) };
      });
      const [{ file, curl }] = stopped;
      await until(
        () => stopped.every((each) => existsSync(each.file) && statSync(each.file).size > 0),
        "the streams",
      );
      for (const each of stopped) each.curl.kill("SIGSTOP");
      await write(20);
      const half = await here();
      await write(20);
      expect(await resp.command("PING")).toBe("PONG");
      resp.close();
      // There are 33 MB of events for each reader, and old ones are trimmed gradually. When the
      // first half is gone, no reader can continue with only the data in the system's buffers.
      await untilGone(half);
      const grown = residentBytes(server.pid) - before;
      curl.kill("SIGCONT");
      await once(curl, "exit");
      for (const each of stopped) each.curl.kill("SIGKILL");
      const last = readFileSync(file, "utf8").trimEnd().split("\n").slice(-2);
      expect(last[0]).toBe("event: dropped");
      // If the machine needs 30 s for the writes, the timer drops the reader instead.
      const { error } = JSON.parse(last[1].slice("data: ".length));
      expect(error).toMatch(/^too slow: (the changes before index \d+ are gone|nothing was read)/);
      expect(grown).toBeLessThan(700e6);
    });

    test("a stop ends the streams and does not wait for them", async () => {
      const reader = read("");
      await until(() => reader.status === 200, "the stream");
      const start = Date.now();
      await server.stop();
      expect(Date.now() - start).toBeLessThan(4000);
      await until(() => reader.isClosed, "its end");
    });
  });
}
