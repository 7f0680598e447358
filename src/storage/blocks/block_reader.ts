import type { ElementRow } from "../collections/element_tables.ts";
import { GAP } from "../lists/list_chunk.ts";
import type { SqlRow } from "../sqlite/types.ts";
import { Block } from "./block.ts";
import type { BlockTable } from "./block_table.ts";

/** The most blocks that one statement reads: 4,096 short elements, wherever they begin. */
const PAGE_MAX = 17;

/** The elements [from, to) of a block. */
export interface BlockPart {
  readonly block: Block;
  readonly from: number;
  readonly to: number;
}

/** Up to `limit` elements with keys from `from` to `to`, inclusive; `reverse`: the last ones. */
export interface Walk {
  readonly from: ElementRow;
  readonly to: ElementRow;
  readonly limit: number;
  readonly reverse: boolean;
  /** Whether the rest of the last block comes too, beyond the limit. */
  readonly roundsUp?: boolean;
  /** What is read of the elements. Each includes those before it. */
  readonly needs: "keys" | "sizes" | "values";
}

/**
 * The blocks with the elements of a walk, in its order. Another thread may cut them anew between
 * two statements, so each statement goes on from the key of an element.
 */
export function* walkBlocks(table: BlockTable, owner: number, walk: Walk): Generator<BlockPart> {
  const { reverse } = walk;
  let { from, to, limit: left } = walk;
  for (let isPast = false; left > 0;) {
    // Positions tell about how many elements there are. The first block may have only one of them.
    const span = table.width === 1 ? Math.max(0, Number(to[0]) - Number(from[0])) / GAP : Infinity;
    const limit = Math.min(PAGE_MAX, 1 + Math.ceil(Math.min(left - 1, span) / table.usualLength));
    const rows = readPage(table, owner, { ...walk, from, to, limit }, isPast);
    for (const row of rows) {
      const block = new Block(Object.values(row), table.width);
      const low = block.countBelow(from, isPast && !reverse);
      const high = block.countBelow(to, !(isPast && reverse));
      const count = walk.roundsUp ? high - low : Math.min(left, high - low);
      const start = reverse ? high - count : low;
      if (count > 0) yield { block, from: start, to: start + count };
      left -= count;
      if (left <= 0 || (reverse ? low > 0 : high < block.length)) return;
      if (reverse) to = block.keyAt(0);
      else from = block.keyAt(block.length - 1);
      isPast = true;
      table.usualLength = block.length;
    }
    if (rows.length < limit) return;
  }
}

/**
 * The first `limit` blocks of a walk. `isPast`: it begins behind its first key. Blocks beyond its
 * other end come without values, which may be long.
 */
function readPage(table: BlockTable, owner: number, walk: Walk, isPast: boolean): SqlRow[] {
  const { from, to, limit, reverse, needs } = walk;
  const select = ({ first, last, key }: BlockTable) => {
    const isWithin = reverse ? `(${last}) >= ${key}` : `(${first}) <= ${key}`;
    const ends = needs === "keys" ? "NULL" : "ends";
    const data = `CASE WHEN ${isWithin} THEN ${needs === "values" ? "data" : "NULL"} END`;
    return `SELECT ${last}, ${first}, length, bytes, keys, ${ends} AS ends, ${data} AS data`;
  };
  const name = `${reverse} ${isPast} ${needs}`;
  if (!reverse) {
    const up = () => `${select(table)} ${table.nearest(isPast ? ">" : ">=")} LIMIT +?`;
    return table.statement(name, up).all(...to, owner, ...from, limit);
  }
  // The block that ends at or behind the key may begin before it.
  const down = () =>
    `${select(table)} FROM ${table.name} ` +
    `WHERE rowid = (SELECT rowid ${table.nearest(">=")} LIMIT 1) ` +
    `AND (${table.first}) ${isPast ? "<" : "<="} ${table.key} ` +
    `UNION ALL SELECT * FROM (${select(table)} ${table.nearest("<")} LIMIT +?) LIMIT +?`;
  return table.statement(name, down)
    .all(...from, owner, ...to, ...to, ...from, owner, ...to, limit, limit);
}
