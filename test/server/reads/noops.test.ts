import type { NoopCheck } from "../../../src/server/clients/session.ts";
import { beforeEach, expect, test } from "bun:test";
import type { Bytes } from "../../../src/base/bytes.ts";
import { DataContext } from "../../../src/commands/data_context.ts";
import type { Reply } from "../../../src/resp/reply.ts";
import { Noops, NOT_A_NOOP } from "../../../src/server/reads/noops.ts";
import { asLogged, mayWriteAfterAll } from "../../../src/server/reads/script_reads.ts";
import { UnreadReplies } from "../../../src/server/clients/unread_replies.ts";
import { NO_EXPIRY, NOTHING_APPLIED } from "../../../src/storage/redis_operations.ts";
import { ModelRedisOperations } from "../../storage/model/redis_operations.ts";
import { fakePrng, FakeSession, pendingOf } from "../fakes.ts";
import { requestOf } from "../../../src/server/clients/request.ts";

const NOW_MS = 1000;

let ops: ModelRedisOperations;
let source: { isFollowing: boolean };
let session: FakeSession;
let noops: Noops;

beforeEach(() => {
  ops = new ModelRedisOperations();
  ops.setApplied({ ...NOTHING_APPLIED, version: 2, logTimeMs: NOW_MS });
  source = { isFollowing: false };
  session = new FakeSession();
  noops = new Noops(ops, { isFollowing: () => source.isFollowing });
  ops.set(0, "lock", "mine", NO_EXPIRY);
});

let lastLook: NoopCheck | undefined;

/** The read that tries a write; undefined if the write goes to the log. */
function tried(...argv: Bytes[]) {
  const { command } = pendingOf(session, argv);
  const first = noops.tryAsRead(requestOf(session, command, argv));
  lastLook = first?.noopCheck;
  if (first === undefined) return undefined;
  const { read } = first;
  return (nowMs = NOW_MS): Reply => {
    const context = new DataContext(ops, fakePrng());
    context.isLocal = true;
    [context.logTimeMs, context.nowMs] = [NOW_MS, nowMs];
    const reply = read.run(context, argv);
    expect([context.isLocal, context.lookups]).toEqual([true, { hits: 0, misses: 0 }]);
    const pending = { ...pendingOf(session, argv), command: read };
    expect(asLogged(pending, new UnreadReplies()).command).toBe(command);
    expect(mayWriteAfterAll(read, reply)).toBe(reply === NOT_A_NOOP);
    return reply;
  };
}

test("a write that would change something goes to the log immediately", () => {
  expect(tried("SETNX", "free", "v")).toBeUndefined();
  expect(tried("SADD", "free", "v")).toBeUndefined();
  expect(tried("DEL", "free", "lock")).toBeUndefined();
});

test("a no-op write is answered as a read, from the data at the read index", () => {
  const read = tried("SET", "lock", "yours", "NX", "PX", "30000")!;
  expect(read()).toBe(null);
  ops.del(0, "lock");
  expect(read()).toBe(NOT_A_NOOP);
});

test("a write that finds an expired key goes to the log", () => {
  ops.set(0, "lock", "mine", NOW_MS + 5);
  const read = tried("SETNX", "lock", "v")!;
  expect(read(NOW_MS + 5)).toBe(0);
  expect(read(NOW_MS + 6)).toBe(NOT_A_NOOP);
  ops.setApplied({ ...ops.applied, logTimeMs: NOW_MS + 6 });
  expect(tried("SETNX", "lock", "v")).toBeUndefined();
  expect(tried("DEL", "lock")).toBeUndefined();
});

test("writes after others of their client, or with stale reads, are logged", () => {
  expect(tried("SETNX", "lock", "v")).toBeDefined();
  session.loggedBegins(false);
  expect(tried("SETNX", "lock", "v")).toBeUndefined();
  session.loggedEnds();
  for (const consistency of ["stale", "stale 500ms"] as const) {
    session.consistency = consistency;
    expect(tried("SETNX", "lock", "v")).toBeUndefined();
  }
  session.consistency = "lease";
  expect(tried("SETNX", "lock", "v")).toBeDefined();
});

test("while the cluster follows another server, the log refuses writes", () => {
  const read = tried("SETNX", "lock", "v")!;
  source.isFollowing = true;
  expect(read()).toBe(NOT_A_NOOP);
});

test("the first check of a set is reused until an entry is applied or the key expires", () => {
  ops.edit(0, "set", "set").add("member");
  ops.setExpiry(0, "set", NOW_MS + 5);
  tried("SADD", "set", "member");
  const look = lastLook!;
  const isCurrent = (nowMs: number): boolean => {
    const context = new DataContext(ops, fakePrng());
    context.beginEntry(ops.applied, nowMs);
    return noops.isCurrent(look, context);
  };
  expect([look.reply, isCurrent(NOW_MS + 4), isCurrent(NOW_MS + 5)]).toEqual([0, true, false]);
  source.isFollowing = true;
  expect(isCurrent(NOW_MS)).toBe(false);
  source.isFollowing = false;
  ops.setApplied({ ...ops.applied, index: ops.applied.index + 1 });
  expect(isCurrent(NOW_MS)).toBe(false);
  tried("GET", "lock");
  expect(lastLook).toBeUndefined();
});
