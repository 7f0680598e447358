import { ErrorReply } from "../../resp/reply.ts";
import { LISTED_NAME_BYTES } from "../../constants.ts";
import type { ClientRequest } from "../clients/request.ts";
import { heldBytesOf } from "../clients/client_memory.ts";
import type { MemoryBudget } from "../memory/budget.ts";

/** Commands with fewer arguments are covered by the measurements of their input. */
const ARGUMENTS_MIN = 64;
const LISTING = /^(watch|[ps]?subscribe)$/;

const TOO_MANY = new ErrorReply(
  "OOM This connection watches, waits for or subscribes to too many names for the memory of this node",
);

/**
 * Charges a command whose names the node keeps for its client, at many times their size. Returns
 * the error if they do not fit.
 */
export function chargeNames(budget: MemoryBudget, request: ClientRequest): ErrorReply | undefined {
  const { session, command, argv } = request;
  const mayBlock = command.path !== "local" && command.waiting !== undefined;
  const bytes = request.bytes + argv.length * LISTED_NAME_BYTES;
  if (mayBlock && session.blocked === undefined) session.blockedBytes = bytes;
  if (argv.length < ARGUMENTS_MIN || !(mayBlock || LISTING.test(command.name))) return undefined;
  const fits = heldBytesOf(session) + bytes <= budget.plan.limits.clients;
  return fits && budget.allocates(bytes) ? undefined : TOO_MANY;
}
