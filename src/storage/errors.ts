/** SQLite's code for damage. Errors keep their code when a worker reports them. */
const CORRUPT = "SQLITE_CORRUPT";

/**
 * Thrown when the log is damaged: a row is torn, corrupt, missing or from another log. The one-line
 * message names the file and the indexes. The node must stop serving.
 */
export class LogCorruptError extends Error {
  override name = "LogCorruptError";

  /** `where` names the affected part ("entries 5..9"), `what` the fault. */
  constructor(path: string, where: string, what: string, options?: ErrorOptions) {
    super(`${path}: ${where}: ${what}`, options);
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

/** Thrown when data in state.db are wrong or missing, because of a faulty disk or program. */
export class DamagedStateError extends Error {
  override name = "DamagedStateError";
  readonly code: string = CORRUPT;

  constructor(path: string, what: string, options?: ErrorOptions) {
    super(`${path} is damaged: ${what}`, options);
  }
}

/** Thrown when the data of a node differ from those of a majority of the voters. */
export class DivergenceError extends DamagedStateError {
  override name = "DivergenceError";

  constructor(index: number) {
    super("state.db", `its data differ from those of a majority at index ${index}`);
  }
}

/** Throws DamagedStateError if state.db contradicts the state in memory. */
export function assertStored(condition: unknown, message: string): asserts condition {
  if (!condition) throw new DamagedStateError("state.db", `"${message}" does not hold`);
}

/** Committed entries that a node still has, but that its cluster has lost. */
export interface LostEntries {
  readonly from: number;
  readonly to: number;
}

/** Why a node must stop and recover from the other members. */
export interface Damage {
  /**
   * - `log`, `state`: these files are damaged.
   * - `divergence`: state.db has valid checksums, so only a comparison shows the damage.
   * - `fork`: the files are intact, and the only copy of entries that the cluster has lost.
   * - `rollback`: the files are intact, but the data in memory are ahead of the cluster's.
   */
  readonly kind: "log" | "state" | "divergence" | "fork" | "rollback";
  /** One line that names the file. */
  readonly message: string;
  readonly lost?: LostEntries;
}

/** An error that describes its own damage. */
abstract class DamageError extends Error {
  readonly damage: Damage;

  constructor(damage: Damage) {
    super(damage.message);
    this.damage = damage;
  }
}

/** Thrown when a majority of the voters has committed other entries than this node. */
export class ForkError extends DamageError {
  override name = "ForkError";

  constructor(lost: LostEntries) {
    const message = `The other members have lost the committed entries ${lost.from}..${lost.to}, ` +
      "and the log of this node is the only copy";
    super({ kind: "fork", message, lost });
  }
}

/** Thrown when this node has applied `memory` entries that its leader may not have. */
export class RollbackError extends DamageError {
  override name = "RollbackError";

  /** `lost`: the entries, if it is certain that they are lost. */
  constructor(lost: LostEntries | undefined) {
    const message = lost === undefined
      ? "A snapshot replaces entries that were committed only in memory"
      : `A majority has crashed, and lost the entries ${lost.from}..${lost.to} of memory durability`;
    super({ kind: "rollback", message, lost });
  }
}

/** Thrown at a start for damage that an earlier run found but did not repair. */
export class UnrepairedError extends DamageError {
  override name = "UnrepairedError";
}

/** The damage that an error or one of its causes reports. Undefined for any other error. */
export function damageOf(error: unknown): Damage | undefined {
  if (!(error instanceof Error)) return undefined;
  if (error instanceof DamageError) return error.damage;
  const { message, cause, code } = error as Error & { code?: unknown };
  if (error instanceof LogCorruptError) return { kind: "log", message };
  if (error instanceof DivergenceError) return { kind: "divergence", message };
  // The log turns these codes into LogCorruptError.
  if (code === CORRUPT || code === "SQLITE_NOTADB") return { kind: "state", message };
  return damageOf(cause);
}

/** An fsync has failed. StorageFaults has reported the failure, and refuses all later fsyncs. */
export class SyncError extends Error {}

/** Why a dump or a verification has failed. */
export const NO_MEMORY_FOR_THREAD = "the node is short of memory: try again, or add memory";
