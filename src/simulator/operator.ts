import type { NodeId } from "../raft/types.ts";
import { memberIds } from "../raft/membership.ts";
import type { SimNode } from "./nodes/node.ts";
import type { Process } from "./process.ts";
import type { World } from "./world.ts";

/** How often the operator looks at the members, and repeats a request that has failed. */
const LOOK_INTERVAL_MS = 250;

/**
 * Does what the manual asks of an operator once the faults have healed, and nothing that the
 * cluster must do by itself. The nemesis starts stopped nodes, and gives removed ones an empty
 * directory. That leaves `balsa remove` for the ID of a lost node (docs/operations.md, "Replace a
 * machine").
 */
export class Operator {
  readonly #world: World;
  #nextLookMs = 0;
  /** The process that has not answered the last request yet. */
  #askedProcess: Process | undefined;

  constructor(world: World) {
    this.#world = world;
  }

  /** Call after each event. It schedules no event, so a run without a lost ID is unaffected. */
  step(): void {
    const world = this.#world;
    const { nowMs } = world.scheduler;
    if (!world.isHealed || nowMs < this.#nextLookMs) return;
    this.#nextLookMs = nowMs + LOOK_INTERVAL_MS;
    // After a loss of writes, the nodes may disagree about the committed members.
    if (world.oracle.hasLost || this.#askedProcess?.isAlive) return;
    const [id] = abandonedIds(world);
    const leader = world.latestLeader;
    if (id === undefined || leader === undefined) return;
    world.count("removal by the operator");
    this.#askedProcess = leader.process;
    world.request(leader, { kind: "remove", id }, () => this.#askedProcess = undefined);
  }
}

/**
 * The members that no machine runs as, and that no new node at their address will replace. The
 * cluster cannot tell such a member from one that is only down.
 */
export function abandonedIds({ nodes, oracle: { configuration } }: World): NodeId[] {
  if (configuration === undefined) return [];
  const { addresses } = configuration;
  // A removed node that still runs with its data never joins again.
  const isOrBecomesMember = ({ lastId, isRetired }: SimNode) =>
    lastId === 0 || isRetired || addresses[lastId] !== undefined;
  return memberIds(configuration).filter((id) =>
    !nodes.some((node) =>
      node.lastId === id || (node.address === addresses[id] && isOrBecomesMember(node))
    )
  );
}
