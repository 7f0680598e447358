import { join } from "node:path";
import type { Disk } from "../disk_interface.ts";
import { WitnessFile } from "../witness_file.ts";

/** The log's sync record: a lower bound on what the log has synced. */
export interface LogWitness {
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly term: number;
  readonly votedFor: number;
  /** "" and 0 before the node has an identity. */
  readonly clusterId: string;
  readonly nodeId: number;
  readonly incarnation: number;
  /** The newest state machine version that the writer supports, which identifies its release. */
  readonly knows: number;
  /** Whether entries that the log has not synced may count as committed: see `RaftLog`. */
  readonly hasUnsynced: boolean;
}

/** The name does not match `log.db*`, so that restoring an older log does not restore this file. */
const LOG_WITNESS = "witness";

/** Reads the log's sync record. Returns undefined if it is missing or damaged. */
export function readLogWitness(disk: Disk, directory: string): LogWitness | undefined {
  return logWitnessFile(disk, directory).read();
}

/** The file that holds the log's sync record in a data directory. */
export function logWitnessFile(disk: Disk, directory: string): WitnessFile<LogWitness> {
  return new WitnessFile(disk, join(directory, LOG_WITNESS));
}
