import { assert } from "./base/assert.ts";

/**
 * The version of Redis that is reported to clients. Scripts in the log read it, so another one
 * needs a new version of the state machine.
 */
export const REDIS_VERSION = "8.8.0";
/** The version that scripts read before version 6 of the state machine. */
export const REDIS_VERSION_BEFORE = "7.2.0";
export const BALSA_VERSION = "0.2.0";

export const DATABASE_COUNT = 16;
/**
 * Database n + DATABASE_COUNT is paired with database n: a full sync is loaded there, out of sight,
 * and then exchanged with it.
 */
export const STORED_DATABASE_COUNT = 2 * DATABASE_COUNT;
/** One more database holds the search indexes. */
export const INDEX_DATABASE = STORED_DATABASE_COUNT;

/**
 * The newest version of the state machine that this release knows. What commands of the log do
 * changes only with it: 1 is the first release, and a cluster rises when all its members know more.
 */
export const STATE_VERSION_NEWEST = 6;
/** Releases that know only earlier versions cannot open the state.db of this one. */
export const SNAPSHOT_VERSION_MIN = 6;

// --- requests ----------------------------------------------------------------------------------
/** A bulk string of this many bytes, or more, is refused (proto-max-bulk-len). */
export const BULK_BYTES_MAX = 512 * 1024 * 1024;
/** An inline request, or the header line of a multibulk one. */
export const INLINE_BYTES_MAX = 64 * 1024;
/** Users of the access control list, and entries of ACL LOG (acllog-max-len). */
export const USERS_MAX = 10_000;
export const ACL_LOG_DEFAULT = 128;
/** A request before authentication: arguments, and bytes of each. */
export const UNAUTHENTICATED_ARGUMENTS_MAX = 10;
export const UNAUTHENTICATED_BULK_BYTES_MAX = 16 * 1024;
/** Bytes of one request that a connection may hold at most: V8's strings end at 512 MiB - 24. */
export const REQUEST_BYTES_MAX = 512 * 1024 * 1024 - 1024;

// --- the log -----------------------------------------------------------------------------------
/** A command, or what a transaction writes, is refused beyond it. */
export const COMMAND_BYTES_MAX = 511 * 1024 * 1024;
/** An entry's batch is closed at this size. */
export const BATCH_BYTES_MAX = 1024 * 1024;
/** What one connection has on its way into the log; beyond it, it waits for the answers. */
export const SESSION_LOG_BYTES_MAX = BATCH_BYTES_MAX;
/** Of one piece of a command of more than two: a few of them and what is small fit in a batch. */
export const PIECE_BYTES = 256 * 1024;
/**
 * Pieces of a node that are on their way: each is applied there before another one is sent. Twice
 * as many, or twice as long, made a large value no faster and small commands beside it slower.
 */
export const PIECES_UNDER_WAY_MAX = 4;
/**
 * The same in a cluster of several nodes while other clients write: their commands wait until a
 * majority has synced the pieces before. A lone node is fast enough with more.
 */
export const PIECES_BESIDE_OTHERS_MAX = 1;
/** Nobody else writes if this many pieces were applied and no other command between them. */
export const PIECES_ALONE_MIN = 16;
/** Large commands of a node that wait for their turn to be sent; beyond it they are refused. */
export const LARGE_BYTES_MAX = COMMAND_BYTES_MAX;
/** Of a message and its channel: other nodes get it as one frame. */
export const PUBLISH_BYTES_MAX = 32 * 1024 * 1024;
/** Proposed and not yet committed bytes; beyond it writes are refused. */
export const UNCOMMITTED_BYTES_MAX = 128 * 1024 * 1024;

/** A log larger than this drops what the data covers durably, but for its newer half … */
export const LOG_BYTES_SOFT_MAX = 64 * 1024 * 1024;
/** … and for what followers still need, up to this size. */
export const LOG_BYTES_HARD_MAX = 256 * 1024 * 1024;
/** Entries older than this are dropped too, once the log has more than a sixteenth of its size. */
export const LOG_AGE_MAX_MS = 3_600_000;

// --- snapshots ---------------------------------------------------------------------------------
export const SNAPSHOT_CHUNK_BYTES = 256 * 1024;
/** Bytes of a transfer that are sent and not yet acknowledged. */
export const SNAPSHOT_WINDOW_BYTES = 1024 * 1024;
/** A snapshot's file that nobody needs is deleted after this time. */
export const SNAPSHOT_IDLE_MS = 600_000;

// --- consensus ---------------------------------------------------------------------------------
/** How long a command waits for a leader or its commit before it is answered with an error. */
export const REQUEST_TIMEOUT_MS = 10_000;
/** The period of the loop's tick. */
export const TICK_MS = 10;
export const RAFT_DEFAULTS = {
  electionTimeoutMs: 400,
  shortLeaseTimeoutMs: 220,
  heartbeatMs: 80,
  inflightMax: 4,
  appendBytesMax: 1024 * 1024,
  uncommittedBytesMax: UNCOMMITTED_BYTES_MAX,
  preVote: true,
  checkQuorum: true,
  quorumTimeouts: 3,
} as const;

// --- connections -------------------------------------------------------------------------------
export const MAXCLIENTS_DEFAULT = 10_000;
/** A connection whose unsent replies exceed this stops being read from. */
export const OUTPUT_HIGH_WATER_BYTES = 1024 * 1024;
/** A connection that lets more than this pile up is closed. */
export const OUTPUT_LIMIT_BYTES = 1024 * 1024 * 1024;
/** The same for one that has to authenticate itself and has not. */
export const UNAUTHENTICATED_OUTPUT_BYTES = 64 * 1024;
/** Replies of a turn are handed to the socket in pieces of about this size. */
export const OUTPUT_CHUNK_BYTES = 256 * 1024;
/** Memory of a string in a reply in addition to its characters, on the engine that takes most. */
export const REPLY_STRING_BYTES = 56;
/** A connection that waits is not read from once this much of its requests is held. */
export const INPUT_HIGH_WATER_BYTES = 256 * 1024;
/** Requests of one connection that wait for their reply; beyond it the connection is not read. */
export const PIPELINE_DEPTH_MAX = 4096;

// --- expiry ------------------------------------------------------------------------------------
/** Expired keys deleted after one log entry. */
export const EXPIRE_KEYS_PER_ENTRY = 256;

// --- replies remembered by idempotency key -----------------------------------------------------
/** Memory for them: when it is full, no more are taken until some expire. */
export const IDEMPOTENCY_BYTES_MAX = 64 * 1024 * 1024;
/** A longer reply is not remembered, only that the command was carried out. */
export const REMEMBERED_REPLY_BYTES_MAX = 1024 * 1024;
export const IDEMPOTENCY_KEY_BYTES_MAX = 1024;
/** The longest time for which one is remembered. */
export const IDEMPOTENCY_TTL_MAX_MS = 7 * 24 * 3_600_000;
/** How long for a request whose header names no time. */
export const IDEMPOTENCY_TTL_DEFAULT_MS = 300_000;
/** Those whose time has come are forgotten after entries, at most this many after each. */
export const FORGET_REPLIES_PER_ENTRY = 256;

// --- commands of the log -----------------------------------------------------------------------
/**
 * What a command, a script or a transaction may do before it is undone, the same on every node. In
 * units of about 100 ns: see storage/keys/work_meter.ts.
 */
export const COMMAND_UNITS_MAX = 2_000_000_000;
/** What the commands of one entry may do together, as a multiple of that. */
export const ENTRY_COMMANDS_MAX = 8;

// --- transactions ------------------------------------------------------------------------------
/** What the writes of one EXEC may answer before no more of them run, the same on every node. */
export const TRANSACTION_REPLIES_BYTES_MAX = 256 * 1024 * 1024;

// --- scripts -----------------------------------------------------------------------------------
/**
 * What one run may take, in units of about an instruction of Lua, the same on every node: a million
 * calls of a command take 250 million and more, an endless loop a second or two.
 */
export const SCRIPT_UNITS_MAX = 500_000_000;
/** The same in version 1 of the state machine, and for what is compiled or loaded. */
export const SCRIPT_UNITS_MAX_BEFORE = 100_000_000;
/** The heap of Lua, and the same before version 5 of the state machine and for compiling. */
export const SCRIPT_HEAP_BYTES_MAX = 1536 * 1024 * 1024;
export const SCRIPT_HEAP_BYTES_MAX_BEFORE = 128 * 1024 * 1024;
/** The scripts that EVALSHA knows: for more, the oldest are forgotten. */
export const SCRIPT_TEXTS_BYTES_MAX = 32 * 1024 * 1024;
/** The libraries of functions: no more are taken beyond this. */
export const LIBRARIES_BYTES_MAX = 16 * 1024 * 1024;
/** Memory for compiled scripts, on each node. */
export const SCRIPT_IMAGES_BYTES_MAX = 16 * 1024 * 1024;
/**
 * A Lua that has grown by more than this beyond the largest of these is given up after the run: new
 * memory costs milliseconds a megabyte, so one that fits is kept.
 */
export const SCRIPT_INSTANCE_BYTES_KEPT = 8 * 1024 * 1024;

// --- HTTP --------------------------------------------------------------------------------------
export const HTTP_BODY_BYTES_MAX = 64 * 1024 * 1024;
/**
 * The bodies that are being received at a time take at most as much as this many of the largest.
 */
export const HTTP_BODIES_MAX = 4;
/** How long a body may take, and how fast what goes beyond that must come. */
export const HTTP_BODY_TIMEOUT_MS = 30_000;
export const HTTP_BODY_BYTES_PER_S_MIN = 64 * 1024;
/** The first line of a request and its headers. */
export const HTTP_HEAD_BYTES_MAX = 64 * 1024;
/**
 * What is left of a body that was not asked for is read up to this, longer ones end their
 * connection.
 */
export const HTTP_SKIPPED_BYTES_MAX = 1024 * 1024;
/** For more, the connections that are idle longest are closed. */
export const HTTP_CONNECTIONS_MAX = 10_000;
/**
 * A connection without a request is closed after this. Load balancers keep theirs for 60 s (nginx,
 * AWS), 10 min (Google) or an hour (Envoy), and answer 502 when they are closed before.
 */
export const HTTP_IDLE_TIMEOUT_MS = 65 * 60_000;
/** How long the head of a request may take … */
export const HTTP_HEAD_TIMEOUT_MS = 60_000;
/**
 * … how long a client may take nothing of its answer, with the system's buffers of 10 MB ahead …
 */
export const HTTP_UNREAD_TIMEOUT_MS = 300_000;
/** … and how long it has to close its side after ours. */
export const HTTP_LINGER_MS = 5_000;
/** Event streams at a time. */
export const HTTP_STREAMS_MAX = 1000;
/** Silence on one of them after which a heartbeat is sent. */
export const HTTP_HEARTBEAT_MS = 15_000;

assert(HTTP_IDLE_TIMEOUT_MS > 3_600_000, "a load balancer closes idle connections first");
assert(RAFT_DEFAULTS.heartbeatMs * 3 < RAFT_DEFAULTS.electionTimeoutMs, "a lost beat or two");
assert(RAFT_DEFAULTS.heartbeatMs * 2 < RAFT_DEFAULTS.shortLeaseTimeoutMs, "leases overlap");
assert(LOG_BYTES_SOFT_MAX * 2 <= LOG_BYTES_HARD_MAX, "slow followers find their entries");
assert(SNAPSHOT_CHUNK_BYTES * 2 <= SNAPSHOT_WINDOW_BYTES, "one chunk on its way, one written");
assert(PIECE_BYTES * 2 <= BATCH_BYTES_MAX, "a piece leaves space in its entry");
assert(BATCH_BYTES_MAX * 2 < UNCOMMITTED_BYTES_MAX, "entries fit in the uncommitted window");
assert(COMMAND_BYTES_MAX < REQUEST_BYTES_MAX, "what may be written may be received");
assert(REQUEST_BYTES_MAX <= BULK_BYTES_MAX, "a held request is no larger than a bulk may be");
