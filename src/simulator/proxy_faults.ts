import { ABSENCES, beginAbsence } from "./absences.ts";
import type { AcceptanceOptions } from "./acceptance.ts";
import { consuming, copying, counting, producing } from "./workload/exchanges.ts";
import { SimProxy } from "./clients/proxied.ts";
import { ProxiedMessages } from "./clients/proxied_messages.ts";
import { PIECE_MS } from "./invariants/node_rules.ts";
import type { SimNode } from "./nodes/node.ts";

const LIMIT_MS = 60_000;
/** The size of two exchanges of both copying clients. A node commits their chunks one by one. */
const COPIED_BYTES = 4096;
const FAULTS = [...ABSENCES, "crash"] as const;
/** The number of the proxy's connections that are broken during each fault of a node. */
const BREAKS = 12;

/**
 * Runs clients through a proxy, and twice makes the proxy's preferred node fail while breaking
 * connections between the proxy and the nodes. Every client must keep making progress, with exactly
 * the expected replies and messages. Returns false after a violation.
 */
export async function failBehindProxy(
  options: AcceptanceOptions,
  voters: readonly SimNode[],
): Promise<boolean> {
  const { world, random, within, pass, reportStuck } = options;
  const proxy = new SimProxy(world, random, voters);
  const { core, progress } = proxy;
  proxy.addClient(counting("counter:a"));
  proxy.addNotifiedClient(counting("counter:b"));
  for (const key of ["page:a", "page:b"]) proxy.addClient(copying(key));
  proxy.addWatchingClient();
  proxy.addClient(producing("jobs"));
  proxy.addClient(consuming("jobs"));
  const messages = new ProxiedMessages(world, random, () => proxy.open());
  const limitMs = LIMIT_MS + Math.floor(COPIED_BYTES / voters[0].rules.pieceBytes) * PIECE_MS;
  // Waits until each client has completed two more exchanges, or else reports a violation.
  const expectProgress = async (when: string): Promise<void> => {
    const counts = () => [...progress, messages.progress];
    const before = counts();
    if (await within(limitMs, () => counts().every((count, at) => count > before[at] + 1))) return;
    reportStuck(
      "clients of a proxy go on",
      `${when}: from ${before} to ${counts()}; ${core.nodes.reasons}`,
    );
  };
  await expectProgress("at the start");
  for (let left = 2; left > 0; left--) {
    const node = voters.find(({ name }) => name === core.nodes.best?.address.host);
    if (node?.group === undefined) continue;
    // With fewer than three voters, the node is needed for a majority, so it is only restarted.
    // With `memory` writes the restart is a planned stop, because a crash could lose those writes
    // and leave their outcome unknown.
    const restart = world.memoryShare > 0 ? "planned stop" : "crash";
    const kind = voters.length < 3 ? restart : random.pick(FAULTS);
    // A restarted node has no earlier messages, so it may matter if it returns during the moves.
    const { process } = node;
    // A node that installs a snapshot skips entries, and with them any messages of scripts.
    const installed = world.coverage.get("snapshot installed");
    messages.mayClose = () =>
      voters.length < 3 || (node.process ?? process) !== process ||
      world.coverage.get("snapshot installed") !== installed;
    if (kind === "crash") node.crash(/* isPowerLost */ false, "behind a proxy");
    const endAbsence = kind === "crash" ? undefined : beginAbsence(options, kind, node);
    for (let breaks = 0; breaks < BREAKS; breaks++) {
      proxy.breakLink();
      await pass(random.next() * 300);
    }
    await expectProgress(kind);
    endAbsence?.();
    await within(LIMIT_MS, () => core.nodes.all.every(({ serves }) => serves));
    await expectProgress(`after ${kind}`);
  }
  if (core.counts.moves > 0) world.count("connections moved by a proxy");
  messages.stop();
  proxy.closeClients();
  if (!await within(LIMIT_MS, () => core.clients === 0)) {
    reportStuck("the sessions of a proxy end", `${core.clients} are left`);
  }
  core.stop();
  return world.oracle.violation === undefined;
}
