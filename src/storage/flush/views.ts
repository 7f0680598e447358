import { ARRAY, ARRAY_ELEMENTS, WIDE_INDEX } from "../arrays/array.ts";
import { INDEX_DATABASE, REPLIES_BASE } from "../databases.ts";
import { FIELD_EXPIRIES } from "../collections/hash.ts";
import { LIST_ELEMENTS } from "../collections/list.ts";
import { PART_BYTES, STRING_PARTS } from "../collections/long_string.ts";
import { BY_NAME, BY_SCORE } from "../collections/layout.ts";
import { JSON_TEXT } from "../json/document.ts";
import { PAGE_BYTES, PAGE_HEADER_BYTES, SLOT_BYTES } from "../pages/page.ts";
import { TEXT_LENGTH_MAX } from "../sqlite/bytes.ts";
import type { SqlDatabase } from "../sqlite/types.ts";
import { ENTRIES, GROUPS, PENDING, WIDE_KEY } from "../streams/layout.ts";
import { HEAD, HEAD_FIELDS, LABELS, TIME_SERIES } from "../time_series/series.ts";
import type { KeyType } from "../types.ts";

/**
 * The views decode pages in SQL: see ../pages/page.ts. SQLite has no function for the numeric value
 * of a byte, so `instr` looks the byte up in this blob of the bytes 1 to 255.
 */
const ALL_BYTES = `x'${
  Array.from({ length: 255 }, (_, at) => (at + 1).toString(16).padStart(2, "0")).join("")
}'`;

/** The unsigned big-endian number of `count` bytes of a blob, from the position `at` (1: first). */
function unsigned(blob: string, at: string, count: number): string {
  const bytes = Array.from(
    { length: count },
    (_, i) => `(instr(all_bytes, substr(${blob}, ${at} + ${i}, 1)) << ${8 * (count - 1 - i)})`,
  );
  return `(${bytes.join(" | ")})`;
}

/** Decodes a float64 from its 64 bits. A whole number becomes an SQL integer. */
function double(bits: string): string {
  const exponent = `(${bits} >> 52 & 2047)`;
  const mantissa = `((${bits} & ${2 ** 52 - 1}) | ((${exponent} > 0) << 52))`;
  const real = `iif(${bits} < 0, -1, 1) * ${mantissa} * pow(2, max(${exponent}, 1) - 1075)`;
  return `(SELECT iif(real = CAST(real AS INTEGER), CAST(real AS INTEGER), real) FROM (SELECT ${real} AS real))`;
}

/** A string as the row of a key would have it: short ASCII is TEXT. */
function textOrBlob(name: string): string {
  const text = `CAST(${name} AS TEXT)`;
  return `CASE WHEN ifnull(length(${name}), 0) = 0 THEN '' WHEN length(${text}) = length(${name})
    AND length(${name}) <= ${TEXT_LENGTH_MAX}
    AND ${text} NOT GLOB '*[^' || char(1) || '-' || char(127) || ']*' THEN ${text} ELSE ${name} END`;
}

/** A page has a _slot_ for each entry. `json_each` over a prefix of this list enumerates them. */
const SLOTS = "0,".repeat(PAGE_BYTES / SLOT_BYTES);
/** The position of the current slot. `slot.key` is its index. */
const SLOT = `${1 + PAGE_HEADER_BYTES} + ${SLOT_BYTES} * slot.key`;
/** The position of the first entry, and the position of the current entry's tag. */
const ENTRIES_AT = `${1 + PAGE_HEADER_BYTES} + ${SLOT_BYTES} * count.value`;
const TAG_AT = "name_at.value + name_length.value";
/** `kind`, a slot's first byte, is section * 4 + class. Classes 0 to 3 mean 0, 2, 4 and 8 bytes. */
const TAG_BYTES = "((1 << (kind.value & 3)) & 14)";

/**
 * The entries in the leaves of all trees. `bits` are the bits of the entry's key, and `tag` is a
 * blob with the tag's sort order. Joining with `json_each` of a number makes SQLite compute that
 * number only once.
 */
const PAGE_ENTRIES = `
  SELECT db, leaf.key, leaf.type, owner, kind.value >> 2 AS section, bits.value AS bits,
    kind.value & 3 AS tag_size, substr(data, name_at.value, name_length.value) AS name,
    substr(data, ${TAG_AT}, ${TAG_BYTES}) AS tag,
    substr(data, ${TAG_AT} + ${TAG_BYTES}, finish.value - (${TAG_AT}) - ${TAG_BYTES}) AS value,
    all_bytes
  FROM (
    SELECT d.db, k.key, k.type, k.owner, ifnull(p.data, k.value) AS data, ${ALL_BYTES} AS all_bytes
    FROM database AS d JOIN keys AS k ON k.slot = d.slot AND d.db <> ${INDEX_DATABASE}
    LEFT JOIN page AS p ON p.owner = k.owner WHERE k.owner IS NOT NULL
  ) AS leaf
  CROSS JOIN json_each(iif(data < x'01', ${unsigned("data", "2", 2)}, 0)) AS count
  CROSS JOIN json_each('[' || substr('${SLOTS}', 1, 2 * count.value - 1) || ']') AS slot
  CROSS JOIN json_each(${unsigned("data", SLOT, 1)}) AS kind
  CROSS JOIN json_each(${unsigned("data", `${SLOT} + 1`, 8)}) AS bits
  CROSS JOIN json_each(${ENTRIES_AT} + iif(slot.key = 0, 0, ${
  unsigned("data", `${SLOT} - 4`, 4)
})) AS start
  CROSS JOIN json_each(${ENTRIES_AT} + ${unsigned("data", `${SLOT} + 9`, 4)}) AS finish
  CROSS JOIN json_each(start.value + iif(substr(data, start.value, 1) = x'ff', 5, 1)) AS name_at
  CROSS JOIN json_each(iif(name_at.value = start.value + 1, ${unsigned("data", "start.value", 1)},
    ${unsigned("data", "start.value + 1", 4)})) AS name_length`;

/** The entries of one section of a type. */
function entries(type: KeyType, section: number): string {
  return `page_entries WHERE type = '${type}' AND section = ${section}`;
}

/** Decodes a stream ID from a name of two numbers, each prefixed by a letter for its length. */
function streamIdOf(name: string): string {
  const text = `CAST(${name} AS TEXT)`;
  const length = `(unicode(${name}) - 64)`;
  return `substr(${text}, 2, ${length}) || '-' || substr(${text}, ${length} + 3)`;
}

/** Converts a log time in milliseconds to a UTC date, using the current wall clock offset. */
function utc(ms: string): string {
  const offset = "(SELECT coalesce(json_extract(wall, '$.offsetMs'), 0) FROM applied)";
  return `strftime('%Y-%m-%d %H:%M:%f', (${ms} + ${offset}) / 1000.0, 'unixepoch')`;
}

/** A number in the head of a time series. */
function seriesHead(field: keyof typeof HEAD_FIELDS): string {
  return unsigned("value", String(1 + 8 * HEAD_FIELDS[field]), 8);
}

/** The views for manual inspection: keys, and the elements of collections with their keys. */
const VIEWS: Readonly<Record<string, string>> = {
  redis: `SELECT d.db, k.key, k.type, iif(k.owner IS NULL, k.value, '') AS value,
      ${utc("k.expire_at_ms")} AS expires_utc
    FROM database AS d JOIN keys AS k ON k.slot = d.slot AND d.db <> ${INDEX_DATABASE}
      AND d.db < ${REPLIES_BASE}`,
  page_entries: PAGE_ENTRIES,
  hashes: `SELECT db, key, ${textOrBlob("name")} AS field, ${textOrBlob("value")} AS value
    FROM ${entries("hash", BY_NAME)} ORDER BY owner, tag_size, tag`,
  hash_expiries: `SELECT db, key, field, ${utc(double("time"))} AS expires_utc FROM (
    SELECT db, key, ${textOrBlob("name")} AS field, ${unsigned("value", "1", 8)} AS time
    FROM ${entries("hash", FIELD_EXPIRIES)})`,
  long_strings: `SELECT db, key, ${double("bits")} * ${PART_BYTES} AS start,
      ${textOrBlob("value")} AS value
    FROM ${entries("string", STRING_PARTS)} ORDER BY owner, bits`,
  json_documents: `SELECT db, key, iif(section = ${JSON_TEXT}, 'text', 'change') AS kind,
      ${textOrBlob("value")} AS value
    FROM page_entries WHERE type = 'ReJSON-RL' ORDER BY owner, section, bits`,
  sets: `SELECT db, key, ${textOrBlob("name")} AS member
    FROM ${entries("set", BY_NAME)} ORDER BY owner, tag_size, tag`,
  lists: `SELECT db, key, ${textOrBlob("value")} AS value
    FROM ${entries("list", LIST_ELEMENTS)} ORDER BY owner, ${double("bits")}`,
  zsets: `SELECT db, key, ${textOrBlob("name")} AS member, ${double("bits")} AS score
    FROM ${entries("zset", BY_SCORE)} ORDER BY owner, score, name`,
  streams: `SELECT db, key,
      iif(${double("bits")} = ${WIDE_KEY}, ${streamIdOf("name")},
        ${double("bits")} || '-' || substr(CAST(name AS TEXT), 2)) AS id,
      ${textOrBlob("value")} AS fields
    FROM ${entries("stream", ENTRIES)} ORDER BY owner, bits, name`,
  // A pending entry's value is the time and the count of deliveries, then "c" and the consumer.
  // A number takes 8 bytes. A count beyond 2^53 takes 16, and begins with x'ffff'.
  streams_pending: `WITH groups AS MATERIALIZED (
      SELECT owner, name, iif(tag_size = 1, ${unsigned("tag", "1", 2)}, ${
    unsigned("tag", "1", 4)
  }) AS number
      FROM ${entries("stream", GROUPS)}
    ), pending AS MATERIALIZED (
      SELECT db, key, owner, name, ${double("bits")} AS number, ${
    unsigned("value", "9", 8)
  } AS count,
        substr(value, iif(substr(value, 9, 2) = x'ffff', 25, 17)) AS rest
      FROM ${entries("stream", PENDING)}
    )
    SELECT db, key, ${textOrBlob("g.name")} AS group_name, ${streamIdOf("p.name")} AS id,
      iif(length(rest) > 0, ${textOrBlob("substr(rest, 2)")}, NULL) AS consumer,
      iif(count < 0, NULL, ${double("count")}) AS deliveries
    FROM pending AS p JOIN groups AS g USING (owner, number) ORDER BY owner, g.name, p.name`,
  arrays: `SELECT db, key,
      iif(${double("bits")} = ${WIDE_INDEX}, '0x' || CAST(name AS TEXT), ${
    double("bits")
  }) AS position,
      ${textOrBlob("value")} AS value
    FROM ${entries(ARRAY, ARRAY_ELEMENTS)} ORDER BY owner, bits, name`,
  time_series: `WITH heads AS MATERIALIZED (
      SELECT db, key, owner, ${seriesHead("count")} AS count, ${seriesHead("time")} AS time,
        ${seriesHead("retentionMs")} AS retention
      FROM ${entries(TIME_SERIES, HEAD)}
    ), labels AS MATERIALIZED (
      SELECT owner, json_group_object(CAST(name AS TEXT), CAST(value AS TEXT)) AS labels
      FROM ${entries(TIME_SERIES, LABELS)} GROUP BY owner
    )
    SELECT db, key, ${double("count")} AS samples, ${double("time")} AS last_timestamp,
      ${double("retention")} AS retention_ms, ifnull(labels, '{}') AS labels
    FROM heads LEFT JOIN labels USING (owner) ORDER BY owner`,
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
