import { COMMAND_BYTES_MAX } from "../constants.ts";
import { err, ErrorReply, unknownOutcome } from "../resp/reply.ts";

// The error replies of the server itself, besides those of the commands.

export const NOT_AUTHENTICATED = new ErrorReply("NOAUTH Authentication required.");

/** The reply until a node has found its cluster. */
export const NOT_STARTED = new ErrorReply("LOADING This node has not joined its cluster yet");

// The command was not carried out, and never will be:
export const DISK_FULL = new ErrorReply(
  "MISCONF The disk is full: only reads and deletions are accepted until space is freed.",
);
export const NO_SPACE_FOR_COMMAND = new ErrorReply(
  "MISCONF The disk has no space for a command of this size.",
);
export const TOO_LARGE = err(`command exceeds the limit of ${COMMAND_BYTES_MAX} bytes`);
export const OVERLOADED = new ErrorReply(
  "BUSY Too many writes are waiting to be made durable, try again",
);
export const NO_MEMORY_IN_TIME = new ErrorReply(
  "BUSY This node had too little free memory for this request in time: try again, or add memory",
);
export const NO_LEADER_IN_TIME = new ErrorReply(
  "CLUSTERDOWN No leader could be reached in time: the command was not carried out",
);
export const NOT_APPLIED_IN_TIME = new ErrorReply(
  "CLUSTERDOWN This node could not apply the log in time: the command was not carried out",
);
export const BEHIND_FOR_SPACE = new ErrorReply(
  "MISCONF This node lacks the disk space to store the latest writes, so it cannot answer this " +
    "read: use another node, or free space on this one.",
);
export const DISK_READ_TIMEOUT = new ErrorReply(
  "TRYAGAIN The disk did not return the data in time: the command was not carried out",
);
export const WITHDRAWN = new ErrorReply(
  "CLUSTERDOWN This node was unreachable, and the client may have given up: " +
    "the command was not carried out",
);
/** A write has waited for the request timeout after its client ended the connection. */
export const CLIENT_LEFT = new ErrorReply(
  "TRYAGAIN The connection has ended, and the command could not begin: it was not carried out",
);
export const POP_UNDONE = err(
  "The client has ended its side of the connection, so the elements stay in their key: " +
    "keep it open until the reply",
);
export const STOPPING = new ErrorReply(
  "SHUTDOWN The server is stopping, the command was not carried out",
);

// The command may have been carried out, or may still be:
export const OUTCOME_UNKNOWN = unknownOutcome(
  "The outcome is unknown: the command was sent but not confirmed in time, " +
    "it may or may not be carried out",
);
