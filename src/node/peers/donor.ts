import { type Clock, sleep } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import type { NodeId, RaftCore } from "../../raft/types.ts";
import type { SnapshotReader } from "../../storage/snapshots/reader.ts";
import type { Peers } from "../../transport/peers.ts";
import { SnapshotSender } from "../snapshot_transfer/sender.ts";
import { messageOf } from "../../base/errors.ts";

/** How long a leader waits for a majority to answer its heartbeats. */
const CONFIRM_MS = 2000;
const CONFIRM_POLL_MS = 20;

export type DonorAnswer =
  | { readonly ok: true; readonly id: NodeId }
  | { readonly ok: false; readonly error: string };

export interface DonorOptions {
  readonly raft: RaftCore;
  readonly peers: Pick<Peers, "open">;
  /** Opens a verified snapshot with all that this node has applied. */
  readonly snapshot: () => Promise<SnapshotReader>;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Helps a damaged member with its repair (../repair/README.md). The donor sends the member a
 * snapshot, or confirms that the cluster has a majority without the member.
 */
export class Donor {
  readonly #options: DonorOptions;
  /**
   * The transfer to each member. `error` is set when it ends, and answers the member's next
   * request.
   */
  readonly #transfers = new Map<NodeId, { sender?: SnapshotSender; error?: string }>();

  constructor(options: DonorOptions) {
    this.#options = options;
  }

  /**
   * Sends a member a snapshot that includes the entry `after`, unless one is being sent. The member
   * repeats its request until it has the snapshot, or gets an error.
   */
  sendState(id: NodeId, address: string, after: number): DonorAnswer {
    const { configuration, applied } = this.#options.raft.status();
    if (!(id in configuration.addresses)) return { ok: false, error: `node ${id} is no member` };
    if (applied < after) return { ok: false, error: `it has not applied entry ${after}` };
    const transfer = this.#transfers.get(id);
    if (transfer === undefined) void this.#send(id, address);
    if (transfer?.error === undefined) return { ok: true, id };
    this.#transfers.delete(id);
    return { ok: false, error: transfer.error };
  }

  /**
   * Checks that this node is the leader, and that a majority answers a heartbeat after this call.
   * That majority does not include the damaged member `id`, which sends no Raft messages during a
   * repair.
   */
  async confirmMajority(id: NodeId): Promise<DonorAnswer> {
    const { raft, clock } = this.#options;
    const askedMs = clock.monotonicMs();
    for (; clock.monotonicMs() < askedMs + CONFIRM_MS; await sleep(clock, CONFIRM_POLL_MS)) {
      const { role, configuration, confirmedMs } = raft.status();
      if (role !== "leader") return { ok: false, error: "it does not lead" };
      if (!(id in configuration.addresses)) {
        return { ok: false, error: `node ${id} is no member` };
      }
      if (confirmedMs > askedMs) return { ok: true, id };
    }
    return { ok: false, error: "no majority answers it" };
  }

  stop(): void {
    for (const { sender } of this.#transfers.values()) sender?.stop();
  }

  async #send(nodeId: NodeId, address: string): Promise<void> {
    const { peers, snapshot, clock, logger } = this.#options;
    this.#transfers.set(nodeId, {});
    let reader: SnapshotReader | undefined;
    try {
      reader = await snapshot();
      logger.info("sending a snapshot to a damaged node", {
        node: nodeId,
        index: reader.info.index,
      });
      const to = { nodeId, purpose: "snapshot" } as const;
      const sender = new SnapshotSender((each) => peers.open(address, to, each), reader, clock);
      this.#transfers.set(nodeId, { sender });
      await sender.run();
      // A request that is still in flight must not start another transfer.
      this.#transfers.set(nodeId, { error: "it has just sent a snapshot" });
    } catch (error) {
      this.#transfers.set(nodeId, { error: messageOf(error) });
    } finally {
      reader?.close();
    }
  }
}
