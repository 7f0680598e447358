import { Buffer } from "node:buffer";
import * as v from "valibot";
import type { Message, NodeId } from "../../raft/types.ts";
import { isDiskFull } from "../../storage/files.ts";
import type { RaftLog } from "../../storage/log/raft_log.ts";
import type { PeerRecord } from "../../storage/log/types.ts";
import type { PeerIdentity } from "../../transport/handshake.ts";
import { CountSchema, parseJson } from "../../transport/json.ts";

const REMEDY = "if the other nodes have a leader without it, wipe it and let it join again";

const RecordSchema = v.strictObject({
  incarnation: CountSchema,
  run: CountSchema,
  term: CountSchema,
  match: CountSchema,
});
const RecordsSchema = v.record(v.string(), RecordSchema);

/** The part of the log's store that keeps these records durable. */
export type PeerRecordStore = Pick<
  RaftLog,
  "identity" | "peerRecords" | "setPeerRecords" | "betweenAppends"
>;

/**
 * This node's records of the history of other nodes. A node that comes back with less than it once
 * had is refused, because a data directory restored from a copy is missing votes and entries on
 * which others relied.
 *
 * Two checks detect a copy:
 * 1. Each run of a process draws a random number, and keeps the numbers of its former runs. If a
 *    node does not know a run that this node has met, that run had a newer data directory.
 * 2. A node must still have the last term that it reported, and the entries that it acknowledged in
 *    that term.
 *
 * Nodes exchange these records, because only a leader receives acknowledgements.
 */
export class PeerMemory {
  readonly #log: PeerRecordStore;
  readonly #records = new Map<NodeId, PeerRecord>();
  #isLoaded = false;
  /** Whether the records in memory are newer than the durable ones. */
  #isDirty = false;

  constructor(log: PeerRecordStore) {
    this.#log = log;
  }

  /**
   * Returns why a node is refused; undefined if the node still has everything that is recorded
   * about it. An incarnation counts a node's starts. `appliedIncarnation` is the one in the node's
   * latest command that was applied here.
   */
  refusal(remote: PeerIdentity, appliedIncarnation: number): string | undefined {
    const { nodeId } = remote;
    const staleCopy = `node ${nodeId} has run since this copy of its data directory was made: ` +
      REMEDY;
    if (remote.incarnation < appliedIncarnation) return staleCopy;
    const known = this.#loadedRecords().get(nodeId);
    if (known === undefined) return undefined;
    if (remote.incarnation < known.incarnation) return staleCopy;
    // `runs` lists one run for each start, latest first. If the recorded run is too old to be
    // listed, only the term and the log are compared.
    const reportedRun = remote.runs[remote.incarnation - known.incarnation] ?? known.run;
    if (reportedRun !== known.run) return staleCopy;
    // The node is the same process as before. Do not compare its term and log, because its
    // handshake may be older than its latest messages.
    if (remote.runs[0] === known.run) return undefined;
    const isBehind = remote.term < known.term ||
      (remote.term === known.term && remote.lastIndex < known.match);
    if (!isBehind) return undefined;
    const { term, lastIndex } = remote;
    return `node ${nodeId} is at entry ${lastIndex} of term ${term}, but was at ` +
      `${known.match} of term ${known.term}: its data directory is an old copy; ` +
      REMEDY;
  }

  /** Durably records the current run of an accepted node, before any of its messages is handled. */
  recordRun({ nodeId, incarnation, runs }: PeerIdentity): void {
    const records = this.#loadedRecords();
    const known = records.get(nodeId);
    const run = runs[0] ?? 0;
    if (known?.run === run && known.incarnation === incarnation) return;
    records.set(nodeId, { term: 0, match: 0, ...known, incarnation, run });
    this.#write();
  }

  /**
   * Updates the sender's term and acknowledged index from a Raft message. A message reveals only
   * what is durable on its sender.
   */
  recordMessage(message: Message): void {
    const { type, from, term } = message;
    // A pre-vote names a term that may never begin.
    if ((type === "vote" || type === "vote_response") && message.preVote) return;
    const known = this.#records.get(from);
    if (known === undefined || term < known.term) return;
    if (term > known.term) {
      known.term = term;
      known.match = 0;
      this.#isDirty = true;
    }
    const isAcknowledgement = type === "install_snapshot_response" ||
      (type === "append_response" && message.success);
    if (!isAcknowledgement || message.index <= known.match) return;
    known.match = message.index;
    this.#isDirty = true;
  }

  /** Persists the records when a node disconnects, because it may be away for a long time. */
  onPeerLost(): void {
    this.#log.betweenAppends(this.#writeIfDirty);
  }

  readonly #writeIfDirty = (): void => {
    if (this.#isDirty) this.#write();
  };

  /** Encodes the records for other nodes. */
  encode(): Buffer {
    return Buffer.from(JSON.stringify(Object.fromEntries(this.#loadedRecords())));
  }

  /** Adopts a peer's records of `members` where they are newer. */
  learn(payload: Buffer, members: ReadonlySet<NodeId>): void {
    const records = this.#loadedRecords();
    let hasChanged = false;
    // Ignore an invalid payload, so that a peer cannot cause an error.
    for (const [key, reported] of Object.entries(parseJson(RecordsSchema, payload) ?? {})) {
      const id = Number(key);
      const known = records.get(id);
      if (!members.has(id) || (known !== undefined && !isLater(reported, known))) continue;
      records.set(id, reported);
      hasChanged = true;
    }
    if (hasChanged) this.#write();
  }

  /** Drops the records of all non-members. The id of a removed node is never used again. */
  retainOnly(members: ReadonlySet<NodeId>): void {
    const records = this.#loadedRecords();
    const gone = [...records.keys()].filter((id) => !members.has(id));
    for (const id of gone) records.delete(id);
    if (gone.length > 0) this.#write();
  }

  /** The records, loaded from the log if they are of this node's cluster. */
  #loadedRecords(): Map<NodeId, PeerRecord> {
    const { identity, peerRecords } = this.#log;
    if (this.#isLoaded || identity === undefined) return this.#records;
    this.#isLoaded = true;
    if (peerRecords.clusterId !== identity.clusterId) return this.#records;
    for (const [id, record] of Object.entries(peerRecords.nodes)) {
      this.#records.set(Number(id), { ...record });
    }
    return this.#records;
  }

  #write(): void {
    const { identity } = this.#log;
    if (identity === undefined) return;
    try {
      const nodes = Object.fromEntries(this.#records);
      this.#log.setPeerRecords({ clusterId: identity.clusterId, nodes });
      this.#isDirty = false;
    } catch (error) {
      // With a full disk, the records stay in memory until the next change writes them.
      if (!isDiskFull(error)) throw error;
      this.#isDirty = true;
    }
  }
}

function isLater(a: PeerRecord, b: PeerRecord): boolean {
  if (a.incarnation !== b.incarnation) return a.incarnation > b.incarnation;
  if (a.run !== b.run) return false;
  return a.term > b.term || (a.term === b.term && a.match > b.match);
}
