import { isModuleType } from "../commands/module_types.ts";
import { CacheRecord, HEADER_BYTES } from "../storage/cache/record.ts";
import { aligned, Segment } from "../storage/cache/segment.ts";
import { isWholePage, PackedPage } from "../storage/pages/page.ts";
import { ENTRIES } from "../storage/streams/layout.ts";

export interface StoredEntry {
  readonly section: number;
  readonly key: number;
  readonly name: string;
  readonly tag: number;
  readonly value: string;
}

export function compareEntries(a: StoredEntry, b: StoredEntry): number {
  if (a.section !== b.section) return a.section - b.section;
  if (a.key !== b.key) return a.key < b.key ? -1 : 1;
  if (a.name !== b.name) return a.name < b.name ? -1 : 1;
  return 0;
}

function check(condition: boolean, what: string): void {
  if (!condition) throw new Error(what);
}

/**
 * Returns the leaf entries of a tree in state.db. `pageOf` returns a page by its id. Throws unless
 * levels, counts, bounds and the order are right.
 */
export function entriesOfTree(
  data: Uint8Array,
  pageOf: (id: number) => Uint8Array | undefined,
  level = data[0],
): StoredEntry[] {
  const segment = new Segment(new ArrayBuffer(aligned(HEADER_BYTES + data.length)));
  const record = new CacheRecord(segment, 0);
  record.valueLength = data.length;
  segment.bytes.set(data, record.valueAt);
  check(isWholePage(record), "a page is not whole");
  const page = new PackedPage().open(record);
  check(page.level === level, "a page has another level");
  const entries: StoredEntry[] = [];
  for (let at = 0; at < page.count; at++) {
    const section = page.section(at);
    const key = page.key(at);
    const name = page.name(at);
    const entry = { section, key, name, tag: page.tag(at), value: page.value(at) };
    check(at === 0 || compareEntries(entries.at(-1)!, entry) < 0, "entries are out of order");
    if (level === 0) {
      entries.push(entry);
      continue;
    }
    const child = pageOf(entry.tag);
    check(child !== undefined, "a page is missing");
    const childEntries = entriesOfTree(child!, pageOf, level - 1);
    check(childEntries.length > 0 && childEntries.length === page.number(at), "a count is wrong");
    check(at === 0 || compareEntries(entry, childEntries[0]) <= 0, "a lower bound is too high");
    for (const each of childEntries) entries.push(each);
  }
  return entries;
}

/** Runs a query and returns its rows. */
type Query = (text: string) => readonly Record<string, unknown>[];

/**
 * Returns the entries of all trees of the databases, by owner: the id that links a key to its
 * pages. Throws if a tree is damaged, has another size than its key says, or leaves pages behind.
 */
export function storedTrees(query: Query): Map<number, StoredEntry[]> {
  const liveKeysQuery =
    "SELECT * FROM keys WHERE owner IS NOT NULL AND slot IN (SELECT slot FROM database)";
  // The pages that do not await a purge. A `slot` holds the keys of one database. The first byte of
  // `value` is the root's level, so `value >= x'01'` means that the tree has further pages.
  const pages = new Map(
    query(
      "SELECT * FROM page WHERE owner NOT IN (SELECT owner FROM purge_owner UNION " +
        "SELECT owner FROM keys WHERE value >= x'01' AND owner IS NOT NULL AND " +
        "slot IN (SELECT slot FROM purge))",
    ).map((row) => [row.id, row]),
  );
  const trees = new Map<number, StoredEntry[]>();
  for (const { owner, type, value, details } of query(`${liveKeysQuery} ORDER BY owner`)) {
    const entries = entriesOfTree(value as Uint8Array, (id) => {
      const page = pages.get(id);
      pages.delete(id);
      return page?.owner === owner ? page?.data as Uint8Array : undefined;
    });
    const counted = entries.filter(({ section }) => section === (type === "stream" ? ENTRIES : 0));
    const isCounted = type !== "string" && !isModuleType(String(type));
    check(
      !isCounted || counted.length === JSON.parse(String(details)).size,
      `the element count is wrong for ${owner}`,
    );
    trees.set(Number(owner), entries);
  }
  check(pages.size === 0, `nothing refers to or will delete page ${[...pages.keys()][0]}`);
  return trees;
}
