import { beforeEach, expect, test } from "bun:test";
import { CLIENT_BYTES } from "../../../src/commands/connection/client_info.ts";
import { ClientMemory } from "../../../src/server/clients/client_memory.ts";
import type { Session } from "../../../src/server/clients/session.ts";

/** What the limit reads of a client, which stays "open" for a moment when it is told to close. */
interface Client {
  id: number;
  queryBufferBytes: number;
  outputBufferBytes: number;
  noEvict: boolean;
  fieldsets: ReadonlyMap<string, unknown>;
  closed: boolean;
  close(): void;
}

let closed: number[];
let clients: Client[];
let memory: ClientMemory;
beforeEach(() => {
  closed = [];
  clients = [100_000, 3_000_000, 1_000_000, 5_000_000].map((queryBufferBytes, id) => ({
    id,
    queryBufferBytes,
    outputBufferBytes: 0,
    noEvict: id === 3,
    fieldsets: new Map(),
    closed: false,
    close: () => closed.push(id),
  }));
  const sessions = new Map(clients.map((client, id) => [id, client as unknown as Session]));
  memory = new ClientMemory(sessions, { log() {} });
});

test("the largest clients are disconnected until the others fit, except with NO-EVICT", () => {
  memory.maxBytes = 4_100_000 + 3 * CLIENT_BYTES;
  expect(closed).toEqual([]);
  memory.maxBytes = 4_099_999 + 3 * CLIENT_BYTES;
  expect(closed).toEqual([1]);
  memory.maxBytes = 50_000;
  expect(closed).toEqual([1, 2, 0]);
  expect(memory.evictedCount).toBe(3);
});

test("growth is noticed immediately, including that of output", () => {
  memory.maxBytes = 4_200_000 + 3 * CLIENT_BYTES;
  clients[0].queryBufferBytes += 90_000;
  memory.recordGrowth(90_000);
  expect(closed).toEqual([]);
  clients[2].outputBufferBytes = 20_000;
  memory.recordGrowth(20_000);
  expect(closed).toEqual([1]);
});

test("memory that clients have released no longer counts", () => {
  memory.maxBytes = 4_200_000 + 3 * CLIENT_BYTES;
  for (let i = 0; i < 100; i++) memory.recordGrowth(60_000);
  expect(closed).toEqual([]);
  memory.maxBytes = 0;
  clients[0].queryBufferBytes = 9_000_000;
  memory.recordGrowth(8_900_000);
  memory.tick(1000);
  expect(closed).toEqual([]);
});
