import type { Verification } from "../commands/server/verification.ts";
import type { AcceptanceOptions } from "./acceptance.ts";
import { loseWrite } from "./nodes/damage.ts";
import { MemoryMachine } from "./nodes/machine.ts";
import type { SimNode } from "./nodes/node.ts";

const LIMIT_MS = 60_000;
/** A damaged node has stopped this long after the verdict. */
const STOP_MS = 500;
/** A verification is retried, as it may coincide with an election, a repair or a catch-up. */
const ATTEMPTS_MAX = 6;

/** Verifies a healed cluster until all running members are intact and equal. */
export async function verifyUntilSound(options: AcceptanceOptions): Promise<boolean> {
  const { world, within, pass, isConverged, reportStuck } = options;
  let outcome: Verification | undefined;
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    // A repair whose request is lost waits for its timeout, which is longer than all attempts. The
    // repaired node then needs the remaining attempts to join and catch up.
    if (attempt === ATTEMPTS_MAX / 2) {
      await within(LIMIT_MS, () => world.nodes.every(({ isDamaged, core }) => !isDamaged || core));
    }
    await within(LIMIT_MS, () => isConverged() && world.leader !== undefined);
    const damagedIds = world.nodes.filter(({ isDamaged }) => isDamaged).map(({ id }) => id);
    outcome = await verify(options);
    const suspects = outcome?.members.filter(({ result }) => result !== "ok");
    if (suspects?.some(({ id, result }) => result !== "unverified" && !damagedIds.includes(id))) {
      world.oracle.violate("a verification blames only damaged nodes", JSON.stringify(outcome));
      return false;
    }
    const isGone = (id: number): boolean => world.nodes.every(({ lastId }) => lastId !== id);
    if (suspects?.every(({ id }) => isGone(id))) return true;
    await pass(STOP_MS);
  }
  return reportStuck("a damaged node is repaired", JSON.stringify(outcome));
}

/** One of at least three voters has lost a write. It must be outvoted, also if it leads. */
export async function outvoteLostWrite(
  options: AcceptanceOptions,
  node: SimNode,
): Promise<boolean> {
  const { world, random, reportStuck } = options;
  const { machine, process, storage } = node;
  if (!(machine instanceof MemoryMachine) || process?.isBehind) return true;
  process!.enter(() => storage!.ops.reload());
  if (!loseWrite(machine, random)) return true;
  node.isDamaged = node.hasLostWrite = true;
  world.count("lost write of a key");
  if (!await verifyUntilSound(options)) return false;
  if (node.hasLostWrite) reportStuck("a verification finds a lost write", node.name);
  return !node.hasLostWrite;
}

/** Asks the leader for a verification. Returns its result; undefined if it did not end. */
async function verify(options: AcceptanceOptions): Promise<Verification | undefined> {
  const { core, process } = options.world.leader ?? {};
  const view = core?.clusterView;
  if (view === undefined || process === undefined) return undefined;
  let index: number | undefined;
  process.enter(() =>
    void view.request({ kind: "verify" }).then((answer) => index = answer.ok ? answer.id : 0)
  );
  await options.within(LIMIT_MS, () => index !== undefined || !process.isAlive);
  const status = () => process.isAlive ? core!.verifications : undefined;
  await options.within(LIMIT_MS, () => status()?.verifying === undefined);
  return status()?.verification?.index === index ? status()?.verification : undefined;
}
