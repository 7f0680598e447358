import * as v from "valibot";
import { toBuffer } from "../../base/bytes.ts";
import { sleep } from "../../base/clock.ts";
import { errnoOf } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { decodeConfiguration, isReplica } from "../../raft/membership.ts";
import type { Configuration, NodeId } from "../../raft/types.ts";
import type { ServeConfig } from "../../server/config.ts";
import type { NodeStorage, StorageOutside } from "../../server/node_storage.ts";
import { STATE_VERSION_NEWEST } from "../../state_versions.ts";
import { crashPoint } from "../../storage/crash_point.ts";
import type { DataDirectory } from "../../storage/data_directory.ts";
import {
  type Damage,
  damageOf,
  type LostEntries,
  StorageFormatError,
} from "../../storage/errors.ts";
import { readAppliedState } from "../../storage/flush/tables.ts";
import { lastConfiguration } from "../../storage/log/configuration.ts";
import { openRaftLog, type RaftLog } from "../../storage/log/raft_log.ts";
import { logWitnessFile, readLogWitness } from "../../storage/log/witness.ts";
import {
  DAMAGE_HISTORY,
  type DamageHistory,
  MEMBERSHIP,
  type Membership,
} from "../../storage/repair_records.ts";
import { DiskReserve } from "../../storage/reserve.ts";
import { SnapshotStore } from "../../storage/snapshots/store.ts";
import { type SqliteDriver, SqliteError } from "../../storage/sqlite/types.ts";
import { checkLog } from "../../storage/verify/at_start.ts";
import { Inspection } from "../../storage/verify/inspection.ts";
import { reachableAt } from "../../transport/address.ts";
import type { PeerIdentity } from "../../transport/handshake.ts";
import { OTHER_CLUSTER, Peers } from "../../transport/peers.ts";
import type { Outside } from "../outside.ts";
import { JoinTargets } from "../peers/join_targets.ts";
import { AnswerSchema } from "../peers/questions.ts";
import { answerRequests, PeerRequests } from "../peers/requests.ts";
import { hasKeys, PeerSecrets } from "../peers/secrets.ts";
import { SnapshotIntake } from "../snapshot_transfer/intake.ts";
import { metaOf } from "../snapshot_transfer/snapshots.ts";
import { VERIFY_RECORD } from "../verify/verifier.ts";
import {
  clearDamagedFolder,
  keepFiles,
  lostWritesFolder,
  MEMBER_FILES,
  missingBytes,
  moveToDamagedFolder,
  STATE_FILES,
} from "./aside.ts";

const RETRY_MS = 250;
/** A repair that makes no progress logs the reason after this time. */
const FIRST_NOTICE_MS = 3000;
/** The interval between further such log lines. */
const NOTICE_MS = 30_000;
const REPAIRING = "the node is repairing damaged data";
/** The number of past repairs that damage.json keeps. */
const REPAIRS_KEPT = 10;
const FRAME_PAYLOAD_BYTES_MAX = 2 * 1024 * 1024;

export interface RepairOptions {
  readonly config: ServeConfig;
  readonly driver: SqliteDriver;
  readonly outside:
    & Pick<Outside, "clock" | "entropy" | "net" | "names">
    & Pick<StorageOutside, "disk" | "logSalt" | "openDirectory">;
  readonly logger: Logger;
  readonly signal?: AbortSignal;
}

/** The advice for an operator if no other node has the data. */
export function remedies(directory: string): string {
  return "restore a backup (balsa restore), or copy what is readable with " +
    `balsa salvage --data ${directory} --to NEW`;
}

/**
 * Repairs the closed data directory of a member from the other members, and waits until that is
 * possible: see README.md. Rejects immediately, with the remedies, if there are no other members.
 */
export async function repair(damage: Damage, options: RepairOptions): Promise<void> {
  const { config: { dataDirectory, join }, driver, outside } = options;
  const directory = outside.openDirectory(driver, dataDirectory);
  try {
    if (damage.kind === "rollback") return recordRollback(damage, directory.path, options);
    const membership = MEMBERSHIP.read(outside.disk, dataDirectory) ??
      Inspection.run(driver, outside.disk, directory, (files) => findMembership(files, join));
    if (membership === undefined || membership.others.length === 0) {
      throw new Error(
        `${damage.message}. No other member is known, and the files stay in place: ` +
          remedies(dataDirectory),
      );
    }
    MEMBERSHIP.write(outside.disk, dataDirectory, membership);
    await new Repair(damage, { ...options, membership, directory }).run();
  } finally {
    directory.close();
  }
}

/**
 * Handles a rollback, in which the cluster has lost entries that this node applied but had not
 * synced. No file needs repair, because the restart drops what was only in memory. The loss is
 * recorded, so that the node reports it once it runs.
 */
function recordRollback(damage: Damage, directory: string, options: RepairOptions): void {
  const { message, lost } = damage;
  const { outside: { disk }, logger } = options;
  logger.warn(`${message}. This node closes its connections, and restarts from its disk`);
  const history = DAMAGE_HISTORY.read(disk, directory) ?? { repairs: [] };
  if (lost !== undefined) DAMAGE_HISTORY.write(disk, directory, { ...history, unreported: lost });
}

/** A node that has given up its identity joins its former cluster, and never founds another. */
export function configToRejoin(config: ServeConfig, storage: NodeStorage): ServeConfig {
  const membership = MEMBERSHIP.read(storage.disk, storage.directory.path);
  if (storage.log.identity !== undefined || membership === undefined) return config;
  const join = [...new Set([...membership.others, ...config.join])];
  return { ...config, join, bootstrapExpect: 0, replica: membership.isReplica };
}

type RepairContext = RepairOptions & {
  readonly membership: Membership;
  readonly directory: DataDirectory;
};

/**
 * One repair of a stopped member. The node exchanges no Raft messages meanwhile.
 * - If its state is damaged, the node replaces state.db with another member's snapshot, and keeps
 *   its identity, term and vote.
 * - If its log is damaged, or conflicts with that of a majority (a fork), the node gives up its
 *   identity and joins as a new member. It discards its files only after a leader has confirmed a
 *   majority without it.
 */
class Repair {
  readonly #damage: Damage;
  readonly #context: RepairContext;
  readonly #requests: PeerRequests;
  readonly #targets: JoinTargets;
  /** For each address: why that member has not helped. */
  readonly #refusals = new Map<string, string>();
  /** The address of each member that has dialed this node. It may have moved since the damage. */
  readonly #callers = new Map<NodeId, string>();
  #peers: Peers;
  #log: RaftLog | undefined;
  #intake: SnapshotIntake | undefined;
  #failure: unknown;
  #noticeAtMs: number;

  constructor(damage: Damage, context: RepairContext) {
    const { config, outside, logger } = this.#context = context;
    this.#damage = damage;
    this.#peers = this.#makePeers(config.peerPort);
    this.#requests = new PeerRequests(() => this.#peers, outside.clock, logger);
    this.#targets = new JoinTargets(config, outside);
    this.#noticeAtMs = outside.clock.monotonicMs() + FIRST_NOTICE_MS;
  }

  async run(): Promise<void> {
    const { outside: { disk, clock }, directory: { path }, logger } = this.#context;
    const damage = this.#damage;
    logger.error(`${damage.message}. This node stops serving, and recovers from the others`);
    try {
      const mustLeave = damage.kind === "log" || damage.kind === "fork";
      const keptIn = await (mustLeave ? this.#leave() : this.#replaceState());
      const verifyRecord = VERIFY_RECORD.read(disk, path);
      if (verifyRecord) VERIFY_RECORD.write(disk, path, { ...verifyRecord, finding: undefined });
      const { repairs: earlierRepairs, unreported } = this.#history;
      // After a fork, nothing is wrong with this node's disk.
      const repairs = damage.kind === "fork"
        ? earlierRepairs
        : [...earlierRepairs, { ...damage, atMs: clock.wallMs() }];
      const history = { unreported, repairs: repairs.slice(-REPAIRS_KEPT) };
      if (!DAMAGE_HISTORY.write(disk, path, history)) {
        DAMAGE_HISTORY.remove(disk, path);
        disk.syncDirectory(path);
      }
      const what = mustLeave ? "joining as a new member" : "state.db is replaced";
      const field = damage.kind === "fork" ? "keptFiles" : "damagedFiles";
      logger.warn(`repair: ${what}`, { [field]: keptIn ?? "deleted for lack of space" });
    } finally {
      this.#intake?.stop();
      this.#peers.stop();
      this.#log?.abandon();
    }
  }

  get #history(): DamageHistory {
    const { outside: { disk }, directory } = this.#context;
    return DAMAGE_HISTORY.read(disk, directory.path) ?? { repairs: [] };
  }

  /**
   * Records in damage.json that a repair is pending, so that later starts do not serve the damaged
   * files. Returns false if the disk is full.
   */
  #markPending(): boolean {
    const { outside: { disk }, directory } = this.#context;
    return DAMAGE_HISTORY.write(disk, directory.path, { ...this.#history, pending: this.#damage });
  }

  /**
   * Records in members.json the addresses at which this node will ask to join again. Returns false
   * if the disk is full.
   */
  #recordMembership(nodeId: NodeId): boolean {
    const { outside: { disk }, directory, membership } = this.#context;
    return MEMBERSHIP.write(disk, directory.path, { ...membership, nodeId, others: this.#others });
  }

  /** The known addresses of the other members, without those of --join. */
  get #others(): string[] {
    return [...new Set([...this.#context.membership.others, ...this.#callers.values()])];
  }

  /**
   * Leaves the cluster. The node discards its votes and entries, so its id must never be used
   * again. Returns the folder that keeps its files; undefined if they were deleted.
   */
  async #leave(): Promise<string | undefined> {
    const { outside: { disk }, directory: { path }, membership } = this.#context;
    const { kind, lost } = this.#damage;
    if (this.#history.pending?.kind !== kind) {
      // A node that has left already has the id 0: see the end of this method.
      const isMember = membership.nodeId !== 0;
      if (lost !== undefined) await this.#reportAndAwaitSpace(lost);
      for (;;) {
        const mayLeave = !isMember || await this.#hasMajority();
        const isRecorded = mayLeave && this.#recordMembership(membership.nodeId) &&
          this.#markPending();
        if (isRecorded) break;
        await this.#pauseAndWarn();
      }
    }
    crashPoint("repair_decided");
    const folder = lost && lostWritesFolder(path, lost);
    if (folder !== undefined) keepFiles(disk, path, folder);
    const keptIn = folder ?? moveToDamagedFolder(disk, path, MEMBER_FILES);
    crashPoint("repair_set_aside");
    while (!this.#recordMembership(/* nodeId */ 0)) await this.#pauseAndWarn();
    return keptIn;
  }

  /**
   * Reports the loss to the cluster. Resolves once a new copy of the data fits beside this node's
   * files.
   */
  async #reportAndAwaitSpace(lost: LostEntries): Promise<void> {
    const { outside: { disk }, directory: { path }, membership } = this.#context;
    const folder = lostWritesFolder(path, lost);
    const request = { kind: "lost", id: membership.nodeId, ...lost, folder };
    for (let isReported = false; !isReported;) {
      for (const address of await this.#addresses()) {
        isReported ||= await this.#ask(address, request);
      }
      if (!isReported) await this.#pauseAndWarn();
    }
    for (;;) {
      const bytes = missingBytes(disk, path, MEMBER_FILES, /* copies */ 1);
      if (bytes === 0) return;
      await this.#pauseAndWarn(
        `The node keeps its files, and rejoins when ${bytes} more bytes are free`,
      );
    }
  }

  /**
   * Replaces state.db. Term, vote and the entries after the snapshot stay, so all of the node's
   * votes and acknowledgements remain valid. Returns the folder of the old files, if they are kept.
   */
  async #replaceState(): Promise<string | undefined> {
    const { outside: { disk, clock, logSalt }, directory, driver, logger } = this.#context;
    this.#markPending();
    Inspection.run(driver, disk, directory, checkLog);
    const reserve = new DiskReserve(disk, directory.path);
    const witness = logWitnessFile(disk, directory.path);
    const logOptions = { disk, reserve, witness, salt: logSalt, isChecked: true };
    const log = this.#log = openRaftLog(driver, directory.logPath, logOptions);
    const store = new SnapshotStore(directory.snapshotsPath, disk);
    store.discard();
    const fatal = (error: unknown): void => void (this.#failure ??= error);
    const intake = this.#intake = new SnapshotIntake({ store, clock, logger, fatal });
    await this.#listen();
    const after = log.snapshot.index;
    const isReceived = (): boolean => store.current !== undefined && store.current.index >= after;
    do {
      intake.resume();
      await this.#fetchSnapshot(after, isReceived);
      await intake.pause();
    } while (!isReceived());
    // A snapshot has only committed entries, so any member's may take the place of the log.
    const snapshot = metaOf(store.current!);
    if (log.term(snapshot.index) === snapshot.term) log.compact(snapshot);
    else log.reset(snapshot);
    crashPoint("repair_decided");
    const keptIn = moveToDamagedFolder(disk, directory.path, STATE_FILES);
    crashPoint("repair_set_aside");
    store.install(directory.statePath);
    return keptIn;
  }

  /** Asks each member in turn for a snapshot, until one has sent it. */
  async #fetchSnapshot(after: number, isReceived: () => boolean): Promise<void> {
    const { outside: { disk }, directory } = this.#context;
    const { nodeId: id, address } = this.#identity();
    for (const donor of await this.#addresses()) {
      while (!isReceived() && await this.#ask(donor, { kind: "state", id, address, after })) {
        await this.#pause();
      }
      if (isReceived()) return;
      // If the snapshot does not fit beside the damaged state.db, delete that file, but only if a
      // majority works without this node.
      if (this.#intake?.refusedOffer !== undefined && await this.#hasMajority()) {
        moveToDamagedFolder(disk, directory.path, STATE_FILES);
        clearDamagedFolder(disk, directory.path);
      }
    }
    await this.#pauseAndWarn();
  }

  /** Whether a majority of the voters works without this node. */
  async #hasMajority(): Promise<boolean> {
    const request = { kind: "majority", id: this.#context.membership.nodeId };
    const answers = (await this.#addresses()).map((address) => this.#ask(address, request));
    return (await Promise.all(answers)).includes(true);
  }

  async #addresses(): Promise<string[]> {
    await this.#targets.refresh();
    const all = new Set([...this.#others, ...this.#targets.known]);
    return [...all].filter((address) => address !== this.#identity().address);
  }

  /** Returns whether the member has granted the request. Records the reason for a refusal. */
  async #ask(address: string, request: object): Promise<boolean> {
    const onFailure = (reason: string): void => void this.#refusals.set(address, reason);
    const answer = await this.#requests.ask(address, request, { onFailure });
    if (!v.is(AnswerSchema, answer)) return false;
    if (answer.ok) return true;
    // An older release does not know the request, and answers with its schema's error message.
    onFailure(answer.error.startsWith("Invalid") ? "upgrade it first" : answer.error);
    return false;
  }

  /**
   * Pauses before a retry, and logs `reason` from time to time. The default reason is that no
   * member has helped. From the first notice on, the node listens in any case, because members that
   * have moved can only be found when they dial it.
   */
  async #pauseAndWarn(reason?: string): Promise<void> {
    const { outside: { clock }, config, logger } = this.#context;
    if (clock.monotonicMs() >= this.#noticeAtMs) {
      this.#noticeAtMs = clock.monotonicMs() + NOTICE_MS;
      reason ??= "The repair waits for the other members. If they are lost or damaged too, " +
        `stop this node and ${remedies(config.dataDirectory)}`;
      logger.error(
        `${this.#damage.message}. ${reason}`,
        { members: [...this.#refusals].map((each) => each.join(": ")).join("; ") },
      );
      if (this.#peers.port === 0) await this.#listen();
    }
    await this.#pause();
  }

  async #pause(): Promise<void> {
    await sleep(this.#context.outside.clock, RETRY_MS);
    this.#context.signal?.throwIfAborted();
    if (this.#failure !== undefined) throw this.#failure;
  }

  async #listen(): Promise<void> {
    try {
      await this.#peers.listen();
    } catch (error) {
      if (this.#context.config.isPeerPortFixed || errnoOf(error) !== "EADDRINUSE") throw error;
      this.#peers = this.#makePeers(/* any free port */ 0);
      await this.#peers.listen();
    }
  }

  #identity(): PeerIdentity {
    const { config: { advertise, peerHost, peerPort }, membership: { clusterId, nodeId } } =
      this.#context;
    const log = this.#log;
    return {
      ...log?.identity ?? { clusterId, nodeId, incarnation: 0, runs: [] },
      term: log?.hardState.term ?? 0,
      lastIndex: log?.lastIndex ?? 0,
      address: reachableAt(advertise, peerHost, this.#peers.port || peerPort),
      knows: STATE_VERSION_NEWEST,
    };
  }

  /**
   * Creates the peer connections of a repair. They carry no Raft messages, so the node takes part
   * in no election and no commit.
   */
  #makePeers(port: number): Peers {
    const { config, outside, logger, membership } = this.#context;
    const ignore = (): void => {};
    return new Peers({
      ...outside,
      host: config.peerHost,
      port,
      secrets: new PeerSecrets({
        config,
        disk: outside.disk,
        directory: config.dataDirectory,
        // The version of the damaged data is unknown. A node of 0.9.0 has no key.
        mayBeOld: () => !hasKeys(outside.disk, config.dataDirectory),
      }),
      payloadBytesMax: FRAME_PAYLOAD_BYTES_MAX,
      logger,
      local: () => this.#identity(),
      refuse: ({ clusterId, nodeId, address }, purpose) => {
        if (clusterId !== membership.clusterId) return OTHER_CLUSTER;
        if (purpose === "messages") this.#callers.set(nodeId, address);
        const isWanted = purpose === "request" ||
          (purpose === "snapshot" && this.#intake !== undefined);
        return isWanted ? undefined : REPAIRING;
      },
      onAccepted: (connection) =>
        connection.purpose === "snapshot"
          ? this.#intake!.accept(connection)
          : answerRequests(connection, () => Promise.resolve({ ok: false, error: REPAIRING })),
      mayBeNew: () => false,
      pingPayload: () => new Uint8Array(),
      onConnected: ignore,
      onDisconnected: ignore,
      onPing: ignore,
      onMessage: ignore,
    });
  }
}

/**
 * Reconstructs a damaged members.json from the other files. If no file lists the members, the
 * addresses of `join` are used.
 */
function findMembership(files: Inspection, join: readonly string[]): Membership | undefined {
  const log = ifReadable(() => files.openLog());
  const identity = readLogWitness(files.disk, files.directory.path) ?? log?.identity;
  if (!identity?.nodeId) return undefined;
  const { clusterId, nodeId, incarnation } = identity;
  const configuration = ifReadable(() => log && lastConfiguration(log)) ??
    ifReadable(() => appliedConfiguration(files));
  const others = configuration === undefined ? join : Object.entries(configuration.addresses)
    .filter(([id, address]) => Number(id) !== nodeId && address !== "")
    .map(([, address]) => address);
  return {
    clusterId,
    nodeId,
    incarnation,
    knows: STATE_VERSION_NEWEST,
    isReplica: configuration !== undefined && isReplica(configuration, nodeId),
    others,
  };
}

function appliedConfiguration(files: Inspection): Configuration | undefined {
  const sql = files.openState();
  const encoded = sql && readAppliedState(sql).configuration;
  return encoded ? decodeConfiguration(toBuffer(encoded)) : undefined;
}

function ifReadable<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    const isFileError = error instanceof SqliteError || error instanceof StorageFormatError;
    if (!isFileError && damageOf(error) === undefined) throw error;
    return undefined;
  }
}
