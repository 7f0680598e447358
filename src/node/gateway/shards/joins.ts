// Combines the replies of several shards to one command into a single reply.

import { maxOf } from "../../../base/arrays.ts";
import type { Bytes } from "../../../base/bytes.ts";
import type { ShardId } from "../../../commands/shards_view.ts";
import { shortShardId } from "../../../base/placement.ts";
import {
  ErrorReply,
  MapReply,
  type Reply,
  unknownOutcome,
  VerbatimReply,
} from "../../../resp/reply.ts";
import type { Answer } from "./batch.ts";

export function firstError(replies: readonly Reply[]): ErrorReply | undefined {
  return replies.find((reply) => reply instanceof ErrorReply);
}

/** The error of a write in several parts. It is UNKNOWN if any part may have had an effect. */
export function writeError(replies: readonly Reply[]): ErrorReply | undefined {
  const error = firstError(replies);
  // 0 is the reply of a DEL that found none of its keys.
  const hasNoEffect = (reply: Reply) =>
    reply === 0 || (reply instanceof ErrorReply && !reply.text.startsWith("UNKNOWN "));
  if (error === undefined || replies.every(hasNoEffect)) return error;
  return unknownOutcome(`The command may have been carried out in part: ${error.text}`);
}

export function sum(replies: readonly Reply[]): number {
  return replies.reduce((total: number, reply) => total + Number(reply), 0);
}

/** RANDOMKEY: a shard's chance is its share of the keys. */
export function joinRandomKeys(_replies: readonly Reply[], answers: readonly Answer[]): Reply {
  const nonEmpty = answers.filter(({ replies }) => replies[0] !== null);
  let rest = Math.random() * sum(nonEmpty.map(({ keys }) => keys));
  for (const { keys, replies } of nonEmpty) {
    rest -= keys;
    if (rest <= 0) return replies[0] ?? null;
  }
  return null;
}

/** SCANNAMES: the names up to the lowest cursor of all shards. */
export function joinNames(replies: readonly Reply[]): Reply {
  const pages = replies as readonly (readonly [cursor: Bytes, names: readonly Bytes[]])[];
  const [next = "0"] = pages.map(([cursor]) => cursor).filter((each) => each !== "0").sort();
  const names = [...new Set(pages.flatMap(([, found]) => found))].sort();
  return [next, next === "0" ? names : names.filter((name) => name < next.slice(1))];
}

/** SCRIPT EXISTS: 1 for a script that all shards have. */
export function joinScripts(replies: readonly Reply[]): Reply {
  const flags = replies as readonly (readonly number[])[];
  return flags[0].map((_, at) => Number(flags.every((each) => each[at] === 1)));
}

/** TENANT LIST: the first list, with the keys and sizes of all but the `missing` shards. */
export function joinTenants(
  replies: readonly Reply[],
  _answers: readonly Answer[],
  missing: readonly ShardId[] = [],
): Reply {
  const lists = (replies as readonly (readonly MapReply[])[])
    .map((list) => list.map(({ entries }) => new Map(entries)));
  const byId = Map.groupBy(lists.flat(), (tenant) => tenant.get("id"));
  return lists[0].map((tenant) => {
    const valuesOf = (field: string) =>
      byId.get(tenant.get("id"))!.map((each) => Number(each.get(field)));
    const sizes = valuesOf("used-memory");
    tenant.set("keys", sum(valuesOf("keys"))).set("used-memory", sum(sizes));
    // Only its home has a tenant's indexes, and during a move also the target.
    tenant.set("indexes", maxOf(valuesOf("indexes")));
    if (missing.length > 0) tenant.set("missing-shards", missing.map(shortShardId).join(" "));
    return new MapReply([...tenant, ["largest-shard-memory", maxOf(sizes)]]);
  });
}

const KEYSPACE_LINE = /^db(\d+):keys=(\d+),expires=(\d+),avg_ttl=(\d+),subexpiry=(\d+)\r\n/gm;

/** INFO: the text of the first reply, with the keyspace section summed over all shards. */
export function joinKeyspaces(replies: readonly Reply[]): Reply {
  const texts = (replies as readonly VerbatimReply[]).map(({ text }) => text);
  const rows = texts.flatMap((text) => [...text.matchAll(KEYSPACE_LINE)])
    .map((match) => match.map(Number))
    .map(([, db, keys, expires, averageTtl, hashes]) => ({ db, keys, expires, averageTtl, hashes }))
    .sort((a, b) => a.db - b.db);
  const lines = [...Map.groupBy(rows, ({ db }) => db)].map(([db, dbRows]) => {
    const keys = sum(dbRows.map((row) => row.keys));
    const expires = sum(dbRows.map((row) => row.expires));
    const hashes = sum(dbRows.map((row) => row.hashes));
    const ttl = Math.round(sum(dbRows.map((row) => row.expires * row.averageTtl)) / (expires || 1));
    return `db${db}:keys=${keys},expires=${expires},avg_ttl=${ttl},subexpiry=${hashes}\r\n`;
  });
  const text = texts[0].replace(KEYSPACE_LINE, "").replace("# Keyspace\r\n", `$&${lines.join("")}`);
  return new VerbatimReply("txt", text);
}
