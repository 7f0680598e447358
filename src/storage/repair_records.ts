import type { Damage } from "./errors.ts";
import { RecordFile } from "./record_file.ts";

/** What a node needs to find its cluster when its log cannot be read. */
export interface Membership {
  readonly clusterId: string;
  /** 0 once the node has given up its identity, until it has joined again. */
  readonly nodeId: number;
  /** The last start of the node, and the boot of the machine in which it ran. */
  readonly incarnation: number;
  readonly boot: string | undefined;
  readonly isReplica: boolean;
  /** The peer addresses of the other members. */
  readonly others: readonly string[];
}

export interface DamageHistory {
  /** Damage whose repair has begun. The node must not serve until it is complete. */
  readonly pending?: Damage;
  /** The latest repairs, oldest first. `atMs` is Unix time. */
  readonly repairs: readonly (Damage & { readonly atMs: number })[];
}

export const MEMBERSHIP: RecordFile<Membership> = new RecordFile("members.json");
export const DAMAGE_HISTORY: RecordFile<DamageHistory> = new RecordFile("damage.json");
