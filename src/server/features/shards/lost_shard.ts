import { type Clock, sleep } from "../../../base/clock.ts";
import { ErrorReply } from "../../../resp/reply.ts";
import type { ShardId } from "../../../storage/metadata/shard_state.ts";
import type { ShardCalls } from "./calls.ts";
import { ANSWER_TIMEOUT_MS, GRACE_MS } from "./report.ts";

/**
 * A silent node is asked this often, which takes at least the time after which a shard is down.
 * Requests are counted instead of time, so that a pause of this node does not shorten the wait.
 */
const ATTEMPTS = GRACE_MS / ANSWER_TIMEOUT_MS;
/** The longest time that `isAnswering` takes: each attempt may connect, ask and pause. */
export const ANSWERING_MS_MAX: number = 3 * ATTEMPTS * ANSWER_TIMEOUT_MS;

type Calls = Pick<ShardCalls, "addressesOf" | "call" | "isConnecting">;

/** Whether any node of a shard answers, although an operator has declared that shard lost. */
export async function isAnswering(calls: Calls, clock: Clock, id: ShardId): Promise<boolean> {
  const answers = async (address: string): Promise<boolean> => {
    const options = { addresses: [address], timeoutMs: ANSWER_TIMEOUT_MS };
    for (let attempt = 1;; attempt++) {
      const reply = await calls.call(id, ["report"], options);
      if (!(reply instanceof ErrorReply)) return true;
      const isRefused = reply.text.startsWith("CLUSTERDOWN ") && !calls.isConnecting(id);
      if (isRefused || attempt >= ATTEMPTS) return false;
      await sleep(clock, ANSWER_TIMEOUT_MS);
    }
  };
  return (await Promise.all(calls.addressesOf(id).map(answers))).includes(true);
}
