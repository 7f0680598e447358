import { expect, test } from "bun:test";
import { toSqliteError } from "../../../src/storage/sqlite/errors.ts";

const failure = (fields: object) => Object.assign(new Error("disk I/O error"), fields);
/** The errors of each driver for a failed write. */
const WRITES = [
  { code: "SQLITE_IOERR_WRITE" },
  { code: "SQLITE_IOERR_SHMSIZE" },
  { code: "ERR_SQLITE_ERROR", errcode: 778 },
  { code: "ERR_SQLITE_ERROR" },
].map(failure);
/** Errors that are not caused by a full disk. */
const OTHERS = [
  { code: "SQLITE_IOERR_FSYNC" },
  { code: "ERR_SQLITE_ERROR", errcode: 1034 },
].map(failure);

test("a write that fails is a full disk where nothing else can be written either", () => {
  const codeOf = (error: Error, hasSpace: boolean) =>
    toSqliteError(error, "x.db", () => hasSpace).code;
  for (const error of WRITES) {
    expect([codeOf(error, false), codeOf(error, true)]).toEqual(["SQLITE_FULL", "SQLITE_IOERR"]);
  }
  for (const error of OTHERS) expect(codeOf(error, false)).toBe("SQLITE_IOERR");
});

test("a read that fails is damage", () => {
  for (
    const fields of [{ code: "SQLITE_IOERR_READ" }, { code: "ERR_SQLITE_ERROR", errcode: 266 }]
  ) {
    expect(toSqliteError(failure(fields), "x.db", () => false).code).toBe("SQLITE_CORRUPT");
  }
});
