import type { Bytes } from "../../base/bytes.ts";
import type { SettingsTable } from "./settings.ts";

/** Acknowledged writes that the cluster has lost. The record stays until an operator clears it. */
export interface LostWrites {
  /** The node that has noticed it. */
  readonly node: number;
  /** The lost entries. Without `to`, entries from `from` on may have been lost. */
  readonly from: number;
  readonly to?: number;
  /** The folder in which that node keeps its files with these entries, if it has them. */
  readonly folder?: string;
}

/** The names of the records among the settings begin with this. No parameter does. */
export const LOST_WRITES = "\0lost ";

export function lostWritesNames(settings: SettingsTable): Bytes[] {
  return [...settings.names].filter((name) => name.startsWith(LOST_WRITES));
}
