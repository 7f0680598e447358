import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ProxySessionTable } from "../../../../src/server/features/proxy_sessions/table.ts";
import { loadSqlite } from "../../../../src/storage/sqlite/load.ts";

const directory = mkdtempSync(join(tmpdir(), "balsa-sessions-"));
afterAll(() => rmSync(directory, { recursive: true }));
let files = 0;
const driver = await loadSqlite();
const LONG = "\0\xff".repeat(100_000);

function open(sql = driver.open(join(directory, `${files++}.db`), { synchronous: "normal" })) {
  const table = new ProxySessionTable();
  table.load(sql);
  const keep = (id: string, number: number, reply: string) => {
    const record = table.find(id) ?? table.create(id, 0);
    table.touch(record, 1);
    table.keep(record, number, reply, Infinity);
  };
  const commit = () => {
    while (!table.writeSome());
    table.onFlushCommitted();
  };
  return { sql, table, keep, commit };
}

function repliesIn({ all }: ProxySessionTable) {
  return Object.fromEntries(
    [...all].map(({ id, replies }) => [id, replies.map(({ reply }) => reply)]),
  );
}

test("a flush writes the replies before its freeze that are still unconfirmed", () => {
  const { sql, table, keep, commit } = open();
  keep("a", 1, "confirmed");
  keep("a", 2, LONG);
  table.freeze();
  keep("a", 3, "later");
  table.dropReplies(table.find("a")!, 1);
  commit();
  expect(repliesIn(open(sql).table)).toEqual({ a: [LONG] });
});

test("a failed flush is written with the next, and new sessions replace removed ones", () => {
  const { sql, table, keep, commit } = open();
  for (const id of "abcd") keep(id, 1, LONG);
  table.freeze();
  commit();
  for (const id of "ac") table.remove(table.find(id)!);
  keep("b", 2, "second");
  table.freeze();
  sql.exec("BEGIN");
  expect(table.writeSome()).toBe(false);
  sql.exec("ROLLBACK");
  keep("e", 1, "e");
  table.freeze();
  commit();
  const next = open(sql);
  for (const id of "fg") next.keep(id, 1, id);
  next.table.freeze();
  next.commit();
  expect(repliesIn(open(sql).table)).toEqual({
    b: [LONG, "second"],
    d: [LONG],
    e: ["e"],
    f: ["f"],
    g: ["g"],
  });
});

test("shed drops the replies of the largest sessions", () => {
  const { table, keep } = open();
  keep("small", 1, "OK");
  keep("large", 1, LONG);
  table.shed(1000);
  expect(repliesIn(table)).toEqual({ small: ["OK"], large: [] });
  expect(table.replyBytes).toBeLessThan(1000);
});
