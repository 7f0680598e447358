import { expect, test } from "bun:test";
import { err, TransactionReply } from "../../../src/resp/reply.ts";
import {
  NO_SPACE_NOW,
  REPLY_DROPPED,
  UnreadReplies,
} from "../../../src/server/clients/unread_replies.ts";

const TOO_LONG = err("reply exceeds the limit of 1000 bytes (--replies-mb): ask for less");

/** Copies a text, so that equal values have memory of their own. */
const copyOf = (text: string) => Buffer.from(text, "latin1").toString("latin1");

test("one value counts once, however many clients have yet to read it", () => {
  const unread = new UnreadReplies();
  const value = "v".repeat(600);
  const [first, second] = [unread.holdReply(value, 600), unread.holdReply(copyOf(value), 600)];
  const other = unread.holdReply("v".repeat(599) + "w", 600);
  expect(unread.bytes).toBe(1200);
  expect(second.reply).toBe(value);
  first.release();
  other.release();
  expect(unread.bytes).toBe(600);
  second.release();
  expect(unread.bytes).toBe(0);
});

test("a reply is refused for its own length, or waits for others", () => {
  const unread = new UnreadReplies();
  unread.bytesMax = 1000;
  const list = ["v"];
  expect(unread.refusalOf(list, 1000)).toBeUndefined();
  expect(unread.refusalOf(list, 1001)).toEqual(TOO_LONG);
  // A single value is sent even if it exceeds the limit for all replies.
  expect(unread.refusalOf("v", 5000)).toBeUndefined();
  const held = unread.holdReply("value", 1000);
  expect(unread.refusalOf(list, 1)).toBe(NO_SPACE_NOW);
  expect(unread.refusalOf(list, 1001)).toEqual(TOO_LONG);
  expect(unread.refusalOf("other", 5000)).toBe(NO_SPACE_NOW);
  expect(unread.refusalOf("value", 1000)).toBeUndefined();
  expect(unread.refusalOf(new TransactionReply([], []), 5000)).toBeUndefined();
  // All held bytes belong to the same reply.
  expect(unread.refusalOf(list, 1, 1000)).toEqual(TOO_LONG);
  held.release();
  expect(unread.refusalOf(list, 1)).toBeUndefined();
});

test("replies to writes may exceed the limit by half", () => {
  const unread = new UnreadReplies();
  unread.bytesMax = 1000;
  unread.hold(1500);
  expect(unread.errorIfNoSpace(["popped"], 5000, "lose")).toBeUndefined();
  expect(unread.errorIfNoSpace(["read"], 1, "wait")).toBe(NO_SPACE_NOW);
  unread.hold(1);
  expect(unread.errorIfNoSpace(["popped"], 1, "lose")).toBe(REPLY_DROPPED);
});
