import { TEXT_LENGTH_MAX } from "../sqlite/bytes.ts";
import type { SqlDatabase } from "../sqlite/types.ts";

/** Keys with the elements of small collections. `head` has the ends of the strings in `value`. */
function packed(type: string): string {
  return `SELECT d.db, k.key, k.owner, k.value, instr(k.value, ']') AS start,
    json_extract(k.details, '$.size') AS size,
    CAST(substr(k.value, 1, instr(k.value, ']')) AS TEXT) AS head
    FROM database AS d JOIN keys AS k ON k.slot = d.slot
    WHERE k.type = '${type}' AND length(k.value) > 0`;
}

/** The string number `at` of a packed collection. */
function stringAt(at: string): string {
  const end = (of: string) => `json_extract(p.head, '$[' || (${of}) || ']')`;
  const from = `CASE ${at} WHEN 0 THEN 0 ELSE ${end(`max(0, ${at} - 1)`)} END`;
  return `substr(p.value, p.start + 1 + ${from}, ${end(at)} - ${from})`;
}

/** A string as its own row would have it: short ASCII is TEXT. */
function plain(name: string): string {
  const text = `CAST(${name} AS TEXT)`;
  return `CASE WHEN length(${text}) = length(${name}) AND length(${name}) <= ${TEXT_LENGTH_MAX} AND
    ${text} NOT GLOB '*[^' || char(1) || '-' || char(127) || ']*' THEN ${text} ELSE ${name} END`;
}

const PACKED_HASHES = `SELECT db, key, owner, n, ${plain("field")}, ${plain("value")} FROM (
    SELECT p.db, p.key, p.owner, e.key AS n, ${stringAt("e.key")} AS field,
    ${stringAt("e.key + 1")} AS value
    FROM (${packed("hash")}) AS p, json_each(p.head) AS e
    WHERE e.key < 2 * p.size AND e.key % 2 = 0)`;

const PACKED_ZSETS = `SELECT db, key, owner, ${plain("member")},
    CASE score WHEN 'Infinity' THEN 9e999 WHEN '-Infinity' THEN -9e999
    ELSE CAST(score AS NUMERIC) END FROM (
    SELECT p.db, p.key, p.owner, ${stringAt("e.key")} AS member,
    CAST(${stringAt("e.key + 1")} AS TEXT) AS score
    FROM (${packed("zset")}) AS p, json_each(p.head) AS e
    WHERE e.key < 2 * p.size AND e.key % 2 = 0)`;

const packedSingles = (type: "set" | "list") =>
  `SELECT db, key, owner, n, ${plain("item")} FROM (
    SELECT p.db, p.key, p.owner, e.key AS n, ${stringAt("e.key")} AS item
    FROM (${packed(type)}) AS p, json_each(p.head) AS e WHERE e.key < p.size)`;

/** The elements of a table of blocks. `key` selects their keys from a block `b` and an end `e`. */
function inBlocks(table: string, key: string): string {
  const start =
    "CASE e.key WHEN 0 THEN 0 ELSE json_extract(b.ends, '$[' || (e.key - 1) || ']') END";
  return `SELECT r.db, r.key, owner, ${key},
    CASE WHEN e.value = ${start} THEN '' ELSE substr(b.data, ${start} + 1, e.value - ${start}) END
    AS item FROM owned AS r JOIN ${table} AS b USING (owner), json_each(b.ends) AS e`;
}

/** A column of an element's key. `at` is its index in the block's keys. */
function keyPart(name: string, at: string): string {
  const distance = `json_extract(b.keys, '$[' || (${at}) || ']')`;
  return `CASE WHEN typeof(${distance}) = 'text' OR typeof(b.first_${name}) = 'text'
    THEN ${distance} ELSE b.first_${name} + ${distance} END AS ${name}`;
}

// Elements of a list need no more than their order.
const LIST_BLOCKS = `SELECT db, key, owner, n, ${plain("item")} FROM (
    ${inBlocks("list_block", "b.first_position + e.key AS n")})`;

const STREAM_BLOCKS = `SELECT db, key, owner, ms, seq, ${plain("item")} FROM (
    ${
  inBlocks("stream_block", `${keyPart("ms", "2 * e.key")}, ${keyPart("seq", "2 * e.key + 1")}`)
})`;

/** The views for people: keys, and the elements of collections with their keys. */
const VIEWS: Readonly<Record<string, string>> = {
  // Expiry times are those of the present wall clock.
  redis: `SELECT d.db, k.key, k.type, CASE k.type WHEN 'string' THEN k.value ELSE '' END AS value,
    strftime('%Y-%m-%d %H:%M:%f',
    (k.expire_at_ms + coalesce(json_extract(a.wall, '$.offsetMs'), 0)) / 1000.0, 'unixepoch'
    ) AS expires_utc
  FROM database AS d JOIN keys AS k ON k.slot = d.slot, applied AS a`,
  hashes: `SELECT db, key, field, value FROM (
    SELECT r.db, r.key, owner, e.n, e.field, e.value FROM owned AS r JOIN hash AS e USING (owner)
    UNION ALL ${PACKED_HASHES}) ORDER BY owner, n`,
  sets: `SELECT db, key, member FROM (
    SELECT r.db, r.key, owner, e.n, e.member FROM owned AS r JOIN "set" AS e USING (owner)
    UNION ALL ${packedSingles("set")}) ORDER BY owner, n`,
  lists: `SELECT db, key, value FROM (
    SELECT r.db, r.key, owner, e.position, e.value FROM owned AS r JOIN list AS e USING (owner)
    UNION ALL ${LIST_BLOCKS} UNION ALL ${packedSingles("list")}) ORDER BY owner, position`,
  zsets: `SELECT db, key, member, score FROM (
    SELECT r.db, r.key, owner, e.member, e.score FROM owned AS r JOIN zset AS e USING (owner)
    UNION ALL ${PACKED_ZSETS}) ORDER BY owner, score, member`,
  streams: `SELECT db, key, ms || '-' || seq AS id, fields FROM (
    SELECT r.db, r.key, owner, e.ms, e.seq, e.fields
    FROM owned AS r JOIN stream_entry AS e USING (owner)
    UNION ALL ${STREAM_BLOCKS}) ORDER BY owner, ms, seq`,
  streams_pending:
    `SELECT r.db, r.key, e.group_name, e.ms || '-' || e.seq AS id, e.consumer, e.deliveries
  FROM owned AS r JOIN stream_pending AS e USING (owner)
  ORDER BY r.owner, e.group_name, e.ms, e.seq`,
};

/** Creates the views, and replaces those of other releases. */
export function createViews(sql: SqlDatabase): void {
  const rows = sql.prepare("SELECT name, sql FROM sqlite_schema WHERE type = 'view'").all();
  const present = new Map(rows.map((row) => [row.name, row.sql]));
  const missing = Object.entries(VIEWS)
    .map(([name, select]) => ({ name, text: `CREATE VIEW ${name} AS ${select}` }))
    .filter(({ name, text }) => present.get(name) !== text);
  if (missing.length === 0) return;
  sql.exec("SAVEPOINT views");
  for (const { name, text } of missing) {
    sql.exec(`DROP VIEW IF EXISTS ${name}`);
    sql.exec(text);
  }
  sql.exec("RELEASE views");
}
