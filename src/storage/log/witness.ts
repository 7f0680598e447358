import { join } from "node:path";
import type { Disk } from "../disk_interface.ts";
import { WitnessFile } from "../witness_file.ts";

/** What the log had synced, at least. */
export interface LogWitness {
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly term: number;
  readonly votedFor: number;
  /** "" and 0 before the node has an identity. */
  readonly clusterId: string;
  readonly nodeId: number;
  readonly incarnation: number;
  /** The newest version of the state machine that the writer knows. It names its release. */
  readonly knows: number;
  /** See LogStore. */
  readonly hasUnsynced: boolean;
}

/** Unlike `log.db*`, this name is not restored along with an older copy of the log. */
const LOG_WITNESS = "witness";

/** The witness of the log in a data directory. Undefined if it is missing or damaged. */
export function readLogWitness(disk: Disk, directory: string): LogWitness | undefined {
  return logWitnessFile(disk, directory).read();
}

/** The file in which the log of a data directory keeps its witness. */
export function logWitnessFile(disk: Disk, directory: string): WitnessFile<LogWitness> {
  return new WitnessFile(disk, join(directory, LOG_WITNESS));
}
