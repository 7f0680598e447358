import { ErrorReply } from "../resp/reply.ts";

/** The error for a command with the flag `denyOom` above maxmemory. */
export const OUT_OF_MEMORY = new ErrorReply(
  "OOM command not allowed when used memory > 'maxmemory'.",
);
