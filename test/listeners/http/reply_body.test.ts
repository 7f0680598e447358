import { expect, test } from "bun:test";
import { utf8Encode } from "../../../src/base/bytes.ts";
import { Prng } from "../../../src/base/prng.ts";
import { replyJson, valueJson } from "../../../src/listeners/http/reply.ts";
import { areLong, JsonSlices, replyBody } from "../../../src/listeners/http/reply_body.ts";
import { OutputScheduler } from "../../../src/listeners/output_scheduler.ts";
import { encodeReply } from "../../../src/resp/encoder.ts";
import {
  AnnouncedReply,
  err,
  KeyedReply,
  MapReply,
  OK,
  PairsReply,
  type Reply,
  SequenceReply,
  SetReply,
  TransactionReply,
} from "../../../src/resp/reply.ts";
import { UnreadReplies } from "../../../src/server/clients/unread_replies.ts";

const PIECES = ["a", '"', "\0", "\xc3\xa9", "\xe2\x82\xac", "\xf0\x9f\x98\x80", "\x80", "\xff"];

/** Returns UTF-8 text with all kinds of errors, sometimes cut within a character. */
function randomText(prng: Prng, pieces: number): string {
  let text = "";
  for (let i = 0; i < pieces; i++) {
    const piece = PIECES[prng.below(PIECES.length)];
    text += prng.below(5) === 0 ? piece.slice(0, 1 + prng.below(piece.length)) : piece;
  }
  return text;
}

function joined(reply: Reply, isBase64: boolean, bytes: number): string {
  const slices = new JsonSlices(reply, isBase64);
  let text = "";
  for (let part = slices.next(bytes); part !== ""; part = slices.next(bytes)) text += part;
  return text;
}

test("JsonSlices cuts no character, whatever the bytes", () => {
  const prng = new Prng(3);
  for (let round = 0; round < 60; round++) {
    const text = randomText(prng, 12_000);
    for (const isBase64 of [false, true]) {
      expect(joined(text, isBase64, 1 + prng.below(9000)) === valueJson(text, isBase64)).toBe(true);
    }
  }
  const same = "\x80".repeat(50_000);
  expect(joined(same, false, 1100) === valueJson(same, false)).toBe(true);
});

const LONG = "v\xc3\xa9".repeat(20_000);

test("JsonSlices gives each kind of reply the shape that a short one has", () => {
  const items = [LONG, "a", null, 7, OK, [LONG, []]];
  const pairs = [["a", LONG], ["b", 1]] as const;
  const replies: Reply[] = [
    items,
    new SetReply(items),
    new MapReply(pairs),
    new PairsReply(pairs),
    new KeyedReply(pairs),
    new SequenceReply(items),
    new TransactionReply(items, []),
    new AnnouncedReply(new MapReply([["x", 1]]), items),
    new AnnouncedReply(new MapReply([["x", 1]]), LONG),
  ];
  for (const reply of replies) {
    for (const bytes of [1, 5000, 1_000_000]) {
      expect(joined(reply, false, bytes) === valueJson(reply, false)).toBe(true);
    }
  }
});

test("replyBody writes a pipeline's answer in each form", async () => {
  const replies = [OK, Array.from({ length: 9 }, () => LONG), err("no"), LONG.repeat(20), 1];
  expect(areLong(replies)).toBe(true);
  expect(areLong([OK, "a"])).toBe(false);
  const unread = new UnreadReplies();
  for (const format of ["json", "base64", "resp2"] as const) {
    let sentBytes = 0;
    const body = replyBody(replies, {
      format,
      isBatch: true,
      scheduler: new OutputScheduler(),
      unread,
      sent: (bytes) => sentBytes += bytes,
    });
    expect(unread.bytes).toBeGreaterThan(1_000_000);
    let text = "";
    for (let part = await body.next(); part !== undefined; part = await body.next()) text += part;
    expect(unread.bytes).toBe(0);
    const expected = format === "resp2"
      ? replies.map((reply) => encodeReply(reply, 2)).join("")
      : utf8Encode(`[${replies.map((reply) => replyJson(reply, format === "base64")).join(",")}]`);
    expect(text === expected).toBe(true);
    expect(sentBytes).toBe(expected.length);
  }
});

test("after slow work, one loop iteration encodes only a few waiting bodies", async () => {
  const scheduler = new OutputScheduler();
  let encodedBytes = 0;
  const sent = (bytes: number) => encodedBytes += bytes;
  const options = { format: "json", isBatch: false, scheduler, unread: undefined, sent } as const;
  const reply = "x".repeat(400_000);
  const slices = Array.from({ length: 200 }, () => replyBody([reply], options).next());
  Bun.sleepSync(400);
  await slices[0];
  expect(encodedBytes).toBeWithin(1, 2 * 2 ** 20);
  expect(await Promise.all(slices)).not.toContain(undefined);
});
