// The times after which a silent or slow node counts as failed, for nodes and proxies.
import { DETECTOR_SCALE } from "./test_switch.ts";

/**
 * A node counts as unreachable after this long without a message, or after an election timeout if
 * that is longer.
 */
export const UNREACHABLE_MS: number = 1000 * DETECTOR_SCALE;
/** An iteration of the event loop, or a pause of the process, of this length is a stall. */
export const STALL_MS: number = 1000 * DETECTOR_SCALE;
/**
 * If one node is stalled for this long while the others are not, clients move away from it, and it
 * is replaced as the leader by an election.
 */
export const SLOW_NODE_MS: number = 3500 * DETECTOR_SCALE;
/**
 * A node has caught up if it needs at most this long to reach the position that the leader's log had
 * when the check began. Readiness, proxies, planned stops and snapshot transfers all check that.
 */
export const CAUGHT_UP_MS: number = 1000 * DETECTOR_SCALE;
/**
 * A node counts as isolated after this long without a leader, or after ISOLATED_TIMEOUTS election
 * timeouts. It then sends its clients away.
 */
export const ISOLATED_MS: number = 4000 * DETECTOR_SCALE;
export const ISOLATED_TIMEOUTS = 3;
/**
 * The minimum time for which a node must be silent, or unable to serve, before a proxy leaves it.
 */
export const PROXY_MOVE_MS: number = 700 * DETECTOR_SCALE;
