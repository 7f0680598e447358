import { NamedTable } from "../../../src/storage/metadata/named_table.ts";
import { ShardTable } from "../../../src/storage/metadata/shards.ts";
import { UnreadReplies } from "../../../src/server/clients/unread_replies.ts";
import { expect, test } from "bun:test";
import type { DataCommand, LocalCommand } from "../../../src/commands/command.ts";
import type { DataContext } from "../../../src/commands/data_context.ts";
import { loadCatalog } from "../../../src/commands/acl/catalog.ts";
import { commands, resolve } from "../../../src/commands/table.ts";
import { Moved } from "../../../src/commands/sharding/rules.ts";
import { OK } from "../../../src/resp/reply.ts";
import { Touches } from "../../../src/server/clients/touches.ts";
import { Transactions, type TransactionsOptions } from "../../../src/server/transactions.ts";
import { areUnchanged } from "../../../src/server/clients/watches.ts";
import { ChangeRecorder } from "../../../src/storage/metadata/change_recorder.ts";
import type { Roster } from "../../../src/storage/metadata/shard_state.ts";
import { storedRunners } from "../../commands/typed_runner.ts";
import { FakeSession } from "../fakes.ts";
import { WorkMeter } from "../../../src/storage/meters/work_meter.ts";
import { requestOf } from "../../../src/server/clients/request.ts";

const openRunner = storedRunners();
const shards = new ShardTable(new NamedTable("setting"));
const ops = { shards, work: new WorkMeter() } as DataContext["ops"];

test("a stale WATCH watches a key that has expired only by the clock", () => {
  const context: Partial<DataContext> = {
    db: 0,
    dueSeen: true,
    ops,
    findInDatabase: (() => ({ version: 7 })) as unknown as DataContext["findInDatabase"],
  };
  const submit = (_session: unknown, command: DataCommand) =>
    command.run(context as DataContext, []) === OK;
  const touches = new Touches(new ChangeRecorder());
  const options: Partial<TransactionsOptions> = { touches, submit, position: () => 1 };
  const transactions = new Transactions(options as TransactionsOptions);
  const session = new FakeSession();
  expect(transactions.watch(session, ["WATCH", "k"])).toBe(true);
  expect(session.watches?.keys).toEqual([]);
  session.consistency = "stale";
  expect(transactions.watch(session, ["WATCH", "k"])).toBe(true);
  expect(session.watches?.keys).toEqual([{ db: 0, key: "k", version: 7 }]);
});

test("a watched key is compared in its own database, whichever one EXEC runs in", () => {
  const versions = new Map([["0:k", 7], ["1:k", 3]]);
  const context = {
    db: 1,
    ops,
    findInDatabase: (db: number, key: string) => ({ version: versions.get(`${db}:${key}`) }),
  } as unknown as DataContext;
  const watched = [{ db: 0, key: "k", version: 7 }];
  expect(areUnchanged(context, watched)).toBe(true);
  versions.set("0:k", 8);
  expect(areUnchanged(context, watched)).toBe(false);
});

test("RESET restores the connection's initial consistency level", () => {
  const session = new FakeSession();
  session.consistency = "stale";
  session.reset();
  expect<string>(session.consistency).toBe("linearizable");
});

test("an abandoned EXEC that runs late does not release the session's next command", () => {
  const submitted: DataCommand[] = [];
  const options = {
    touches: new Touches(new ChangeRecorder()),
    submit: (session: FakeSession, command: DataCommand) => {
      session.loggedBegins(false);
      return submitted.push(command) > 0;
    },
    monitor: () => {},
    answers: { recordExecCommand: () => {}, monotonicMs: () => 0, unread: new UnreadReplies() },
  } as unknown as TransactionsOptions;
  const transactions = new Transactions(options);
  const set: DataCommand = { name: "set", arity: 3, path: "write", run: () => OK };
  const multi: LocalCommand = { name: "multi", arity: 1, path: "local", run: () => OK };
  const exec: LocalCommand = { ...multi, name: "exec" };
  for (const queued of [[set], [set, multi]]) {
    const session = new FakeSession();
    session.beginTransaction();
    for (const command of queued) {
      session.transaction!.push({ command, argv: ["X"], db: 0 }, 1, { databaseCount: 16 });
    }
    expect(transactions.handleInMulti(requestOf(session, exec, ["EXEC"]))).toBe(true);
    session.onGiveUp?.();
    // A BLPOP begins: nothing may overtake it.
    session.localBegins();
    const onGiveUp = () => {};
    session.onGiveUp = onGiveUp;
    submitted.pop()!.run({ db: 0, isLocal: true, ops, countReadKeys() {} } as never, ["EXEC"]);
    expect(session).toMatchObject({ localRunning: true, onGiveUp });
  }
});

test("a reading EXEC that a new shard has overtaken is redirected as a whole", async () => {
  await loadCatalog(commands);
  const { context } = openRunner().runner;
  let submitted!: DataCommand;
  const transactions = new Transactions({
    touches: new Touches(new ChangeRecorder()),
    submit: (_session: FakeSession, command: DataCommand) => Boolean(submitted = command),
    monitor: () => {},
    answers: { recordExecCommand: () => {}, monotonicMs: () => 0, unread: new UnreadReplies() },
  } as unknown as TransactionsOptions);
  const session = new FakeSession();
  session.beginTransaction();
  const argv = ["GET", "k"];
  const command = resolve(argv) as DataCommand;
  session.transaction!.push({ command, argv, db: 0 }, 1, { databaseCount: 16 });
  transactions.handleInMulti(requestOf(session, resolve(["EXEC"]) as LocalCommand, ["EXEC"]));
  const roster = { id: "r", version: 2, shards: [{ id: "a" }, { id: "b" }] } as unknown as Roster;
  context.ops.shards.update({ self: "a", roster, runs: [[0, 16383, "b", 1]] });
  expect(submitted.run(context, ["EXEC"])).toBeInstanceOf(Moved);
});
