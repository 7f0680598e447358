import type { AcceptanceOptions } from "./acceptance.ts";
import { ImpatientClient } from "./clients/impatient.ts";
import type { SimNode } from "./nodes/node.ts";

const LIMIT_MS = 60_000;
/** Longer than the time after which a node counts as away, also on a slow clock. */
const TIMEOUT_MS = 2000;
/** A returning node resends its pending commands within this time. */
const RETURN_MS = 2500;

/** The ways in which one node ceases to serve. */
export const ABSENCES = ["frozen node", "cut-off node", "hung disk", "planned stop"] as const;
export type AbsenceKind = typeof ABSENCES[number];

/** Makes a node cease to serve. Returns the function that ends the fault. */
export function beginAbsence(
  { world }: AcceptanceOptions,
  kind: AbsenceKind,
  node: SimNode,
): () => void {
  const process = node.process!;
  world.note(`${node.name}: ${kind}`);
  if (kind === "planned stop") {
    process.enter(() => void node.drain());
    return () => {};
  }
  if (kind === "cut-off node") {
    world.network.partition([node], world.nodes);
    return () => world.network.heal();
  }
  if (kind === "hung disk" && hasLogThread(node)) {
    node.machine.rules.stallMs = Infinity;
    return () => {
      node.machine.rules.stallMs = 0;
      if (process.isBlocked) process.unblock();
    };
  }
  // Without a log thread, a hung fsync freezes the event loop.
  process.freeze();
  return () => process.unblock();
}

function hasLogThread({ rules, machine }: SimNode): boolean {
  return rules.logWriter === "worker" && !machine.isReal;
}

/**
 * Makes the first voter unavailable, so that clients fail over. Returns false after a violation.
 */
export async function failOverFromNode(
  options: AcceptanceOptions,
  kind: AbsenceKind,
  nodes: readonly SimNode[],
): Promise<boolean> {
  const { world, random, within, pass, reportStuck } = options;
  const [node] = nodes;
  const timeoutMs = Math.max(TIMEOUT_MS, 2 * world.baseTimeoutMs);
  const clients = [0, 1].map(() => new ImpatientClient({ world, random, nodes, timeoutMs }));
  // Waits until each client has three more acknowledged writes, or else reports a violation.
  const expectProgress = async (): Promise<void> => {
    const targets = clients.map(({ acknowledged }) => acknowledged + 3);
    const haveProgressed = () =>
      clients.every(({ acknowledged }, at) => acknowledged >= targets[at]);
    if (!await within(LIMIT_MS, haveProgressed)) reportStuck("clients go on at another node", kind);
  };
  await expectProgress();
  const endAbsence = beginAbsence(options, kind, node);
  await pass(timeoutMs);
  await expectProgress();
  if (kind === "hung disk" && hasLogThread(node)) {
    const { diskStall } = node.group!;
    const hasSteppedDown = () => diskStall.isStalled && !node.group?.leadership.isLeader;
    // A write that cannot wait, such as the record of a peer's restart, freezes the node instead.
    const isFrozen = () => node.process?.isBlocked === true;
    if (!await within(LIMIT_MS, () => hasSteppedDown() || isFrozen())) {
      reportStuck("a node with a hung disk gives way", node.name);
    } else if (hasSteppedDown()) world.count("stalled disks noticed");
  }
  endAbsence();
  await pass(RETURN_MS);
  await expectProgress();
  for (const client of clients) client.isStopped = true;
  // Some seeds have a request timeout that is shorter than a transfer.
  const refusal = clients.flatMap(({ errors }) => errors).find((text) => /^SHUTDOWN/.test(text));
  if (refusal !== undefined) world.oracle.violate("a planned stop sends no error", refusal);
  return world.oracle.violation === undefined;
}
