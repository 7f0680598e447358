import * as v from "valibot";
import { SLOW_NODE_MS } from "../../base/failure_detectors.ts";
import { parseJson } from "../../transport/json.ts";

/** A node repeats an unchanged report after this time. */
export const REPORT_REPEAT_MS = 1000;
/**
 * An older report is not used. A member that stops reporting counts as down or slow before its last
 * report expires, so that health names the cause instead of `health_unknown`.
 */
export const REPORT_AGE_MS_MAX = REPORT_REPEAT_MS + SLOW_NODE_MS + 500;

/** A repair counts towards repeated damage for this long. */
export const REPAIRS_MS = 30 * 86_400_000;

const number = v.pipe(v.number(), v.finite());
const optionalNumber = v.optional(number);
const optionalSpace = v.optional(v.object({ freeBytes: number, neededBytes: number }));
const WrongAddressSchema = v.object({ node: number, address: v.string(), reason: v.string() });

/** The observations that a node reports about itself and its connections. */
const NodeHealthSchema = v.object({
  /** The last applied index that is also committed on a majority's disks. */
  applied: number,
  /** The digest of the state at that index. */
  digest: number,
  /** Damage that the node could not repair. */
  damage: v.optional(v.string()),
  /** The number of its recent repairs. */
  repairs: optionalNumber,
  /** Whether the node has waited for its disk for seconds, while other nodes made progress. */
  isDiskStalled: v.optional(v.boolean()),
  /** Whether it has transferred leadership because of its disk, and still does not keep up. */
  isDiskSlow: v.optional(v.boolean()),
  /** Absent unless free space is low. */
  lowSpace: optionalSpace,
  /** Absent unless a snapshot would not fit beside the node's own data. */
  snapshotSpace: optionalSpace,
  /** Absent unless the node needs a snapshot now, and has refused it for lack of space. */
  blockedSnapshot: optionalSpace,
  /** The databases whose -wal files grow because another program reads them; absent if none. */
  blockedCheckpoints: v.optional(v.array(v.object({ path: v.string(), walBytes: number }))),
  /** The nodes and proxies that this node refuses for their old release. */
  olderPeers: v.optional(v.array(v.string())),
  /** The nodes that have received a snapshot from this one, and fall further behind. */
  slowPeers: v.optional(v.array(number)),
  /** The connected members that this node does not reach at their address. */
  wrongAddresses: v.optional(v.array(WrongAddressSchema)),
  /** Why the cluster has stopped serving as a second cluster. */
  whyStopped: v.optional(v.string()),
  /** The other clusters that have stopped for this one, and still run. */
  secondClusters: v.optional(v.array(v.object({ clusterId: v.string(), address: v.string() }))),
  /** The limits that refuse writes: that of a database, or without `db` that of `maxmemory`. */
  exceededLimits: v.array(v.object({ db: optionalNumber, maxBytes: number })),
  /** `min-replicas-to-write`; absent unless it refuses writes. */
  unmetReplicasMin: optionalNumber,
  /** The most urgent expiry among the node's certificates, as Unix time; absent without TLS. */
  certificateExpiresMs: v.optional(v.pipe(number, v.minValue(0), v.maxValue(8.64e15))),
  /** How long before the expiry it is reported as a problem. */
  certificateNoticeMs: optionalNumber,
  /** The name of the CA, if that certificate is not the node's own. */
  certificateAuthority: v.optional(v.string()),
  /** Why clients or nodes would reject the TLS certificate in use. */
  certificateDefect: v.optional(v.string()),
  /** Why the node does not use the current content of its certificate files. */
  certificateRejection: v.optional(v.string()),
  /** Some of the users without a password, whom the node refuses from non-loopback addresses. */
  localOnlyUsers: v.optional(v.array(v.string())),
  /** The location of `--backup-to`; absent without the flag. */
  backupPlace: v.optional(v.string()),
  /** Whether it has found the leader's sample there. Absent before 0.10.0. */
  backupFinding: v.optional(v.picklist(["unchecked", "found", "missing", "unreadable"])),
  /** On the leader: the other shards whose backups it does not find there. */
  shardsNotBackedUp: v.optional(v.array(v.string())),
  /** The memory that the node can give a command, in bytes. */
  commandMemoryBytes: v.optional(v.pipe(number, v.minValue(1))),
  /** On the leader: whether it would commit a `memory` write without waiting for an fsync. */
  isMemoryPath: v.optional(v.boolean()),
  /** The version of Balsa. */
  release: v.optional(v.string()),
  consolePorts: v.optional(v.object({ httpPort: optionalNumber, httpsPort: optionalNumber })),
  stoppedServices: v.array(v.object({ name: v.string(), error: v.string() })),
});

/**
 * The leader's list of problems and its backup status. Unknown codes and backup fields are
 * accepted, because the leader may run a later release.
 */
const VerdictSchema = v.object({
  term: number,
  problems: v.array(v.object({
    code: v.string(),
    severity: v.fallback(v.picklist(["warning", "critical"]), "warning"),
    node: optionalNumber,
    message: v.string(),
    remedy: v.string(),
  })),
  /** The name of an object that the followers must find in their backup location. */
  backupSample: v.optional(v.string()),
  backup: v.optional(v.looseObject({
    place: v.string(),
    index: optionalNumber,
    ageMs: optionalNumber,
    intervalMs: optionalNumber,
    snapshotIndex: optionalNumber,
    snapshotTimeMs: optionalNumber,
    failures: optionalNumber,
    error: v.optional(v.string()),
  })),
});

const ReportSchema = v.object({ facts: NodeHealthSchema, verdict: v.optional(VerdictSchema) });

export type NodeHealth = v.InferOutput<typeof NodeHealthSchema>;
export type WrongAddress = v.InferOutput<typeof WrongAddressSchema>;
export type CertificateHealth = Pick<NodeHealth, keyof NodeHealth & `certificate${string}`>;
export type ConsolePorts = NonNullable<NodeHealth["consolePorts"]>;
/** What a node sends to all others, as JSON. Only the leader adds a verdict. */
export type HealthReport = v.InferOutput<typeof ReportSchema>;

/** Parses a report; undefined if the text is not a valid one. */
export function parseReport(json: string): HealthReport | undefined {
  return parseJson(ReportSchema, json);
}
