import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Bytes } from "../../src/base/bytes.ts";
import { Prng } from "../../src/base/prng.ts";
import { SqlRedisOperations } from "../../src/storage/keys/sql_operations.ts";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";
import type { SqlDatabase } from "../../src/storage/sqlite/types.ts";
import { LocalRunner } from "../commands/local_runner.ts";

/** The classes of this tree, or those of an earlier one. */
export interface Code {
  readonly SqlRedisOperations: typeof SqlRedisOperations;
  readonly LocalRunner: typeof LocalRunner;
}

export const CURRENT: Code = { SqlRedisOperations, LocalRunner };
export const START_MS = Date.UTC(2030, 0, 1);

const DRIVER = await loadSqlite();

export async function codeIn(root: string): Promise<Code> {
  const { LocalRunner } = await import(join(root, "test/commands/local_runner.ts"));
  const path = join(root, "src/storage/keys/sql_operations.ts");
  // The class had another name in 0.1.0.
  const SqlRedisOperations = existsSync(path)
    ? (await import(path)).SqlRedisOperations
    : (await import(join(root, "src/storage/keys/cached_operations.ts"))).CachedRedisOperations;
  return { SqlRedisOperations, LocalRunner };
}

export function openFile(path: string): SqlDatabase {
  return DRIVER.open(path, { synchronous: "normal" });
}

/** A state.db to which commands are applied, each as an entry of the log. */
export class State {
  readonly ops: SqlRedisOperations;
  readonly #runner: LocalRunner;

  constructor(code: Code, path: string, version: number) {
    this.ops = new code.SqlRedisOperations(openFile(path), { cacheBytes: 2 ** 26, now: () => 0 });
    this.ops.setApplied({ ...this.ops.applied, version });
    this.#runner = new code.LocalRunner(START_MS, this.ops);
    this.#runner.context.version = version;
  }

  /** Returns the encoded reply. Each entry takes a millisecond. */
  apply(argv: readonly Bytes[]): Bytes {
    const { context } = this.#runner;
    const index = this.ops.applied.index + 1;
    // The field had another name in released code.
    Object.assign(context, { ["entryPrng" in context ? "entryPrng" : "prng"]: new Prng(index) });
    context.logTimeMs = context.nowMs = START_MS + index;
    const reply = this.#runner.exec(argv, 2);
    this.ops.setApplied({ ...this.ops.applied, index, logTimeMs: context.logTimeMs });
    return reply;
  }

  /** The version, encoding and expiry of each key. */
  versions(): string[] {
    const keys = [...this.ops.keys(0)].map((key) => {
      const { version, encoding, expireAtMs } = this.ops.findWithoutUse(0, key)!;
      return `${key} ${version} ${encoding} ${expireAtMs}`;
    });
    return keys.sort();
  }
}

/** The rows of a query, each as a line of text. */
export function linesOf(path: string, query: string): string[] {
  const sql = openFile(path);
  try {
    return sql.prepare(query).all().map((row) =>
      Object.values(row).map((cell) =>
        cell instanceof Uint8Array ? Buffer.from(cell).toString("latin1") : String(cell)
      ).join(" | ")
    );
  } finally {
    sql.close();
  }
}
