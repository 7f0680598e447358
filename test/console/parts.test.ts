import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { encode, shown, textOf } from "../../console/bytes.ts";
import { buildConsole } from "../../console/build.ts";
import { decodeMessagePack } from "../../console/keys/message_pack.ts";
import { isFolder, levelOf } from "../../console/keys/folders.ts";
import { secondsOf, withPlainNumbers } from "../../console/format.ts";
import { escaped, plainText, unescaped } from "../../console/escapes.ts";
import { compact, indented } from "../../console/keys/json_text.ts";
import { latenciesBetween, sampleOf } from "../../console/live/latencies.ts";
import { changeEvent } from "../../console/live/events.ts";
import { afterAddition, afterRemoval } from "../../console/majority.ts";
import { keyRules, patternProblem } from "../../console/key_patterns.ts";
import { hasSecret, riskOf } from "../../console/risks.ts";
import { partsOf, Usage } from "../../console/storage/usage.ts";
import { seeded } from "../fuzz/fuzz.ts";
import { parseReplies, ReplyError, Status } from "../../console/reply.ts";
import { patternOf, restoreCommand } from "../../console/restore_command.ts";
import { splitLine } from "../../console/split_line.ts";
import { testWith } from "../machine.ts";

test("the console is small", async () => {
  expect((await buildConsole()).bytes).toBeLessThan(150_000);
});

test("bytes are shown as text, or with escapes", () => {
  expect(shown(encode("Zoë\n<b>"))).toBe("Zoë\n<b>");
  expect(shown("a\xff\x00")).toBe("a\\xff\\x00");
  expect(textOf("\xff")).toBeUndefined();
});

test("replies", () => {
  const data = "+OK\r\n:-5\r\n$3\r\na\r\n\r\n*2\r\n$-1\r\n*0\r\n-ERR no\r\n*-1\r\n";
  expect(parseReplies(data)).toEqual([
    new Status("OK"),
    -5,
    "a\r\n",
    [null, []],
    new ReplyError("ERR no"),
    null,
  ]);
  expect(() => parseReplies("$5")).toThrow("cut off");
});

test("lines are split as redis-cli does", () => {
  const cases: [string, string[] | undefined][] = [
    ['set "a b" \'c "d"\' e"f"', ["set", "a b", 'c "d"', "ef"]],
    ['set k "\\x00\\n\\""', ["set", "k", '\x00\n"']],
    ["get ''", ["get", ""]],
    [encode("set à voilà "), ["set", encode("à"), encode("voilà")]],
    ['get "a', undefined],
    ['get "a"b', undefined],
    ["  ", undefined],
  ];
  for (const [line, words] of cases) expect(splitLine(line)).toEqual(words);
});

test("MessagePack", () => {
  const cases: [number[], unknown][] = [
    [[0x82, 0xa1, 97, 1, 0xa1, 98, 0x93, 0xff, 0xc0, 0xc3], { a: 1, b: [-1, null, true] }],
    [[0xcd, 1, 0], 256],
    [[0xd1, 0xff, 0xfe], -2],
    [[0xd0, 0x80], -128],
    [[0xce, 0xff, 0xff, 0xff, 0xff], 4294967295],
    [[0xcf, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff], "18446744073709551615"],
    [[0xcb, 0x3f, 0xf8, 0, 0, 0, 0, 0, 0], 1.5],
    [[0xc4, 2, 1, 255], "0x01ff"],
    [[0xd9, 1, 97], "a"],
  ];
  for (const [bytes, value] of cases) {
    expect(decodeMessagePack(Uint8Array.from(bytes))).toEqual(value);
  }
  for (const wrong of [[0xc1], [1, 2], [0xa5, 97], [0xdd, 0xff, 0xff, 0xff, 0xff]]) {
    expect(() => decodeMessagePack(Uint8Array.from(wrong))).toThrow();
  }
});

testWith("bash")("the command that restores keys survives a shell", () => {
  const place = "file:///mnt/it's here";
  const words = (pattern: string, list = {}, more = {}) => {
    const line = restoreCommand({
      list: { place, isEncrypted: false, backups: [], ...list },
      cluster: undefined,
      at: "2026-05-04T13:05:00Z",
      pattern,
      db: undefined,
      server: { host: "10.0.0.1", port: 6379, isSecure: false, hasPassword: false },
      ...more,
    });
    const shell = Bun.spawnSync(["bash", "-c", `balsa() { printf '%s\\0' "$@"; }; ${line}`]);
    return shell.stdout.toString("latin1").split("\0").slice(0, -1);
  };
  const start = ["restore", place, "--at", "2026-05-04T13:05:00Z", "-h", "10.0.0.1", "-p", "6379"];
  for (const key of ["user:*", "$(touch x) `y` \"z\" 'a'", "caf\xe9!", "a\nb\\*", "Zo\xc3\xab ~"]) {
    expect(words(key)).toEqual([...start, "--key", key]);
  }
  expect(words("-a\0b").at(-1)).toBe("[-]a?b");
  expect(patternOf("a*[1]?\\")).toBe("a\\*\\[1\\]\\?\\\\");
  const place2 = {
    isEncrypted: true,
    keyFile: "/etc/a key",
    endpoint: "https://s3.example.com",
    urlStyle: "path",
  };
  const server = { host: "::1", port: 7000, isSecure: true, hasPassword: true };
  expect(words("k", place2, { db: 3, cluster: "ab12", at: undefined, server })).toEqual([
    ...["restore", place, "--backup-key-file", "/etc/a key"],
    ...["--backup-endpoint", "https://s3.example.com", "--backup-url-style", "path"],
    ...["--cluster", "ab12", "-h", "::1", "-p", "7000", "--db", "3", "--tls", "-a", "PASSWORD"],
    ...["--key", "k"],
  ]);
});

test("keys are in folders", () => {
  const keys = ["user:10", "user:2", "a:b:c:1", "a:b:c:2", "x", "user:2:mail"];
  expect(levelOf(keys, "")).toEqual({
    folders: [
      { path: "a:b:c:", keys: ["a:b:c:1", "a:b:c:2"] },
      { path: "user:", keys: ["user:10", "user:2", "user:2:mail"] },
    ],
    leaves: ["x"],
  });
  expect(levelOf(keys.slice(0, 2), "user:").leaves).toEqual(["user:2", "user:10"]);
  expect(["user:", "user:1", ""].map((entry) => isFolder(entry, ""))).toEqual([true, false, false]);
  expect(isFolder("user:", "user:")).toBe(false);
});

test("times to live", () => {
  const cases = {
    "90": 90,
    "15m": 900,
    " 2 H": 7200,
    "7d": 604_800,
    "": undefined,
    "1x": undefined,
    "1.5 h": 5400,
    "3 h 20 min": 12_000,
    "1 month": undefined,
  };
  for (const [text, seconds] of Object.entries(cases)) expect(secondsOf(text)).toBe(seconds);
});

test("any bytes survive a round trip through a field", async () => {
  const pieces = fc.oneof(
    fc.integer({ min: 0, max: 255 }).map((byte) => String.fromCharCode(byte)),
    fc.constantFrom("\\", "\\x41", "\\n", "\r\n", ...["\ufeff", "é", "\x85", "😀"].map(encode)),
  );
  await fc.assert(
    fc.property(fc.array(pieces), fc.boolean(), (parts, isMultiline) => {
      const bytes = parts.join("");
      // What browsers do to the value of a field.
      const inField = (text: string) =>
        isMultiline ? text.replace(/\r\n?/g, "\n") : text.replace(/[\r\n]/g, "");
      expect(unescaped(inField(escaped(bytes, isMultiline)))).toBe(bytes);
      const plain = plainText(bytes, isMultiline);
      if (plain !== undefined) expect(encode(inField(plain))).toBe(bytes);
    }),
    seeded(1000),
  );
  expect(["\\", "\\q", "\\x4"].map(unescaped)).toEqual([undefined, undefined, undefined]);
});

test("JSON is formatted without a change of its tokens", async () => {
  const json = '{"2":1234567890123456789,"1":[1.0,1E400,{},[]],"1":"\\u00e9 ,\\"\\\\"}';
  expect(compact(indented(json))).toBe(json);
  await fc.assert(
    fc.property(fc.jsonValue(), (value) => {
      expect(indented(JSON.stringify(value))).toBe(JSON.stringify(value, null, 2));
    }),
    seeded(100),
  );
});

test("the prompt judges a line by its arguments", () => {
  const argvOf = (line: string) => splitLine(line)!;
  const risky = ['"flushdb"', "'FlushAll' sync", "idempotent k 1 flushdb", '"script" "flush"'];
  risky.push(`eval "return redis.call('flushdb')" 0`, "replicaof host 6379");
  expect(risky.filter((line) => riskOf(argvOf(line)) === undefined)).toEqual([]);
  const harmless = ["get flushdb", "replicaof no one", "script load x"];
  expect(harmless.filter((line) => riskOf(argvOf(line)) !== undefined)).toEqual([]);
  const lines = ['"auth" x', "config set timeout 1 requirepass x", "config set timeout 1"];
  expect(lines.map((line) => hasSecret(argvOf(line)))).toEqual([true, true, false]);
});

test("changes of members are explained by the majority", () => {
  const members =
    ([[1, "voter", true], [2, "voter", true], [3, "voter", false], [4, "replica", true]] as const)
      .map(([id, role, isConnected]) => ({ id, role, isConnected }));
  expect(afterRemoval(members, 3)).toBe(
    "The majority changes from 2 of 3 voters to 2 of 2. With 2 of them up, the cluster stops if one more fails.",
  );
  expect(afterRemoval(members, 1)).toContain("With 1 of them up, that is not a majority");
  expect(afterRemoval(members, 4)).toBe("It does not vote, so the majority stays 2 of 3.");
  expect(afterAddition(members.slice(0, 2))).toContain(
    "2 of 3. With 3 of them up, the cluster survives the failure of 1 more",
  );
});

test("sizes are summed by prefix, and no key is lost among too many names", () => {
  const usage = new Usage();
  const add = (name: string, bytes: number, type = "string") =>
    usage.add({ db: 0, name, type, bytes });
  for (let i = 0; i < 500; i++) add(`name${i}`, 1);
  add("user:1:cart", 700, "list");
  add("user:3f2a9c1e-0000-4000-8000-aaaaaaaaaaaa:cart", 200, "hash");
  add("thumb_17", 600);
  const summary = (group = usage.root) =>
    partsOf(group, 1).map(({ pattern, keys, bytes }) => [pattern, keys, bytes]);
  expect(summary()).toEqual([["user:", 2, 900], ["", 501, 1100]]);
  const user = usage.root.prefixes.get("user")!;
  expect(summary(user.prefixes.get("*"))).toEqual([["user:*:cart", 2, 900]]);
  expect([...user.bytesByType]).toEqual([["list", 700], ["hash", 200]]);
  expect(usage.largest.slice(0, 2).map(({ name }) => name)).toEqual(["user:1:cart", "thumb_17"]);
});

test("latencies are those between two samples, also after a restart", () => {
  const sample = (usec: number, upTo: number[]) =>
    sampleOf(
      ["get", ["calls", upTo.at(-1)!, "histogram_usec", upTo]],
      `cmdstat_get:calls=1,usec=${usec}`,
    );
  const nodes = new Map(
    [
      [1, [sample(9000, [100, 10, 500_000, 20]), sample(10_000, [100, 100, 500_000, 110])]],
      [2, [sample(9000, [100, 1000]), sample(2000, [25_000, 10])]],
    ] as const,
  );
  expect(latenciesBetween(nodes))
    .toEqual([{ name: "GET", calls: 100, cpuMs: 3, p50Ms: 0.1, p99Ms: 25, slowestNode: 2 }]);
});

test("a change links to its key by the key's bytes", () => {
  const { link } = changeEvent(JSON.stringify({ time: 1, db: 0, kind: "set", key: "Zoë" }))!;
  expect(decodeURIComponent(link!)).toBe(`#/data/0/${encode("Zoë")}`);
});

test("sizes are taken as people write them", () => {
  const cases = {
    "1.5 MB": "1572864b",
    " 1.5MiB ": "1572864b",
    "2 GiB": "2147483648b",
    "1.5m": "1500000b",
    "0.0001 kB": "1b",
    "812 B": "812b",
    "10,000": "10000",
    "normal 1.5 kb 0 0": "normal 1536b 0 0",
    "1,5 MB": "1,5 MB",
    "1,500 MB": "1,500 MB",
    "allkeys-lru": "allkeys-lru",
  };
  for (const [text, plain] of Object.entries(cases)) expect(withPlainNumbers(text)).toBe(plain);
});

test("no separator or quote becomes part of a key pattern", () => {
  for (const text of ["a:*, b:*", "a:*,b:*", " a:*\tb:* ", "a:*; b:*;", "~a:* , ~b:*"]) {
    expect([text, keyRules(text)]).toEqual([text, ["~a:*", "~b:*"]]);
  }
  expect(keyRules("%R~a, b[,]c")).toEqual(["%R~a", "~b[,]c"]);
  expect(patternProblem(["%R~a", "~b[,]c", "~d\\,", "db=1,2"])).toBeUndefined();
  for (const rule of ["~a,b", '~"a:*"', "&news,"]) expect(patternProblem([rule])).toBeString();
});
