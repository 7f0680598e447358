import type { Clock, Timer } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import type { ConfigStore } from "../../commands/config/store.ts";
import type { ClusterStatus } from "../../commands/server/cluster_view.ts";
import type { Verification, VerifiedMember } from "../../commands/server/verification.ts";
import { memberIds } from "../../raft/membership.ts";
import type { Configuration, NodeId } from "../../raft/types.ts";
import { majorityDigest } from "../../server/cluster/digest_check.ts";
import type { RaftGroup } from "../../server/group.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import type { PeerMessages } from "../../server/peer_link.ts";
import { damageOf, DivergenceError } from "../../storage/errors.ts";
import { RecordFile } from "../../storage/record_file.ts";
import { LocalScan } from "./local_scan.ts";
import {
  decodeMessage,
  encodeMessage,
  type Report,
  REPORT_MS,
  SILENCE_MS,
  VERIFY,
  type VerifyMessage,
} from "./messages.ts";

/** The content of verify.json. */
export interface VerifyRecord {
  /** When the last verification ended, or else when the node first ran, in Unix milliseconds. */
  readonly sinceMs: number;
  readonly last?: Verification;
  /** The damage or difference that a verification found on this node. A repair clears it. */
  readonly finding?: string;
}

export const VERIFY_RECORD: RecordFile<VerifyRecord> = new RecordFile("verify.json");
/** The schedule is checked at least this often, because wall clocks are set and leaders change. */
const SCHEDULE_CHECK_MS = 60_000;
/** A damaged node stops after this delay, so that the verdict reaches the others and the client. */
const VERDICT_MS = 250;
/** A member asks for a verification this long after its start, and then at growing intervals. */
const REQUEST_MS = 1000;
/** A member delays that request while it has this many committed entries left to apply. */
const CATCHING_UP_ENTRIES = 1000;

export interface VerifierOptions {
  readonly group: Pick<
    RaftGroup,
    "identity" | "raft" | "leadership" | "versions" | "afterEntry" | "proposeEntry"
  >;
  readonly storage: NodeStorage;
  readonly peers: PeerMessages;
  readonly config: Pick<ConfigStore, "number" | "follow">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly fatal: (error: unknown) => void;
}

/**
 * Runs verifications, which compare the data of all members at one log index: see README.md. The
 * leader that begins a verification is its coordinator. Each member scans its own files and reports
 * to the coordinator, which sends the verdict to all. A member whose data are wrong stops for a
 * repair, but only if another member has good data.
 */
export class Verifier {
  readonly #options: VerifierOptions;
  readonly #self: NodeId;
  #record: VerifyRecord;
  /** The verification that this node coordinates. `isPaced` is true if its scan rate is limited. */
  #coordination: { readonly tally: Tally; readonly isPaced: boolean } | undefined;
  /** The verification in which this node scans its own files. */
  #participation:
    | {
      readonly coordinator: NodeId;
      readonly index: number;
      readonly scan: LocalScan;
      heardMs: number;
    }
    | undefined;
  #progress: Verification | undefined;
  #timer: Timer | undefined;
  /**
   * The pause before this node asks the leader for a verification of the data that it started with.
   * Infinity once no such verification is needed.
   */
  #requestDelayMs: number;
  #isStopped = false;

  constructor(options: VerifierOptions) {
    const { group, storage: { disk, directory }, peers, config, clock } = this.#options = options;
    this.#self = group.identity.nodeId;
    // This node's files may have changed while it was stopped.
    const hasOthers = memberIds(group.raft.status().configuration).length > 1;
    const canCompare = hasOthers && options.storage.ops.applied.index > 0;
    this.#requestDelayMs = canCompare ? REQUEST_MS : Infinity;
    this.#record = VERIFY_RECORD.read(disk, directory.path) ?? { sinceMs: clock.wallMs() };
    VERIFY_RECORD.write(disk, directory.path, this.#record);
    peers.on(VERIFY, (from, args) => this.#receive(from, decodeMessage(args)));
    peers.watch({
      connected: ({ nodeId }) => {
        const { last } = this.#record;
        if (last !== undefined) this.#send(nodeId, { kind: "status", verification: last });
      },
      disconnected: (node) => this.#coordination?.tally.skip(node, "it is not connected"),
    });
    config.follow("verify-interval", () => this.#scheduleTimer());
  }

  get status(): Pick<ClusterStatus, "verification" | "verifying"> {
    return { verification: this.#record.last, verifying: this.#progress };
  }

  /** Damage of this node, or a difference, that no other node could repair. */
  get finding(): string | undefined {
    return this.#record.finding;
  }

  /** On the leader: begins a verification, unless one runs at full speed. Returns its index. */
  start(bytesPerSecond?: number): number {
    const { group, clock } = this.#options;
    if (this.#coordination?.isPaced === false) return this.#coordination.tally.index;
    const { lastIndex, configuration } = group.raft.status();
    // No node has this entry yet, so each node receives the "begin" message before the entry.
    const index = lastIndex + 1;
    const timeMs = Math.floor(clock.wallMs());
    const tally = new Tally({ index, timeMs }, configuration, clock.monotonicMs());
    this.#coordination = { tally, isPaced: bytesPerSecond !== undefined };
    for (const id of memberIds(configuration)) {
      if (!this.#send(id, { kind: "begin", index, bytesPerSecond })) {
        tally.skip(id, "it is not connected");
      }
    }
    this.#publish();
    return index;
  }

  /** A snapshot or an export has found damage, and there is no other member to repair it from. */
  recordDamage({ message }: Error): void {
    this.#options.logger.error(message);
    this.#save({ ...this.#record, finding: message });
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#leave();
  }

  #send(to: NodeId, message: VerifyMessage): boolean {
    if (to !== this.#self) return this.#options.peers.send(to, encodeMessage(message));
    this.#receive(to, message);
    return true;
  }

  #receive(from: NodeId, message: VerifyMessage | undefined): void {
    if (message === undefined || this.#isStopped) return;
    const { group, config, clock } = this.#options;
    switch (message.kind) {
      case "begin":
        return this.#join(from, message.index, message.bytesPerSecond);
      case "status":
        return this.#handleStatus(from, message.verification);
      case "request":
        if (!group.leadership.isLeader || this.#coordination !== undefined) return;
        this.start(config.number("verify-rate"));
        return;
      case "report":
        if (message.index !== this.#coordination?.tally.index) return;
        this.#coordination.tally.add(from, message, clock.monotonicMs());
        if (message.result !== "running") this.#publish();
    }
  }

  /** Takes part in the verification that the node `from` coordinates. */
  #join(from: NodeId, index: number, bytesPerSecond: number | undefined): void {
    const { group, storage, clock } = this.#options;
    if (from !== this.#self) this.#coordination = undefined;
    this.#leave();
    const onEnd = (): void => void this.#send(from, scan.report());
    const scan: LocalScan = new LocalScan({ storage, clock, index, bytesPerSecond, onEnd });
    this.#participation = { coordinator: from, index, scan, heardMs: clock.monotonicMs() };
    group.afterEntry(index, () => scan.begin());
    this.#scheduleTimer();
  }

  /** On the coordinator: sends the progress or the verdict to all. */
  #publish(): void {
    const { group, peers, clock } = this.#options;
    const verification = this.#coordination?.tally.verification(clock.monotonicMs());
    if (verification === undefined) return;
    if (verification.result !== "running") this.#coordination = undefined;
    peers.broadcast(encodeMessage({ kind: "status", verification }));
    this.#handleStatus(this.#self, verification);
    // On an idle cluster, propose an entry, because the scans start only when `index` is applied.
    const needsEntry = group.raft.status().lastIndex < verification.index;
    if (needsEntry && group.leadership.isLeader) group.proposeEntry();
  }

  /** Handles the progress or the verdict of a verification, whether or not this node took part. */
  #handleStatus(from: NodeId, verification: Verification): void {
    const { clock } = this.#options;
    const participation = this.#participation;
    const { index, result } = verification;
    if (participation?.index !== index || participation.coordinator !== from) {
      if (result === "running" || index <= (this.#record.last?.index ?? 0)) return;
      this.#save({ ...this.#record, sinceMs: verification.timeMs, last: verification });
    } else if (result === "running") {
      participation.heardMs = clock.monotonicMs();
      this.#progress = verification;
    } else {
      this.#leave();
      this.#conclude(verification, participation.scan.damage);
    }
  }

  /**
   * Records the verdict. If this node's data are wrong and can be repaired, stops it for the
   * repair.
   */
  #conclude(verification: Verification, damage: unknown): void {
    const { group, clock, logger, fatal } = this.#options;
    const { index, result, members } = verification;
    const own = members.find(({ id }) => id === this.#self);
    const hasOwnResult = own !== undefined && own.result !== "unverified";
    const finding = hasOwnResult ? own.detail || undefined : this.#record.finding;
    logger[result === "ok" ? "info" : "warn"]("verification ended", { index, result, finding });
    this.#save({ sinceMs: clock.wallMs(), last: verification, finding });
    // The members with good data. They agree, so all get the same placeholder as their digest.
    const intact = new Map(members.flatMap(({ id, result }) => result === "ok" ? [[id, 0]] : []));
    // Stop asking for a verification once this node has a result. An "ok" counts only if another
    // member agrees.
    if (hasOwnResult && (own.result !== "ok" || intact.size > 1)) this.#requestDelayMs = Infinity;
    // A node with a damaged log must rejoin as a new member, which only a majority can admit.
    const canRepair = damageOf(damage)?.kind === "log"
      ? majorityDigest(intact, group.raft.status().configuration) !== undefined
      : intact.size > 0;
    const error = own?.result === "differs" ? new DivergenceError(index) : damage;
    if (error === undefined || !canRepair) return;
    clock.after(VERDICT_MS, () => this.#isStopped || fatal(error));
  }

  #leave(): void {
    this.#participation?.scan.stop();
    this.#participation = this.#progress = undefined;
  }

  #save(record: VerifyRecord): void {
    const { storage: { disk, directory }, fatal } = this.#options;
    this.#record = record;
    try {
      VERIFY_RECORD.write(disk, directory.path, record);
    } catch (error) {
      fatal(error);
    }
  }

  /** Sets the one timer: for the next report, or else for a request or the schedule. */
  #scheduleTimer(): void {
    const { clock, config } = this.#options;
    const intervalMs = 1000 * config.number("verify-interval");
    const isBusy = this.#participation !== undefined || this.#coordination !== undefined;
    this.#timer?.cancel();
    if (this.#isStopped || (!isBusy && intervalMs === 0)) return;
    const idleMs = Math.min(intervalMs, SCHEDULE_CHECK_MS, this.#requestDelayMs);
    this.#timer = clock.after(isBusy ? REPORT_MS : idleMs, () => {
      if (isBusy) this.#report();
      else if (this.#requestDelayMs !== Infinity) this.#requestVerification();
      else this.#startIfDue(intervalMs);
      this.#scheduleTimer();
    });
  }

  #report(): void {
    this.#publish();
    if (this.#participation === undefined) return;
    const { coordinator, scan, heardMs } = this.#participation;
    if (this.#options.clock.monotonicMs() - heardMs > SILENCE_MS) this.#leave();
    else this.#send(coordinator, scan.report());
  }

  /**
   * Asks the leader for a verification, unless this node lags so far that it would miss the index.
   */
  #requestVerification(): void {
    const { leader, commit, applied, configuration } = this.#options.group.raft.status();
    if (memberIds(configuration).length === 1) this.#requestDelayMs = Infinity;
    else if (leader !== 0 && commit - applied < CATCHING_UP_ENTRIES) {
      this.#requestDelayMs = Math.min(2 * this.#requestDelayMs, SCHEDULE_CHECK_MS);
      this.#send(leader, { kind: "request" });
    }
  }

  #startIfDue(intervalMs: number): void {
    const { group, config, clock } = this.#options;
    // Use the absolute difference, because the wall clock may have been set back.
    const isDue = Math.abs(clock.wallMs() - this.#record.sinceMs) >= intervalMs;
    if (isDue && group.leadership.isLeader) this.start(config.number("verify-rate"));
  }
}

type Outcome = Omit<Report, "kind" | "index">;

/**
 * Gathers the members' reports of one verification on its coordinator. A member's data count as
 * wrong only if its digest differs from one that a majority of the voters shares.
 */
class Tally {
  readonly index: number;
  readonly #timeMs: number;
  readonly #configuration: Configuration;
  readonly #reports = new Map<NodeId, Outcome & { readonly heardMs: number }>();

  /** `timeMs` is Unix time, and `nowMs` monotonic time, as in all methods. */
  constructor(
    { index, timeMs }: Pick<Verification, "index" | "timeMs">,
    configuration: Configuration,
    nowMs: number,
  ) {
    this.index = index;
    this.#timeMs = timeMs;
    this.#configuration = configuration;
    for (const id of memberIds(configuration)) {
      this.#reports.set(id, { result: "running", percent: 0, detail: "", heardMs: nowMs });
    }
  }

  /** Takes a report, unless the member has a result already. */
  add(id: NodeId, outcome: Outcome, nowMs: number): void {
    if (this.#reports.get(id)?.result !== "running") return;
    this.#reports.set(id, { ...outcome, heardMs: nowMs });
  }

  /** Stops waiting for a member. */
  skip(id: NodeId, detail: string): void {
    this.add(id, { result: "unverified", percent: 0, detail }, /* nowMs */ 0);
  }

  /** The progress, or the verdict once all members have a result. */
  verification(nowMs: number): Verification {
    const digests = new Map<NodeId, number>();
    for (const [id, { heardMs, digest }] of this.#reports) {
      if (nowMs - heardMs > SILENCE_MS) this.skip(id, "it does not respond");
      if (digest !== undefined) digests.set(id, digest);
    }
    const isRunning = [...this.#reports.values()].some(({ result }) => result === "running");
    const isDisputed = !isRunning && new Set(digests.values()).size > 1;
    const majority = majorityDigest(digests, this.#configuration);
    const members = [...this.#reports].map(([id, report]): VerifiedMember => {
      const { result, percent, detail, digest } = report;
      const isSuspect = isDisputed && digest !== undefined && digest !== majority;
      if (!isSuspect) return { id, result, percent, detail };
      return majority === undefined
        ? { id, percent, result: "undecided", detail: "the data differ, and no majority agrees" }
        : { id, percent, result: "differs", detail: "its data differ from those of a majority" };
    });
    const notOk = members.filter(({ result }) => result !== "ok");
    const hasFailed = notOk.some(({ result }) => result !== "unverified");
    let result: Verification["result"] = "ok";
    if (isRunning) result = "running";
    else if (hasFailed) result = "failed";
    else if (notOk.length > 0) result = "incomplete";
    return { index: this.index, timeMs: this.#timeMs, result, members };
  }
}
