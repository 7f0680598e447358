import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect } from "bun:test";
import type { Bytes } from "../../../src/base/bytes.ts";
import { loadCatalog } from "../../../src/commands/acl/catalog.ts";
import type { DataCommand } from "../../../src/commands/command.ts";
import { commands } from "../../../src/commands/table.ts";
import type { Reply } from "../../../src/resp/reply.ts";
import { Waiters } from "../../../src/server/features/blocked_clients/waiters.ts";
import type { Pending } from "../../../src/server/clients/session.ts";
import { Touches } from "../../../src/server/clients/touches.ts";
import { type NodeStorage, openNodeStorage } from "../../../src/server/node_storage.ts";
import { encodeBatch, encodeSegment, type Segment } from "../../../src/server/entries/batch.ts";
import { StateMachine } from "../../../src/server/state_machine/state_machine.ts";
import type { WorkLimits } from "../../../src/storage/keys/state_store.ts";
import { loadSqlite } from "../../../src/storage/sqlite/load.ts";
import { dump } from "../../storage/redis_operations_fuzz.ts";
import { FakeSession, NOBODY_POPS, NOBODY_WAITS, pendingOf } from "../fakes.ts";
import { noNotifications } from "../../../src/server/features/pubsub/notifications.ts";
import { plainReply } from "../../resp/plain_reply.ts";

const driver = await loadSqlite();
await loadCatalog(commands);
const scratch = mkdtempSync(join(tmpdir(), "balsa-applying-"));
let directories = 0;

/** Removes the files of all nodes. */
export function removeAll(): void {
  rmSync(scratch, { recursive: true, force: true });
}

/** The part of a node that applies the log. */
export class ApplyingNode {
  readonly path = join(scratch, String(directories++));
  readonly node: number;
  readonly #limits: WorkLimits & { cacheBytes?: number };
  readonly replies = new Map<number, Reply>();
  /** The units that tenants have spent in each entry. */
  readonly tenantUnits: number[] = [];
  readonly #waiting = new Map<number, Pending>();
  storage!: NodeStorage;
  machine!: StateMachine;

  constructor(node: number, limits: WorkLimits & { cacheBytes?: number } = {}) {
    this.node = node;
    this.#limits = limits;
    this.start();
  }

  start(): void {
    this.storage = openNodeStorage(driver, {
      path: this.path,
      cacheBytes: this.#limits.cacheBytes ?? 100_000,
      workLimits: this.#limits,
    });
    const { ops, metadata, log } = this.storage;
    const touches = new Touches(metadata.changes.recorder);
    const waiters = new Waiters(() => touches.update(), metadata.waiters);
    touches.add(waiters);
    this.machine = new StateMachine(
      ops,
      metadata,
      waiters,
      {
        node: this.node,
        incarnation: 1,
        blocking: NOBODY_WAITS,
        pops: NOBODY_POPS,
        notifications: noNotifications(),
        settle: (sequence) => {
          const pending = this.#waiting.get(sequence);
          this.#waiting.delete(sequence);
          return pending;
        },
        reply: ({ startMs }, reply) => this.replies.set(startMs, plainReply(reply)),
        recordExpiryPass: () => {},
        onCommandApplied: () => {},
        chargeTenantWork: (_tenant, units) => this.tenantUnits.push(units),
        monotonicMs: () => 0,
      },
      { log, logger: { debug() {}, info() {}, warn() {}, error() {} } },
    );
  }

  /** Expects a reply to each of these commands of this node's clients, once. `command`: an internal one. */
  expect(firstSequence: number, argvs: readonly (readonly Bytes[])[], command?: DataCommand): void {
    for (const [i, argv] of argvs.entries()) {
      const sequence = firstSequence + i;
      const pending = {
        ...pendingOf(new FakeSession(), command === undefined ? argv : ["DEL", ""]),
        argv,
        ...command && { command },
        startMs: sequence,
      };
      this.#waiting.set(sequence, pending);
    }
  }

  apply(timeMs: number, segment: Segment): void {
    const { log, ops } = this.storage;
    const data = encodeBatch(timeMs, timeMs * 31, [encodeSegment(segment)]);
    const index = log.lastIndex + 1;
    log.append([{ index, term: 1, kind: "normal", data }], { term: 1, votedFor: 0, commit: index });
    this.catchUp();
    expect(ops.applied.index).toBe(index);
  }

  /** Applies all entries of the log. */
  catchUp(): void {
    const { log, ops } = this.storage;
    for (const entry of log.entries(ops.applied.index + 1, Infinity, Infinity) ?? []) {
      this.machine.apply(entry);
    }
  }

  /** The whole state, except for the digest. */
  state(): unknown {
    const { ops, metadata } = this.storage;
    const [databases, expiry, index] = JSON.parse(dump(ops));
    const names = [...metadata.users.names].sort();
    const changes = [];
    for (let after = 0;;) {
      const read = metadata.changes.read(after);
      if (read.length === 0) break;
      after = read[read.length - 1].index;
      changes.push(...read.map(({ index, changes }) => ({ index, changes })));
    }
    return {
      databases,
      expiry,
      index,
      users: names.map((name) => metadata.users.find(name)),
      scripts: metadata.scripts.rows.map(([, data]) => data),
      libraries: metadata.libraries.rows.map(([, data]) => data),
      waiters: metadata.waiters.rows,
      remembered: ops.replies.size + metadata.idempotency.size,
      changes,
    };
  }
}
