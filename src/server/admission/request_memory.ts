import { ErrorReply } from "../../resp/reply.ts";
import { LISTED_NAME_BYTES } from "../../constants.ts";
import type { ClientRequest } from "../clients/request.ts";
import { heldBytesOf } from "../clients/client_memory.ts";
import { INDEXED_PATTERN_BYTES } from "../clients/patterns.ts";
import type { MemoryBudget } from "../memory/budget.ts";
import { waiterBytes } from "../blocked_clients/waiters.ts";

/** Commands with fewer arguments are covered by the measurements of their input. */
const ARGUMENTS_MIN = 64;
/** From this size on, a request needs space for two more copies. */
const LARGE_BYTES = 64 * 1024;
const LISTING = /^(watch|[ps]?subscribe)$/;

const TOO_MANY = new ErrorReply(
  "OOM This connection watches, waits for or subscribes to too many names for the memory of this node",
);

const NO_SPACE = new ErrorReply(
  "BUSY This node has too little free memory for so large a request, try again",
);

/** Announces the memory that a request will take. Returns the error if it does not fit. */
export function chargeRequest(
  budget: MemoryBudget,
  request: ClientRequest,
): ErrorReply | undefined {
  const { bytes, command } = request;
  if (bytes >= LARGE_BYTES && (!budget.allocates(2 * bytes) || budget.isShort)) {
    // The second copy is brief, and may use the margin.
    const fits = budget.hasSpaceFor(bytes);
    // For a larger write, `command-memory-limit` decides.
    if (!fits && (bytes <= budget.plan.commandBytes || command.path !== "write")) return NO_SPACE;
  }
  return chargeNames(budget, request);
}

/**
 * Charges a command whose names the node keeps for its client, at many times their size. Returns
 * the error if they do not fit.
 */
function chargeNames(budget: MemoryBudget, request: ClientRequest): ErrorReply | undefined {
  const { session, command, argv } = request;
  const mayBlock = command.path !== "local" && command.waiting !== undefined;
  if (!session.localRunning) {
    // Writes block in the log, and have their own account.
    session.blockedBytes = mayBlock && command.path === "read" ? waiterBytes(request) : 0;
  }
  if (argv.length < ARGUMENTS_MIN || !(mayBlock || LISTING.test(command.name))) return undefined;
  const nameBytes = LISTED_NAME_BYTES + (command.name === "psubscribe" ? INDEXED_PATTERN_BYTES : 0);
  const bytes = request.bytes + argv.length * nameBytes;
  const fits = heldBytesOf(session) + bytes <= budget.plan.limits.clients;
  return fits && budget.allocates(bytes) ? undefined : TOO_MANY;
}
