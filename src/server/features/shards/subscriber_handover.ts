import { within } from "../../../base/clock.ts";
import type { MessageCursor } from "../../../base/log_place.ts";
import type { SlotRange } from "../../../base/slots.ts";
import { memberIds } from "../../../raft/membership.ts";
import { ErrorReply, type Reply } from "../../../resp/reply.ts";
import type { TenantId } from "../../../storage/databases.ts";
import { PeerQuestion } from "../monitoring/peer_question.ts";
import type { ShardOptions } from "./options.ts";
import { toJson } from "./shard_command.ts";
import { wholeTenantsIn } from "./tenant_definitions.ts";

/**
 * How long a paused move waits for the other members of either shard. A member that is silent for
 * this long is out of contact, and publishes nothing for a proxy (protocol.md, N3).
 */
const MEMBERS_MS = 400;

/**
 * Prepares the move of whole tenants that have subscribers behind a proxy, so that these get each
 * message once (protocol.md, H5).
 */
export class SubscriberHandover {
  readonly #options: ShardOptions;
  readonly #reached: PeerQuestion;

  constructor(options: ShardOptions) {
    const { peers, clock, group, calls } = this.#options = options;
    this.#reached = new PeerQuestion({
      peers,
      clock,
      names: ["reach", "reached"],
      timeoutMs: MEMBERS_MS,
      serve: ([position], answer) =>
        void group.whenReached(Number(position)).then(() => answer([])),
    });
    calls.on("keep", ([, ...tenants]) => this.#keepMessages(tenants.map(Number)));
  }

  /** The call that asks the target for a cursor; undefined if no subscriber needs one. */
  callFor(slots: readonly SlotRange[]): string[] | undefined {
    const { ops, metadata, connections: { channels: { kept } } } = this.#options;
    const tenants = wholeTenantsIn(ops.shards, metadata.tenants, slots).filter((id) =>
      kept.keeps(id)
    );
    return tenants.length === 0 ? undefined : ["keep", ...tenants.map(String)];
  }

  /** On the source: resolves when the other members have applied the pause, and stop publishing. */
  async awaitPause(): Promise<void> {
    const { raft, identity, seenPosition } = this.#options.group;
    const others = memberIds(raft.configuration).filter((id) => id !== identity.nodeId);
    await Promise.all(others.map((id) => this.#reached.ask(id, [`${seenPosition}`])));
  }

  /** On the target: keeps the tenants' messages from now on. Resolves to the JSON of a cursor. */
  async #keepMessages(tenants: readonly TenantId[]): Promise<Reply> {
    const { connections: { channels, logins }, clock } = this.#options;
    for (const tenant of tenants) channels.kept.onMovableSubscriber(tenant);
    await within(clock, MEMBERS_MS, channels.exchanged(), () => {});
    // No member has begun its lease after the position that this reaches.
    const error = await logins.catchUp();
    if (error instanceof ErrorReply) return error;
    const cursor: MessageCursor = channels.kept.cursor;
    return toJson(cursor);
  }
}
