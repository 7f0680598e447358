/**
 * Thrown when the log is damaged: a row is torn, corrupt, missing or from another log. The one-line
 * message names the file and the indexes and gives the remedy. The node must stop.
 */
export class LogCorruptError extends Error {
  override name = "LogCorruptError";

  /** `where` names the affected part ("entries 5..9"), `what` the fault. */
  constructor(path: string, where: string, what: string, options?: ErrorOptions) {
    super(
      `${path}: ${where}: ${what}. This node must not serve: stop it, remove its data directory ` +
        "and let it join the cluster again (a node without peers: restore a backup)",
      options,
    );
  }
}

/** Thrown for files and directories of other programs or newer formats. The message is one line. */
export class StorageFormatError extends Error {
  override name = "StorageFormatError";
}

/** Throws StorageFormatError when a file has a newer version than this program knows. */
export function checkFormatVersion(path: string, found: number, known: number): void {
  if (found <= known) return;
  throw new StorageFormatError(
    `${path} has format version ${found}, and this program reads up to ${known}: ` +
      "use the newer program that wrote it",
  );
}

/** Thrown when state.db lacks data that it should have, because of a faulty disk or program. */
export class DamagedStateError extends Error {
  override name = "DamagedStateError";
}

/** Throws DamagedStateError when state.db contradicts what memory knows of it. */
export function assertStored(condition: unknown, message: string): asserts condition {
  if (condition) return;
  throw new DamagedStateError(
    `state.db is damaged: "${message}" does not hold. Stop this node, remove its data directory ` +
      "and let it join the cluster again (a node without peers: restore a backup)",
  );
}
