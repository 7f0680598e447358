import { assert } from "./base/assert.ts";

/**
 * The version of Redis that is reported to clients. Scripts in the log can read it, so changing it
 * requires a new state machine version.
 */
export const REDIS_VERSION = "8.8.0";
/** The version that scripts read before version 6 of the state machine. */
export const LEGACY_REDIS_VERSION = "7.2.0";
export const BALSA_VERSION = "0.10.0";

/** The ACL user of a connection that has not named one. */
export const DEFAULT_USER_NAME = "default";

/**
 * The number of databases of a tenant. The parameter `databases` can give the default tenant more,
 * up to DATABASES_MAX.
 */
export const DATABASE_COUNT = 16;
export const DATABASES_MAX = 16_384;
export const TENANTS_MAX = 5000;
export const SHARDS_MAX = 256;
/** One tenant may use this share of the memory for function libraries and for idempotency keys. */
export const TENANT_SHARE = 1 / 8;

// --- requests ----------------------------------------------------------------------------------
/** A bulk string of this many bytes, or more, is refused (proto-max-bulk-len). */
export const BULK_BYTES_MAX = 512 * 1024 * 1024;
/** The maximum size of an inline request, or of the header line of a multibulk request. */
export const INLINE_BYTES_MAX = 64 * 1024;
/** The maximum number of ACL users, and of ACL LOG entries (acllog-max-len). */
export const USERS_MAX = 10_000;
export const ACL_LOG_DEFAULT = 128;
/** Limits for a request before authentication: the number of arguments, and the size of each. */
export const UNAUTHENTICATED_ARGUMENTS_MAX = 10;
export const UNAUTHENTICATED_BULK_BYTES_MAX = 16 * 1024;
/** The maximum size of one buffered request. V8 limits strings to 512 MiB minus 24 bytes. */
export const REQUEST_BYTES_MAX = 512 * 1024 * 1024 - 1024;

// --- the log -----------------------------------------------------------------------------------
/** The maximum size of a command, or of the writes of a transaction. */
export const COMMAND_BYTES_MAX = 511 * 1024 * 1024;
/** An entry's batch is closed at this size. */
export const BATCH_BYTES_MAX = 1024 * 1024;
/**
 * The maximum bytes that one connection may have in flight to the log. Then it waits for replies.
 */
export const SESSION_LOG_BYTES_MAX = BATCH_BYTES_MAX;
/**
 * A large command is replicated in chunks ("pieces") of this size. A few pieces and some small
 * commands fit in one batch.
 */
export const PIECE_BYTES = 256 * 1024;
/**
 * The maximum number of pieces that a node has in flight. The next piece is sent when one is
 * applied on that node. Doubling their number or size made large values no faster, and concurrent
 * small commands slower.
 */
export const PIECES_IN_PROGRESS_MAX = 4;
/**
 * The same limit in a cluster while other clients write, because their commands wait until a
 * majority has synced the earlier pieces. A single node does not need the lower limit.
 */
export const PIECES_WHILE_SHARED_MAX = 1;
/**
 * Other clients count as idle after this many pieces were applied with no other command between.
 */
export const PIECES_UNTIL_OTHERS_IDLE = 16;
/**
 * The maximum size of a pub/sub message with its channel, which other nodes receive as one frame.
 */
export const PUBLISH_BYTES_MAX = 32 * 1024 * 1024;
/** The limit for proposed but uncommitted bytes. Above it, writes wait. */
export const UNCOMMITTED_BYTES_MAX = 128 * 1024 * 1024;

/** A log larger than this is compacted up to the flushed index, but keeps its newer half … */
export const LOG_BYTES_SOFT_MAX = 64 * 1024 * 1024;
/** … and the entries that followers still need, up to this size. */
export const LOG_BYTES_HARD_MAX = 256 * 1024 * 1024;
/**
 * Entries older than this are compacted too, once the log exceeds a sixteenth of its size limit.
 */
export const LOG_AGE_MAX_MS = 3_600_000;

// --- snapshots ---------------------------------------------------------------------------------
export const SNAPSHOT_CHUNK_BYTES = 256 * 1024;
/** Bytes of a transfer that are sent and not yet acknowledged. */
export const SNAPSHOT_WINDOW_BYTES = 1024 * 1024;
/** An unused snapshot file is deleted after this time. */
export const SNAPSHOT_IDLE_MS = 600_000;

// --- consensus ---------------------------------------------------------------------------------
/** How long a command waits for a leader or its commit before it is answered with an error. */
export const REQUEST_TIMEOUT_MS = 10_000;
/** A stall of this length is logged. It is shorter than the election timeout. */
export const LOGGED_STALL_MS = 250;
/** The polling intervals for changes that requests wait for, and for background work. */
export const PROMPT_CHECK_MS = 10;
export const BACKGROUND_CHECK_MS = 100;
export const RAFT_DEFAULTS = {
  electionTimeoutMs: 400,
  shortLeaseTimeoutMs: 220,
  heartbeatMs: 125,
  inflightMax: 4,
  appendBytesMax: 1024 * 1024,
  uncommittedBytesMax: UNCOMMITTED_BYTES_MAX,
  unsyncedMsMax: 1000,
  unsyncedBytesMax: 8 * 1024 * 1024,
  recoveryWaitMs: 10_000,
  preVote: true,
  checkQuorum: true,
  quorumTimeouts: 3,
} as const;

// --- connections -------------------------------------------------------------------------------
export const MAXCLIENTS_DEFAULT = 10_000;
/** Reading from a connection pauses while its unsent replies exceed this. */
export const OUTPUT_HIGH_WATER_BYTES = 1024 * 1024;
/** A connection whose unsent replies exceed this is closed. */
export const OUTPUT_LIMIT_BYTES = 1024 * 1024 * 1024;
/** The same limit for a connection that has not authenticated yet. */
export const UNAUTHENTICATED_OUTPUT_BYTES = 64 * 1024;
/**
 * The replies of one event loop iteration are written to the socket in chunks of about this size.
 */
export const OUTPUT_CHUNK_BYTES = 256 * 1024;
/** The memory overhead of a string in a reply, on the engine where it is largest. */
export const REPLY_STRING_BYTES = 56;
/** The measured memory for a name that a client watches, waits for or is subscribed to. */
export const LISTED_NAME_BYTES = 400;
/** The additional memory that a subscribed pattern takes in the index of patterns. */
export const INDEXED_PATTERN_BYTES = 320;
/**
 * An incomplete request or body of this size is queued until memory is available. A shorter one
 * counts toward its client's memory.
 */
export const QUEUED_INPUT_BYTES = 64 * 1024;
/** Reading from a waiting connection pauses once this many bytes of requests are buffered. */
export const INPUT_HIGH_WATER_BYTES = 256 * 1024;
/** The maximum number of unanswered requests of one connection. Then reading from it pauses. */
export const PIPELINE_DEPTH_MAX = 4096;

// --- replies remembered by idempotency key -----------------------------------------------------
/**
 * A named tenant may store TENANT_SHARE of this size. Before version 10, it limited all replies.
 */
export const IDEMPOTENCY_BYTES_MAX = 64 * 1024 * 1024;
/** A longer reply is not stored. Only the fact that the command ran is recorded. */
export const REMEMBERED_REPLY_BYTES_MAX = 1024 * 1024;
export const IDEMPOTENCY_KEY_BYTES_MAX = 1024;
/** The maximum time to live of a stored reply. */
export const IDEMPOTENCY_TTL_MAX_MS = 7 * 24 * 3_600_000;
/** The time to live if the request has no header for it. */
export const IDEMPOTENCY_TTL_DEFAULT_MS = 300_000;
/** The maximum number of expired replies that are deleted after one log entry. */
export const EXPIRED_REPLIES_PER_ENTRY_MAX = 256;

// --- sessions of proxies -----------------------------------------------------------------------
/** A session is deleted this long after its last command, by log time. */
export const PROXY_SESSION_LIFE_MS = 120_000;
/**
 * Within this time, a session that is missing cannot have expired, so it never existed. The
 * remaining quarter of its lifetime allows for clock differences.
 */
export const PROXY_SESSION_CERTAIN_MS = PROXY_SESSION_LIFE_MS * 3 / 4;
/**
 * Clients that a proxy moves to this node were already admitted by another node, so they may exceed
 * `maxclients` by this factor.
 */
export const MOVED_CLIENTS_FACTOR = 3;

// --- commands of the log -----------------------------------------------------------------------
/**
 * The work limit of a command, script or transaction, the same on every node. A command that
 * exceeds it is undone. In units of about 100 ns: see storage/meters/work_meter.ts.
 */
export const COMMAND_UNITS_MAX = 2_000_000_000;
/** The work limit of all commands in one entry, as a multiple of the limit for one. */
export const ENTRY_COMMANDS_MAX = 8;

// --- transactions ------------------------------------------------------------------------------
/**
 * Limit for the replies to the writes of one EXEC, the same on every node. Later writes do not run.
 */
export const TRANSACTION_REPLIES_BYTES_MAX = 256 * 1024 * 1024;

// --- scripts -----------------------------------------------------------------------------------
/**
 * The work limit of one script run, in units of about one Lua instruction, the same on every node.
 * A million command calls take at least 250 million units; an endless loop ends within two seconds.
 */
export const SCRIPT_UNITS_MAX = 500_000_000;
/** The limit in state machine version 1, and for compiling scripts and loading libraries. */
export const LEGACY_SCRIPT_UNITS_MAX = 100_000_000;
/**
 * The limit for Lua's heap. The legacy limit applies before state machine version 5, and to
 * compiling.
 */
export const SCRIPT_HEAP_BYTES_MAX = 1536 * 1024 * 1024;
export const LEGACY_SCRIPT_HEAP_BYTES_MAX = 128 * 1024 * 1024;
/** Limit for the scripts of SCRIPT LOAD, and for those of EVAL. Above it, the oldest are evicted. */
export const SCRIPT_TEXTS_BYTES_MAX = 32 * 1024 * 1024;
/** Limit for function libraries. Above it, new ones are refused. */
export const LIBRARIES_BYTES_MAX = 16 * 1024 * 1024;
/** Memory for compiled scripts, on each node. */
export const SCRIPT_IMAGES_BYTES_MAX = 16 * 1024 * 1024;
/**
 * A Lua instance that has outgrown the largest compiled script by more than this is discarded after
 * the run. Smaller instances are reused, because new memory costs milliseconds per megabyte.
 */
export const SCRIPT_INSTANCE_BYTES_KEPT = 8 * 1024 * 1024;

// --- HTTP --------------------------------------------------------------------------------------
export const HTTP_BODY_BYTES_MAX = 64 * 1024 * 1024;
/** The base timeout for a body, and the minimum transfer rate that extends it. */
export const HTTP_BODY_TIMEOUT_MS = 30_000;
export const HTTP_BODY_BYTES_PER_S_MIN = 64 * 1024;
/** Limit for the request line and headers together. */
export const HTTP_HEAD_BYTES_MAX = 64 * 1024;
/** An unread body is skipped up to this size. A longer one closes its connection. */
export const HTTP_SKIPPED_BYTES_MAX = 1024 * 1024;
/** Above this number, the connections that have been idle longest are closed. */
export const HTTP_CONNECTIONS_MAX = 10_000;
/**
 * An idle connection is closed after this time. Load balancers keep theirs for 60 s (nginx, AWS),
 * 10 min (Google) or an hour (Envoy), and answer 502 if the server closes them first.
 */
export const HTTP_IDLE_TIMEOUT_MS = 65 * 60_000;
/** The timeout for receiving the head of a request … */
export const HTTP_HEAD_TIMEOUT_MS = 60_000;
/** … for a client that reads none of its response, once 10 MB of system buffers are full … */
export const HTTP_UNREAD_TIMEOUT_MS = 300_000;
/** … and for the client to close its side after the server has. */
export const HTTP_LINGER_MS = 5_000;
/** The maximum number of open event streams. */
export const HTTP_STREAMS_MAX = 1000;
/** A heartbeat is sent on an event stream that has been idle this long. */
export const HTTP_HEARTBEAT_MS = 15_000;

assert(HTTP_IDLE_TIMEOUT_MS > 3_600_000, "a load balancer closes idle connections first");
assert(RAFT_DEFAULTS.heartbeatMs * 3 < RAFT_DEFAULTS.electionTimeoutMs, "a lost beat or two");
assert(RAFT_DEFAULTS.heartbeatMs * 1.5 < RAFT_DEFAULTS.shortLeaseTimeoutMs, "leases overlap");
assert(LOG_BYTES_SOFT_MAX * 2 <= LOG_BYTES_HARD_MAX, "slow followers find their entries");
assert(SNAPSHOT_CHUNK_BYTES * 2 <= SNAPSHOT_WINDOW_BYTES, "one chunk on its way, one written");
assert(PIECE_BYTES * 2 <= BATCH_BYTES_MAX, "a piece leaves space in its entry");
assert(BATCH_BYTES_MAX * 2 < UNCOMMITTED_BYTES_MAX, "entries fit in the uncommitted window");
assert(COMMAND_BYTES_MAX < REQUEST_BYTES_MAX, "what may be written may be received");
assert(REQUEST_BYTES_MAX <= BULK_BYTES_MAX, "a held request is no larger than a bulk may be");

/** The file that a data directory has while its node knows that it was removed. */
export const REMOVED_MARKER = "removed";
