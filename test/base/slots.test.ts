import { expect, test } from "bun:test";
import { keySlot } from "../../src/base/slots.ts";

test("keySlot is that of Redis Cluster", () => {
  // CRC16 (XMODEM) of the digits is 0x31C3; the others are what redis-server answers.
  expect(keySlot("123456789")).toBe(0x31c3);
  expect([keySlot("foo"), keySlot("bar"), keySlot("")]).toEqual([12182, 5061, 0]);
  expect(keySlot("{user1000}.following")).toBe(keySlot("user1000"));
  expect(keySlot("foo{}{bar}")).not.toBe(keySlot("bar"));
  expect(keySlot("foo{{bar}}zap")).toBe(keySlot("{bar"));
  expect(keySlot("foo{bar}{zap}")).toBe(keySlot("bar"));
});
