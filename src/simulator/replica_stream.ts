import { Prng } from "../base/prng.ts";
import { STREAM, STREAM_NAME } from "../server/features/replication/stream_command.ts";
import type { World } from "./world.ts";

/** The share of the seeds with a replication stream. */
const STREAM_SHARE = 0.3;
const PAUSE_MS_MAX = 2000;
const STEPS = ["begin", "begin", "made", "ping", "off"];

/**
 * Makes some clusters produce the replication stream, as if Redis replicas came and went. The
 * stream's offset is replicated state, so each node must count the same bytes for each entry.
 */
export function simulateReplicas(world: World): void {
  // Use a separate generator, so that stored seeds keep their behaviour.
  const random = new Prng(world.electionTimeoutMs);
  if (random.next() >= STREAM_SHARE) return;
  const scheduleStep = () => world.scheduler.after(random.below(PAUSE_MS_MAX), runStep);
  const runStep = () => {
    if (world.isHealed) return;
    const node = random.pick(world.nodes);
    const argv = [STREAM_NAME, random.pick(STEPS)];
    const { group } = node;
    if (group !== undefined) node.process?.enter(() => void group.runStep(STREAM, argv));
    scheduleStep();
  };
  scheduleStep();
}
