import type { SimNode } from "./nodes/node.ts";
import type { World } from "./world.ts";

/** Decides which nodes a cluster can lose or remove. */
export class ExpendableNodes {
  readonly #world: World;
  /** The minimum number of voters that must remain. */
  readonly #votersMin: number;

  constructor(world: World, votersMin: number) {
    this.#world = world;
    this.#votersMin = votersMin;
  }

  /** The voters; undefined while they change. */
  voters(): readonly number[] | undefined {
    const configuration = this.#world.oracle.configuration;
    if (configuration === undefined || configuration.votersOutgoing.length > 0) return undefined;
    const isSettled = this.#world.nodes.every((node) => {
      if (!configuration.voters.includes(node.lastId)) return true;
      // A stopped node may come back with an uncommitted change in its log.
      const own = node.group?.raft.status().configuration;
      return own !== undefined && own.voters.join() === configuration.voters.join();
    });
    return isSettled ? configuration.voters : undefined;
  }

  /** The other voters; undefined if one of them is lost, or may be. */
  #otherVoters(node: SimNode): readonly number[] | undefined {
    const others = this.voters()?.filter((id) => id !== node.lastId);
    const areAllIntact = others?.every((id) =>
      this.#world.nodes.some((each) => each.lastId === id && !each.isRetired && !each.isDamaged)
    );
    return areAllIntact ? others : undefined;
  }

  /** Whether the cluster can lose this node forever while it is still a member. */
  isExpendable(node: SimNode): boolean {
    const others = this.#otherVoters(node);
    return others !== undefined && others.length >= 2 &&
      others.length > this.voters()!.length / 2;
  }

  /** Whether this node may be removed, if it lives until that is done. */
  mayLeave(node: SimNode): boolean {
    return (this.#otherVoters(node)?.length ?? 0) >= this.#votersMin;
  }
}
