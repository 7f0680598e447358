import { crc32 } from "node:zlib";
import { overlap, type SlotRange } from "../../../base/slots.ts";
import { DETECTOR_SCALE } from "../../../base/test_switch.ts";
import { SINCE } from "../../../state_versions.ts";
import {
  type Roster,
  type ShardState,
  type SlotRun,
  slotsOf,
} from "../../../storage/metadata/shard_state.ts";
import { type DefinitionDigests, definitionDigests } from "./definitions.ts";
import type { ShardOptions } from "./options.ts";
import type { ShardMetadata } from "./roster_steps.ts";
import { type ComparedSettings, comparedSettings } from "./settings.ts";
import { openAttempts } from "./source_steps.ts";

/** Two leaders exchange reports this often, and immediately after a change. */
export const REFRESH_MS = 900;
export const RETRY_MS = 200;
export const ANSWER_TIMEOUT_MS: number = 1000 * DETECTOR_SCALE;
/** A shard counts as down, or a difference as a problem, after this time. */
export const GRACE_MS: number = 3000 * DETECTOR_SCALE;

/** What a node says about its shard. */
export interface ShardReport extends ShardMetadata {
  readonly isLeader: boolean;
  /** Whether the node has applied an entry of the present term. */
  readonly isCurrent: boolean;
  readonly roster: Pick<Roster, "id" | "version"> & { readonly digest: number };
  readonly digests: DefinitionDigests;
  readonly settings: ComparedSettings;
  /** The slots that the shard has released, and that their target may not own yet. */
  readonly released: readonly SlotRange[];
  /**
   * The slot owners as this shard knows them, from which another shard can detect that its own data
   * is outdated.
   */
  readonly runs: readonly SlotRun[];
  readonly lastAttempts: ShardState["lastAttempts"];
}

/** Caches the digest of each roster. Shards and tenants change only with a new roster. */
const rosterDigests = new WeakMap<Roster, number>();

export function ownReport(options: ShardOptions): ShardReport {
  const status = options.status();
  const { clusterId, nodeId, term, applied, members, role } = status;
  const { state } = options.ops.shards;
  const { self, roster, runs, moves, lastAttempts } = state;
  return {
    id: clusterId,
    isLeader: role === "leader",
    isCurrent: options.ops.applied.term === term,
    nodes: {
      term,
      applied,
      members: members.map((member) => ({
        id: member.id,
        address: member.id === nodeId ? options.peerAddress : member.address,
        role: member.role,
        isLeader: member.isLeader,
        isConnected: member.isConnected,
        isLoading: member.isLoading,
        clientPort: member.clientPort,
        clientTlsPort: member.clientTlsPort,
        announcement: member.announcement,
      })),
    },
    claims: runs.filter(([, , owner]) => owner === self),
    attempts: openAttempts(state),
    roster: { id: roster.id, version: roster.version, digest: rosterDigest(options) },
    digests: definitionDigests(options),
    settings: comparedSettings(options, status),
    released: moves.flatMap(({ source, phase, slots }) =>
      source === self && phase === "released" ? slots : []
    ),
    runs,
    lastAttempts,
  };
}

/** Whether a shard's state machine has whole tenants. */
export function knowsPlacement({ settings }: ShardReport): boolean {
  return (settings.stateVersion ?? 0) >= SINCE.wholeTenants;
}

/** Leaves out what does not concern the receiver, so that reports do not grow with the cluster. */
export function reportFor(own: ShardReport, receiver: ShardReport | undefined): ShardReport {
  if (receiver === undefined) return own;
  const { id } = receiver;
  const slots = slotsOf(receiver.claims, id);
  return {
    ...own,
    runs: own.runs.filter(([first, last, owner]) =>
      owner === id || overlap(slots, [[first, last]])
    ),
    lastAttempts: { [id]: own.lastAttempts[id] ?? 0 },
  };
}

/** Distinguishes two rosters of the same version, which a first shard with older data can make. */
function rosterDigest({ ops: { shards }, metadata: { tenants } }: ShardOptions): number {
  const { roster } = shards.state;
  return rosterDigests.getOrInsertComputed(roster, () => {
    const names = [...tenants.all].map(({ id, name }) => `${id} ${name}`).sort();
    const spread = roster.placement === undefined ? "" : ` ${roster.placement.spread}`;
    return crc32(`${roster.shards.map(({ id }) => id)} ${names}${spread}`);
  });
}
