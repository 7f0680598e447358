import type { SimNode } from "./nodes/node.ts";
import type { World } from "./world.ts";

/** The current addresses of all machines but one. */
export function otherAddresses(world: World, node: SimNode): string[] {
  return world.nodesExcept(node).map(({ address }) => address);
}

/**
 * Whether the cluster knows a machine's address. Only then is it replaced when its disk is lost.
 */
export function isAddressKnown(world: World, { lastId, address, isRetired }: SimNode): boolean {
  return !isRetired && world.oracle.configuration?.addresses[lastId] === address;
}

/**
 * Restarts machines at new addresses. Each start is given the latest addresses of the others.
 * Returns false, and does nothing, if the cluster could not recover from the move.
 */
export function moveToNewAddresses(
  world: World,
  movers: readonly SimNode[],
  crash: (node: SimNode) => void,
): boolean {
  // A node that has yet to find the cluster knows only the old addresses.
  if (!world.nodes.every((node) => isAddressKnown(world, node))) return false;
  // A damaged disk is wiped before the cluster learns the new address, so its id would stay.
  if (movers.some((node) => node.isDamaged)) return false;
  for (const node of [...movers]) {
    crash(node);
    node.peerPort++;
  }
  return true;
}
