import type { NodeId, PeerStatus, RaftOptions } from "./types.ts";

/** The number of in-flight appends up to which `widen` may grow the window of a distant node. */
const INFLIGHT_FAR_MAX = 64;
/**
 * From this many bytes in flight, a peer has a backlog: a further append may take much longer to
 * arrive than a heartbeat.
 */
const BACKLOG_BYTES = 16 * 1024;

/**
 * What the leader knows about one node.
 *
 * - `probe`: the leader does not know up to where the logs match, and sends one append at a time.
 * - `replicate`: the leader sends appends without waiting for answers, up to the window's size.
 * - `snapshot`: the node needs compacted entries and gets no appends until it has a snapshot.
 */
export class Progress {
  readonly id: NodeId;
  state: PeerStatus["state"] = "probe";
  /** All entries up to this index are durable on the node and match the leader's log. */
  match = 0;
  /**
   * Like `match`, but includes entries that are only in the node's memory. A restart of the node
   * may lower it.
   */
  received = 0;
  /** The index of the next entry to send. */
  next: number;
  /** In `probe`: an append is in flight. A response to it or to a heartbeat ends the pause. */
  paused = false;
  /** Messages may have been lost, so the leader sends an append even if it has no entries. */
  nudged = false;
  /**
   * Whether a heartbeat response may set `nudged`. Only periodic heartbeats set this flag.
   * Otherwise every read round during writes would cause an extra append.
   */
  mayNudge = true;
  /**
   * In `snapshot`: the first heartbeat round after the caller reported the transfer done, or 0. A
   * response to that round shows that the node is no longer installing the snapshot.
   */
  snapshotRound = 0;
  /** The largest commit index sent to this node. */
  commitSent = 0;
  /** The largest memory commit index (`RaftLog.memoryCommit`) sent to this node. */
  memoryCommitSent = 0;
  /** The largest commit index sent to this node in a heartbeat. */
  heartbeatCommit = 0;
  /** The latest heartbeat round (read_index.ts) that this node has answered. */
  roundAcked = 0;
  /** The latest round in which this node was sent a heartbeat. */
  roundAsked = 0;
  /**
   * Whether the next read round goes to this node immediately. Set if the node was in the quorum
   * that answered the latest round. The other voters are asked only after a delay.
   */
  isPrompt = true;
  /** Until this time, the node replicates from another node and not from the leader. */
  fedUntilMs = -Infinity;
  /** When this node was last heard from, in milliseconds. */
  heardMs: number;

  /** A ring buffer with the last index of each in-flight append. */
  readonly #window: number[];
  /** The size of each in-flight append in bytes, at the same positions as in `#window`. */
  readonly #sizes: number[];
  #windowHead = 0;
  #windowCount = 0;
  /** The bytes in flight. In `probe`: the size of the last probe that had entries. */
  #windowBytes = 0;
  /** The current limit on in-flight appends. */
  #limit: number;
  /** The configured limit on in-flight appends, to which `#limit` returns as the window drains. */
  readonly #configuredLimit: number;
  readonly #bytesMax: number;

  constructor(
    id: NodeId,
    next: number,
    nowMs: number,
    { inflightMax, appendBytesMax }: Pick<RaftOptions, "inflightMax" | "appendBytesMax">,
  ) {
    this.id = id;
    this.next = next;
    this.heardMs = nowMs;
    this.#limit = this.#configuredLimit = inflightMax;
    this.#bytesMax = inflightMax * appendBytesMax;
    this.#window = new Array<number>(Math.max(inflightMax, INFLIGHT_FAR_MAX)).fill(0);
    this.#sizes = this.#window.slice();
  }

  get inflight(): number {
    return this.#windowCount;
  }

  /** Whether a further append would wait behind many bytes. */
  get hasBacklog(): boolean {
    return this.#windowBytes >= BACKLOG_BYTES;
  }

  get inflightFull(): boolean {
    return this.#windowCount >= this.#limit;
  }

  /**
   * Allows one more in-flight append if the window is full. Call it regularly, so that a distant
   * node gets entries every few milliseconds instead of once per round trip. The window grows only
   * while it is below its byte limit, so the follower needs no more memory.
   */
  widen(): void {
    if (this.mayWiden) this.#limit++;
  }

  get mayWiden(): boolean {
    return this.inflightFull && this.#windowBytes < this.#bytesMax &&
      this.#limit < this.#window.length;
  }

  /** Whether the leader must wait before it sends another append. */
  get isPaused(): boolean {
    if (this.state === "probe") return this.paused;
    return this.state === "snapshot" || this.inflightFull;
  }

  #reset(state: PeerStatus["state"]): void {
    this.state = state;
    this.received = this.match;
    this.paused = false;
    this.nudged = false;
    this.snapshotRound = 0;
    this.#windowHead = 0;
    this.#windowCount = 0;
    this.#windowBytes = 0;
    this.#limit = this.#configuredLimit;
  }

  becomeProbe(next: number): void {
    this.#reset("probe");
    this.next = Math.max(next, this.match + 1);
  }

  becomeReplicate(): void {
    this.#reset("replicate");
    this.next = this.match + 1;
  }

  becomeSnapshot(): void {
    this.#reset("snapshot");
  }

  /**
   * Records a sent append of `bytes` bytes with entries up to `lastIndex` (next - 1 if it had
   * none).
   */
  recordSent(lastIndex: number, bytes = 0): void {
    this.nudged = false;
    if (this.state === "probe") {
      this.paused = true;
      if (bytes > 0) this.#windowBytes = bytes;
      return;
    }
    if (lastIndex < this.next) return;
    this.next = lastIndex + 1;
    const slot = (this.#windowHead + this.#windowCount) % this.#window.length;
    this.#window[slot] = lastIndex;
    this.#sizes[slot] = bytes;
    this.#windowCount++;
    this.#windowBytes += bytes;
  }

  /** Removes the appends up to `index` from the window. */
  free(index: number): void {
    while (this.#windowCount > 0 && this.#window[this.#windowHead] <= index) {
      this.#windowBytes -= this.#sizes[this.#windowHead];
      this.#windowHead = (this.#windowHead + 1) % this.#window.length;
      this.#windowCount--;
    }
    this.#limit = Math.max(this.#configuredLimit, this.#windowCount);
  }

  /** Notes that all entries up to `index` match. Returns false when that was known already. */
  advance(index: number): boolean {
    if (index <= this.match) return false;
    this.match = index;
    this.received = Math.max(this.received, index);
    if (this.next <= index) this.next = index + 1;
    return true;
  }

  /**
   * Handles the refusal of an append after `prevIndex`. `hint` is the last index that can match.
   * Returns false when the answer is stale.
   */
  onRefusal(prevIndex: number, hint: number): boolean {
    if (this.state === "replicate") {
      if (prevIndex <= this.match) return false;
      this.becomeProbe(this.match + 1);
      return true;
    }
    if (this.state === "snapshot" || this.next - 1 !== prevIndex) return false;
    this.becomeProbe(Math.min(prevIndex, hint + 1));
    return true;
  }
}
