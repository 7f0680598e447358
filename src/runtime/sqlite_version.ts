/** The first SQLite whose WAL cannot be corrupted by a reset that races with a checkpoint. */
export const SQLITE_VERSION_MIN = "3.51.3";

/** Whether `version` ("3.54.1") is SQLITE_VERSION_MIN or newer. */
export function isSqliteNewEnough(version: string): boolean {
  const found = version.split(".").map(Number);
  const least = SQLITE_VERSION_MIN.split(".").map(Number);
  const firstDifference = least.findIndex((part, at) => (found[at] ?? 0) !== part);
  return firstDifference === -1 || found[firstDifference] > least[firstDifference];
}
