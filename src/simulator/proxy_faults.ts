import { ABSENCES, beginAbsence } from "./absences.ts";
import type { AcceptanceOptions } from "./acceptance.ts";
import { consuming, copying, counting, producing } from "./workload/exchanges.ts";
import { SimProxy } from "./clients/proxied.ts";
import type { SimNode } from "./nodes/node.ts";

const LIMIT_MS = 60_000;
const FAULTS = [...ABSENCES, "crash"] as const;
const BREAKS = 12;

/** Nodes and connections fail under the clients of a proxy. Returns false after a violation. */
export async function failBehindProxy(
  options: AcceptanceOptions,
  voters: readonly SimNode[],
): Promise<boolean> {
  const { world, random, within, stuck } = options;
  const proxy = new SimProxy(world, random, voters);
  const { core, progress } = proxy;
  for (
    const each of [
      counting("counter:a"),
      counting("counter:b"),
      copying("page:a"),
      copying("page:b"),
      producing("jobs"),
      consuming("jobs"),
    ]
  ) proxy.addClient(each);
  const goOn = async (when: string): Promise<void> => {
    const before = [...progress];
    if (await within(LIMIT_MS, () => progress.every((count, at) => count > before[at] + 1))) return;
    stuck(
      "clients of a proxy go on",
      `${when}: from ${before} to ${progress}; ${core.nodes.reasons}`,
    );
  };
  await goOn("at the start");
  for (let left = 2; left > 0; left--) {
    const node = voters.find(({ name }) => name === core.nodes.best?.address.host);
    if (node?.group === undefined) continue;
    // The crash of a needed voter may lose `memory` writes, and outcomes are then unknown.
    const restart = world.memoryShare > 0 ? "planned stop" : "crash";
    const kind = voters.length < 3 ? restart : FAULTS[random.below(FAULTS.length)];
    const end = kind === "crash"
      ? void node.crash(false, "behind a proxy")
      : beginAbsence(options, kind, node);
    for (let breaks = 0; breaks < BREAKS; breaks++) {
      proxy.breakLink();
      await within(random.next() * 300, () => false);
    }
    await goOn(kind);
    end?.();
    await within(LIMIT_MS, () => core.nodes.all.every(({ serves }) => serves));
    await goOn(`after ${kind}`);
  }
  if (core.counts.moves > 0) world.count("connections moved by a proxy");
  proxy.closeClients();
  if (!await within(LIMIT_MS, () => core.clients === 0)) {
    stuck("the sessions of a proxy end", `${core.clients} are left`);
  }
  core.stop();
  return world.oracle.violation === undefined;
}
