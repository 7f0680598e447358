import { expect, test } from "bun:test";
import { openNodeStorage, SYSTEM_STORAGE } from "../../src/server/node_storage.ts";
import { isDiskFull } from "../../src/storage/files.ts";
import { loadSqlite } from "../../src/storage/sqlite/load.ts";
import { temporaryDirectory } from "../storage/log/fixture.ts";

for (const code of ["EIO", "ENOSPC"]) {
  test(`an fsync of state.db that fails with ${code} is never tried again`, async () => {
    const directory = temporaryDirectory();
    let calls = 0;
    const syncInBackground = () =>
      calls++ === 0 ? Promise.reject(Object.assign(new Error(code), { code })) : Promise.resolve();
    const storage = openNodeStorage(await loadSqlite(), {
      path: directory.path,
      cacheBytes: 2 ** 20,
      outside: { ...SYSTEM_STORAGE, disk: { ...SYSTEM_STORAGE.disk, syncInBackground } },
    });
    // The second call overlaps the first, and its own fsync would report no error.
    const results = await Promise.allSettled([storage.syncState(), storage.syncState()]);
    expect(results.map(({ status }) => status)).toEqual(["rejected", "rejected"]);
    await expect(storage.syncState()).rejects.toThrow(/Cannot sync .*state\.db-wal/);
    expect(calls).toBe(1);
    expect(isDiskFull(await storage.faults.syncFailed)).toBe(false);
    await storage.close();
    directory.remove();
  });
}
