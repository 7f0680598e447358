import { Buffer } from "node:buffer";
import { beforeEach, expect, test } from "bun:test";
import type { Socket } from "node:net";
import { Deadlines } from "../../src/base/deadlines.ts";
import { ConfigStore } from "../../src/commands/config/store.ts";
import type { NodeView } from "../../src/commands/local_context.ts";
import { BatchSession } from "../../src/listeners/http/batch_session.ts";
import { OutputScheduler } from "../../src/listeners/output_scheduler.ts";
import { RespSession } from "../../src/listeners/resp/session.ts";
import type { RaftCore, RaftStatus } from "../../src/raft/types.ts";
import { Limits } from "../../src/server/limits.ts";
import { PONG } from "../../src/resp/reply.ts";
import { LoopTime } from "../../src/server/cluster/loop_time.ts";
import { Loop } from "../../src/server/loop.ts";
import type { RdbSource } from "../../src/server/features/replication/replicas.ts";
import type { Server } from "../../src/server/server.ts";
import type { RaftLog } from "../../src/storage/log/raft_log.ts";
import { UnwrittenData } from "../../src/storage/flush/unwritten_data.ts";
import { makeMetadata } from "../../src/server/metadata.ts";
import { NO_EXPIRY, NOTHING_APPLIED } from "../../src/storage/redis_operations.ts";
import { FakeCluster } from "../commands/fake_views.ts";
import { ModelRedisOperations } from "../storage/model/redis_operations.ts";
import { MEMBERS } from "./fake_cluster.ts";
import { FakeClock, FakeLink, fakeTime } from "./fakes.ts";
import { STATE_VERSION_NEWEST } from "../../src/state_versions.ts";
import { MemoryBudget } from "../../src/server/memory/budget.ts";
import { AMPLE_MEMORY } from "../../src/server/memory/plan.ts";
import { SYSTEM_CLOCK } from "../../src/base/clock.ts";

const OPTIONS = {
  id: 1,
  nowMs: 0,
  remoteAddress: "",
  localAddress: "",
  passwordRequired: () => false,
};

let deadlines: Deadlines;
let config: ConfigStore;
let loop: Loop;
let server: Server;
let turns: (() => void)[];
let written: string;
let isDestroyed: boolean;
let session: RespSession;
let clock: FakeClock;
let cache:
  & { generation: number; isFlushing: boolean }
  & Record<`${"dirty" | "frozen" | "spilled"}Bytes`, number>;

beforeEach(() => {
  turns = [];
  clock = new FakeClock();
  written = "";
  isDestroyed = false;
  cache = { generation: 2, isFlushing: false, dirtyBytes: 0, frozenBytes: 0, spilledBytes: 0 };
  const unwritten = new UnwrittenData(cache, 100_000);
  const identity = { clusterId: "", nodeId: 1, incarnation: 1, runs: [] };
  const hardState = { term: 1, votedFor: 0, commit: 0 };
  const raft: Partial<RaftCore> = {
    status: () =>
      ({
        id: 1,
        leader: 0,
        term: 1,
        commit: 0,
        applied: 0,
        peers: [],
        configuration: MEMBERS,
      }) as Partial<
        RaftStatus
      > as RaftStatus,
    nextTickMs: () => Infinity,
    ready: () => undefined,
    snapshotInstalled: () => {},
    tick: () => {},
  };
  const ops = new ModelRedisOperations();
  ops.setApplied({ ...NOTHING_APPLIED, version: STATE_VERSION_NEWEST });
  config = new ConfigStore();
  const fatal = (error: unknown) => {
    throw error;
  };
  deadlines = new Deadlines({ clock, fatal });
  loop = new Loop({
    peerAddress: "",
    deliveredFile: { read: () => undefined, write() {} },
    flags: {},
    shardLinks: {
      serve() {},
      clusterAt: () => undefined,
      isConnecting: () => false,
      request: () => Promise.reject(new Error("no other shard")),
    },
    status: () => new FakeCluster().status(),
    deadlines,
    loopTime: new LoopTime(deadlines, () => undefined),
    config,
    limits: new Limits(config),
    budget: new MemoryBudget(AMPLE_MEMORY, SYSTEM_CLOCK),
    peers: { on: () => {}, send: () => false, broadcast: () => {}, watch: () => {} },
    clientPorts: new Map(),
    rdb: {} as RdbSource,
    raft: raft as RaftCore,
    log: { identity, hardState } as Partial<RaftLog> as RaftLog,
    ops,
    metadata: makeMetadata(),
    clock,
    time: fakeTime(clock, ops),
    logger: { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} },
    seed: 1,
    schedule: (turn) => turns.push(turn),
    link: new FakeLink(),
    fatal,
    requestTimeoutMs: 10_000,
    unwritten: () => unwritten,
    localDisk: {
      state: "ample",
      tick: () => {},
      spareBytes: Infinity,
      loggedBytes: 0,
      canWriteEntry: () => true,
      requestShrink: () => {},
    },
    node: () => ({
      clientsElsewhere: () => undefined,
      pauseClients: (timeoutMs, mode) =>
        server.admission.pause.set(
          server.monotonicMs() + timeoutMs,
          timeoutMs > 0 ? mode : "none",
        ),
      tracking: loop.connections.tracking,
      shutdown: () => new Promise(() => {}),
    } as Partial<NodeView> as NodeView),
  });
  server = loop.server;
  session = connect(1, (text) => written += text);
});

function connect(id: number, write: (text: string) => void): RespSession {
  const socket = {
    writableLength: 0,
    write: (text: string) => {
      write(text);
      return true;
    },
    pause: () => {},
    resume: () => {},
    end: () => {},
    destroy: () => isDestroyed = true,
  } as unknown as Socket;
  const client = new RespSession(
    server,
    socket,
    { ...OPTIONS, id },
    { limits: new Limits(new ConfigStore({})), scheduler: new OutputScheduler() },
  );
  server.sessions.set(id, client);
  return client;
}

/** Runs all timed work once. */
function runTasks(): void {
  deadlines.start();
  deadlines.stop();
  run();
}

function run(): void {
  for (let turn = turns.shift(); turn !== undefined; turn = turns.shift()) turn();
}

test("a client that does not read a long reply is disconnected when others need the memory", () => {
  const { unread } = server.answers;
  const reply = Array.from({ length: 1000 }, () => "v".repeat(1000));
  session.deliver(reply);
  unread.bytesMax = unread.bytes * 3;
  for (let nowMs = 0; nowMs <= 60_000; nowMs += 1000) session.checkProgress(nowMs);
  expect(isDestroyed).toBe(false);
  unread.bytesMax = unread.bytes * 1.5;
  for (let nowMs = 61_000; nowMs < 70_000; nowMs += 1000) session.checkProgress(nowMs);
  expect(isDestroyed).toBe(false);
  session.checkProgress(71_000);
  expect([isDestroyed, unread.bytes]).toEqual([true, 0]);
});

test("an HTTP pipeline that has read much in one turn continues in the next", async () => {
  const { unread } = server.answers;
  const batch = new BatchSession(server, [["PING"], ["PING"], ["PING"]], OPTIONS);
  const value = "v".repeat(2_000_000);
  for (const bytesMax of [Infinity, 1]) {
    unread.bytesMax = bytesMax;
    expect(batch.deliver(bytesMax === 1 ? [value] : value, "refuse")).toBe(true);
    expect(batch.outputBlocked).toBe(true);
    while (batch.outputBlocked) await new Promise((next) => setTimeout(next, 1));
  }
  expect(unread.bytes).toBeLessThan(2_001_000);
});

test("commands after a CLIENT UNPAUSE are answered after it", () => {
  session.receive(Buffer.from("CLIENT PAUSE 1000 WRITE\r\nCLIENT UNPAUSE\r\nPING\r\n"));
  run();
  expect(written).toBe("+OK\r\n+OK\r\n+PONG\r\n");
});

test("a command without a connection continues when CLIENT PAUSE is over", async () => {
  server.admission.pause.set(server.monotonicMs() + 1000, "all");
  const replies = new BatchSession(server, [["PING"]], OPTIONS).run();
  run();
  server.admission.pause.set(0, "none");
  run();
  expect(await Promise.race([replies, "still held"])).toMatchObject({ replies: [PONG] });
});

test("a later, shorter CLIENT PAUSE does not shorten the current one", () => {
  session.receive(Buffer.from("CLIENT PAUSE 60000 WRITE\r\nCLIENT PAUSE 1 WRITE\r\n"));
  session.receive(Buffer.from("SET k v\r\n"));
  run();
  server.admission.pause.tick(server.monotonicMs() + 30_000);
  expect(server.admission.pause.heldCount).toBe(1);
  server.admission.pause.tick(server.monotonicMs() + 61_000);
  expect(server.admission.pause.heldCount).toBe(0);
});

test("a CLIENT PAUSE WRITE does not weaken a pause of all commands", () => {
  session.receive(Buffer.from("CLIENT PAUSE 60000 ALL\r\nCLIENT PAUSE 1 WRITE\r\nGET k\r\n"));
  run();
  expect(server.admission.pause.heldCount).toBe(1);
});

test("the rule of a feature is active only while the feature is in use", () => {
  const { rules, pause, replicaLimit } = server.admission;
  server.admission.entriesApplied(0);
  const optional = () => Object.values(rules.active).flat().filter((rule) => "isActive" in rule);
  expect(optional()).toEqual([]);
  pause.set(server.monotonicMs() + 1000, "write");
  config.set([["min-replicas-to-write", "1"]]);
  expect(optional()).toEqual([replicaLimit, pause]);
  pause.set(0, "none");
  config.set([["min-replicas-to-write", "0"]]);
  expect(optional()).toEqual([]);
});

test("a client that writes faster than state.db is flushed waits for the flush", () => {
  cache.dirtyBytes = 95_000;
  server.admission.throttle.chargeLastCommand(session);
  session.receive(Buffer.from("SET k v\r\nGET k\r\n"));
  run();
  expect([session.pendingLog, server.admission.throttle.heldCount]).toEqual([0, 1]);
  cache.dirtyBytes = 0;
  runTasks();
  run();
  expect([session.pendingLog, server.admission.throttle.heldCount]).toEqual([2, 0]);
});

test("a stop does not wait for the SHUTDOWN that asked for it", () => {
  session.receive(Buffer.from("SHUTDOWN\r\n"));
  run();
  expect(session.localRunning).toBe(true);
  expect(loop.group.writes.isIdle && loop.group.reads.isIdle).toBe(true);
});

test("input after a protocol error is not buffered while the error waits to be sent", () => {
  session.receive(Buffer.from("GET key\r\n*nonsense\r\n"));
  run();
  expect(session.pendingReads).toBe(1);
  const flood = Buffer.alloc(1024 * 1024, "x");
  for (let i = 0; i < 4; i++) session.receive(flood);
  expect(session.queryBufferBytes).toBeLessThan(1024 * 1024);
});

test("a connection continues after a refused EXEC", () => {
  session.receive(Buffer.from("MULTI\r\nSET k v\r\nPING\r\n"));
  run();
  loop.group.beginStop();
  session.receive(Buffer.from("EXEC\r\nPING\r\n"));
  run();
  expect(written).toMatch(/^\+OK\r\n\+QUEUED\r\n\+QUEUED\r\n-EXECABORT [^\r]*\r\n\+PONG\r\n$/);
  expect(loop.group.writes.isIdle && loop.group.reads.isIdle).toBe(true);
});

test("a snapshot that covers an abandoned command does not unblock a later command", () => {
  session.receive(Buffer.from("SET k v\r\n"));
  run();
  clock.nowMs += 11_000;
  runTasks();
  session.receive(Buffer.from("BLPOP q 0\r\n"));
  run();
  expect(session.localRunning).toBe(true);
  (loop.group.ops.applied as { origins: unknown }).origins = [
    { node: 1, incarnation: 1, sequence: 1 },
  ];
  loop.group.snapshotInstalled(1);
  expect(session.localRunning).toBe(true);
});

test("a no-op write is not answered without a read index", () => {
  const { ops } = loop.group;
  // The leader may have deleted the key since.
  ops.set(0, "lock", "mine", NO_EXPIRY);
  session.receive(Buffer.from("SETNX lock yours\r\n"));
  run();
  expect([written, session.pendingReads]).toEqual(["", 1]);
});

/** Connects a RESP3 client that needs no leader to read. `heard` takes what it has received. */
function staleClient(id: number): { send(...lines: string[]): void; heard(): string } {
  let received = "";
  const client = connect(id, (text) => received += text);
  const send = (...lines: string[]) => {
    client.receive(Buffer.from(lines.map((line) => `${line}\r\n`).join("")));
    run();
  };
  send("CLIENT CONSISTENCY STALE");
  client.protocol = 3;
  received = "";
  return {
    send,
    heard() {
      const text = received;
      received = "";
      return text;
    },
  };
}

/** Changes the key "k", as an entry of the log does. */
function changeKey(): void {
  const { ops } = loop.group;
  ops.set(0, "k", "changed", NO_EXPIRY);
  ops.setApplied({ ...ops.applied, index: ops.applied.index + 1 });
  loop.connections.tracking.touched("set", 0, "k");
  run();
}

const INVALIDATION = ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n";

test("every client that tracks a key is notified of its change", () => {
  const clients = [2, 3].map(staleClient);
  for (const client of clients) {
    client.send("CLIENT TRACKING ON", "GET k");
    expect(client.heard()).toBe("+OK\r\n_\r\n");
  }
  changeKey();
  expect(clients.map((client) => client.heard())).toEqual([INVALIDATION, INVALIDATION]);
});

test("a key that is read in a transaction is tracked", () => {
  const client = staleClient(2);
  client.send("CLIENT TRACKING ON", "MULTI", "GET k", "EXEC");
  expect(client.heard()).toEndWith("*1\r\n_\r\n");
  changeKey();
  expect(client.heard()).toBe(INVALIDATION);
});

test("a key is watched only until EXEC or DISCARD", () => {
  const client = staleClient(2);
  for (const ending of ["EXEC", "DISCARD"]) {
    client.send("WATCH k", "MULTI", "GET k", ending);
    changeKey();
    client.send("MULTI", "GET k", "EXEC");
    expect(client.heard()).toEndWith("*1\r\n$7\r\nchanged\r\n");
  }
});
