/**
 * The versions of the state machine. All nodes must apply an entry identically, also during an
 * upgrade and when an old log is replayed, so the effect and the reply of a logged command change
 * only with the log's version. A cluster switches to a version once all its members support it.
 *
 * Each change has a name in SINCE. Handlers implement the current behaviour. The behaviour of
 * earlier versions is kept separately:
 *
 * - commands/legacy.ts lists the commands and options that were added, and the old handlers.
 * - commands/scripting/legacy.ts has what scripts could not call.
 * - server/features/replication/legacy.ts has what Redis replicas received.
 * - storage/metadata/legacy.ts has the former table of idempotency keys.
 * - A difference in the middle of a handler is an inline check, such as
 *   `version < SINCE.shortDoubles`. If the old behaviour takes more than a line, it is a function
 *   named `legacy…` in the folder's `legacy.ts`. Only a function that needs several private helpers
 *   of a file stays at the end of that file.
 *
 * That code only replays stored logs. A node runs beside the previous release, and no older one.
 */

/** The version of a log that has never raised it. Release 0.1.0 knows versions 1 to 4. */
export const STATE_VERSION_FIRST: number = 1;
/** The newest version that this release knows. Since 0.3.0, each release adds one version. */
export const STATE_VERSION_NEWEST: number = 14;
/** The newest version of the previous release. Up to this version, a node can return to it. */
export const STATE_VERSION_PREVIOUS: number = STATE_VERSION_NEWEST - 1;
/** The name of that release, which is the oldest that a node runs beside. */
export const PREVIOUS_RELEASE = "0.9.0";
/** The remedy for a cluster that has nodes of this release, and of one before the previous. */
export const UPGRADE_PATHS: string =
  `Upgrade all nodes to ${PREVIOUS_RELEASE} first, or stop them all and upgrade them together. ` +
  "An upgraded node that has not served yet can return to its old release.";

/**
 * Whether data are new, or older than those of the previous release. A node replays entries on such
 * data, but it serves no client, and writes nothing except the entry that raises the version.
 */
export function isOutdated(state: { readonly version: number }): boolean {
  return state.version < STATE_VERSION_PREVIOUS;
}

/** Each change in how an entry is applied, with the version that introduced it. */
export const SINCE = {
  // Version 2, in release 0.1.0.

  /** Log time counts elapsed time, and entries carry the wall clock's offset from it. */
  elapsedLogTime: 2,
  /** Commands, entries and the replies of a transaction have limits; scripts have a higher one. */
  workLimits: 2,
  /** CONFIG SET is a part of the state. */
  replicatedSettings: 2,
  /** Redis's replication protocol, as a replica and as a master. */
  redisReplication: 2,
  /** A write that changes nothing has no side effects, so it needs no log entry. */
  noopWrites: 2,
  /** The JSON type. */
  json: 2,
  /** Commands and options of Redis 8, such as MSETEX, XDELEX and BITOP DIFF. */
  redis8Commands: 2,
  /** Scripts may call blocking commands and WAIT, which do not block there. */
  blockingInScripts: 2,
  /** Scripts pass a number to a command in its shortest form. */
  shortScriptNumbers: 2,
  /** SCAN runs from the newest key down, and its cursor survives deletions, flushes and swaps. */
  stableCursors: 2,
  /** RANDOMKEY chooses by position instead of scanning. */
  randomKeyByPosition: 2,
  /** Copies and stored results keep the positions of their elements. */
  copiesKeepPositions: 2,
  /** Long strings are stored in pages. */
  longStrings: 2,
  /** OBJECT ENCODING names small lists and sets `listpack`. */
  listpackEncodings: 2,
  /** RESTORE accepts the payloads of Redis 7.2 and later, and of Valkey. */
  laterDumpFormats: 2,
  /** An XREADGROUP that finds nothing still creates its consumer and updates its seen time. */
  idleConsumersSeen: 2,

  // Versions 3 and 4 changed only how state.db stores the data. This entry is a lower bound.

  /** ACL rules may name only the commands of the log's version. Earlier logs use version 4's. */
  versionedAclCommands: 4,

  // Version 5, in release 0.2.0.

  /** Writes and scripts are limited by command-memory-limit. */
  commandMemoryLimit: 5,
  /** Redis replicas receive commands with the same effect instead of whole values. */
  exactReplication: 5,
  /** A failed or incomplete transfer from a Redis server leaves no partial data. */
  atomicSourceWrites: 5,
  /** DUMP and RESTORE use Redis's own forms for lists, streams and short values. */
  exactDumps: 5,
  /** IDMPAUTO computes the digest that Redis does. */
  redisEntryDigest: 5,
  /** An opening parenthesis inside an ACL selector does not start another one. */
  flatAclSelectors: 5,
  /** ACL RESTTOKEN. */
  restTokens: 5,

  // Version 6, in release 0.2.0.

  /** Large collections are listed and sampled in the order of hashes, not of insertion. */
  hashOrder: 6,
  /** BITFIELD extends a long string without building its zeros. */
  sparseBitfield: 6,
  /** Commands read their settings from the replicated state. */
  settingsInCommands: 6,
  /** Bloom filters. */
  bloom: 6,
  /** Search indexes. */
  search: 6,
  /** Vector sets. */
  vectorSets: 6,
  /** ACL rules for databases. */
  aclDatabases: 6,
  /** DELIFEQ and SCRIPT SHOW. */
  valkeyCommands: 6,
  /** BYPOLYGON and AGGREGATE COUNT. */
  redis88Options: 6,
  /** Arguments are checked in the order, and with the errors, of Redis 8.8 instead of 7.0. */
  redis88Arguments: 6,
  /** NOPERM errors have the texts of Redis 8.8. */
  redis88Denials: 6,
  /** OBJECT ENCODING and OBJECT REFCOUNT answer as Redis 8.8 does. */
  redis88Objects: 6,
  /** The Lua API, and what a script may call, are those of Redis 8.8. */
  redis88Scripts: 6,
  /** The counters of streams and consumer groups are those of Redis 8.8. */
  redis88Streams: 6,
  /** JSON filters, arithmetic and replies are those of Redis 8.8. */
  redis88Json: 6,
  /** The replication stream, in both directions, is that of Redis 8.8. */
  redis88Replication: 6,
  /** Doubles in replies have their shortest form instead of 17 digits. */
  shortDoubles: 6,
  /** A woken command runs again on all its keys, not only on the one that woke it. */
  wakeOnAllKeys: 6,
  /** RESTORE accepts a payload whose checksum is zero. */
  uncheckedDumps: 6,

  // Version 7, in release 0.3.0.

  /** FT.DROP, SVS-VAMANA and more vector types. */
  searchExtended: 7,
  /** The users of `user` lines and of an ACL file. */
  declaredUsers: 7,
  /** The retry of a request whose reply was too long to store answers UNKNOWN. */
  forgottenReplyUnknown: 7,
  /** A command of known size is checked against the memory limit before it changes anything. */
  refusalBeforeChanges: 7,
  /** A command is not charged for elements that it only removes or counts, or does not return. */
  chargedForWhatItHolds: 7,
  /** state.db has checksums. Releases that know only earlier versions cannot open it. */
  rowChecksums: 7,
  /** The running digest covers doubles, maps, sets, wide integers and the texts of errors. */
  wholeDigests: 7,
  /** Tenants, and more than 16 databases. */
  tenants: 7,
  /** Shards. A stored reply has the hash slot of its command. */
  shards: 7,

  // Version 8, in release 0.4.0.

  /** Lua's `long` and `size_t` have 64 bits wherever a script can observe the difference. */
  wideLuaIntegers: 8,
  /** Cursors have at most 14 digits. */
  shortCursors: 8,
  /** The scripts of EVAL are evicted by their last use, and never displace loaded ones. */
  keptScripts: 8,
  /** Scripts that may write can call INFO, PUBSUB and CLUSTER KEYSLOT. */
  introspectionInScripts: 8,
  /** The script flags no-cluster and allow-cross-slot-keys, and Redis's errors about slots. */
  scriptSlotFlags: 8,
  /** `max-work` counts indexing and more loops, but neither removals nor one listing of keys. */
  calibratedWork: 8,
  /** A shard gives up slots for later claims, and a lost shard without slots can be removed. */
  laterClaims: 8,
  /** CLUSTER SLOT-STATS. Nodes list their named clients for each other. */
  slotStats: 8,
  /** Time series. */
  timeSeries: 8,
  /** Arrays. */
  arrays: 8,
  /** Cuckoo filters, count-min sketches, top-k and t-digests. */
  sketches: 8,
  /** RAFT.CLUSTER CLEAR, which deletes the records of lost writes. */
  lostWrites: 8,
  /** Entries may be committed in memory: receipts between nodes, and CLIENT DURABILITY. */
  memoryDurability: 8,
  /** The reworded reply to a command that threw, which is part of the digest. */
  serverBugReply: 8,

  // Version 9, in release 0.5.0.

  /** Popped elements are held until their client's node releases them; `pop-delivery`. */
  heldPops: 9,
  /** WAITAOF in a script no longer claims that the node has synced the script's writes. */
  unsyncedScripts: 9,
  /** A vote says whether the voter may have lost unsynced entries. A loss starts a new timeline. */
  timelines: 9,
  /** RESTORE and full syncs read every form of series, sketches and documents that Redis loads. */
  allModuleForms: 9,
  /** A copy of a series has no rules, and RENAME never puts a rule into effect again. */
  copiesWithoutRules: 9,
  /** The commands of series, sketches and documents accept the arguments of Redis's modules. */
  moduleArguments: 9,
  /** RESTOREPART. */
  restoreInParts: 9,
  /** Indexes of arrays from 2^63 on are big numbers in RESP3. */
  bigArrayIndexes: 9,
  /** A page of SCAN with few matches continues through more keys, and KEYS does no key lookups. */
  searchingScans: 9,
  /** `max-work` counts what Lua's libraries do for each value that they convert. */
  conversionWork: 9,
  /** The compaction of a cuckoo filter counts only the work for its entries. */
  sparseCompaction: 9,
  /** An entry deletes expired keys in proportion to the time since the last one, or defers that. */
  pacedExpiry: 9,
  /** XCFGSET refuses the names of JavaScript's own properties, such as `constructor`. */
  streamParameterNames: 9,
  /** In a JSONPath, the two escapes of a surrogate pair stand for one character. */
  surrogatesInPaths: 9,

  // Version 10, in release 0.6.0.

  /** RESTORE accepts a known type in a payload of a later RDB version. */
  laterDumpVersions: 10,
  /** Clients blocked on an empty key cost no work just because another key has stream readers. */
  streamWaitersByKey: 10,
  /** When a stream's reader stays blocked, readers with the same condition are not retried. */
  sharedWaitConditions: 10,
  /** ACL SETUSER default without a rule for passwords leaves each node's `--password` in force. */
  keptNodePassword: 10,
  /** A change of an index needs its user's permission for the keys of that index. */
  indexPermissions: 10,
  /** A user without FLUSHALL and FLUSHDB may not call SFLUSH, unless a rule names it. */
  flushPermissions: 10,
  /** The replies of idempotency keys are keys of an internal database, and have no total limit. */
  repliesAsData: 10,
  /** The size limit for cached scripts is derived from `command-memory-limit`. */
  scriptsWithinMemory: 10,
  /** The size limits for users, index definitions and blocked commands are derived from it too. */
  metadataWithinMemory: 10,
  /**
   * Pages of scans, and the expiry of one entry, have byte limits. Lists of names count as memory.
   */
  groupsByBytes: 10,
  /**
   * These count as memory: a list's elements by their real size, the matches of a JSON path, the
   * arguments of a script's call, the texts of SORT BY, the escapes of stream entries and labels,
   * and the rows of LPOS, XINFO, XPENDING and geo searches, which drop those beyond COUNT
   * early. So do long JSON paths, filters of time series, and the parts of an ACL rule. The size
   * of an index definition is checked before it is parsed.
   */
  countedCopies: 10,
  /**
   * `command-memory-limit` bounds new key names, sorted names and their common prefixes. It also
   * bounds the heap of a script whose arguments are long.
   */
  nameLimits: 10,
  /** Compiling new Lua code counts as memory. Its `#!` line and its functions have limits. */
  countedCompiling: 10,
  /** `command-memory-limit` bounds what one entry adds to the stream for Redis replicas. */
  streamWithinMemory: 10,
  // Version 11, in release 0.7.0.
  /** RANDOMKEY and SCAN MATCH count existing keys, and not the ids of deleted ones. */
  sparseIds: 11,
  /** A worker that waits for some dozens of queues is never refused for memory. */
  manyQueues: 11,
  /** Long names and Lua code count as less memory. */
  lowerEstimates: 11,
  // Version 12, in release 0.8.0.
  /**
   * A set operation that stores into one of its large sources writes and counts only the changes.
   */
  combinedInPlace: 12,
  /** cjson and cmsgpack stop at 1,000 levels, instead of at the runtime's stack overflow. */
  luaNesting: 12,
  /** A new TTL or name does not count a long string as memory, and deletions count less. */
  uncountedValues: 12,
  /** Once an entry has changed much data, its remaining commands are deferred to a later entry. */
  deferredCommands: 12,
  // Version 13, in release 0.9.0.
  /** In a logged script, OBJECT IDLETIME is no longer always 0, and FREQ has its own error. */
  unknownKeyUse: 13,
  /** ACL user names and patterns may contain the byte 0xA0. */
  aclUtf8: 13,
  /** A key or field lives through the millisecond of its expiry time. */
  lastMillisecond: 13,
  // Version 14, in release 0.10.0.
  /** No command sees expired hash fields, and a write first deletes the expired data of its keys. */
  expiredAsDeleted: 14,
  /** A small JSON document is rewritten when data are removed from it, which changes its work. */
  erasedJson: 14,
  /** A blocked BLMOVE or BRPOPLPUSH is answered even if it moves the element "nothing". */
  movesAnyElement: 14,
  /** Members without a cluster secret share a key. */
  memberKeys: 14,
  /** RAFT.CLUSTER RESUME, which overrules the stop of a second cluster. */
  secondClusters: 14,
  /** Nodes number the messages of PUBLISH, and copy them to each other. The log is unaffected. */
  keptMessages: 14,
  /** In a logged script, PUBLISH and OBJECT IDLETIME return a logged number, or else no number. */
  noInventedNumbers: 14,
  /** A proxy keeps the watched keys of its clients, and any node can restore them. */
  movedWatches: 14,
  /** CLIENT MAINT_NOTIFICATIONS, which ACL rules may name. */
  failoverNotices: 14,
  /** Announced pops are released before their node is dropped. Releases may name ranges. */
  deliveryNotices: 14,
  /** A string of 8 KiB or more is stored in parts once a part of it is changed. */
  patchedStrings: 14,
  /** The `avg` of a time series is finite even if the sum of its bucket is not. */
  largeAverages: 14,
  /** CF.INSERT stops at the first item that does not fit into 1,024 sub-filters. */
  fullCuckooFilters: 14,
  /** MEMORY USAGE counts all elements of a collection, instead of the first SAMPLES. */
  unsampledMemoryUsage: 14,
  /** The path of a JSON write may ask for inner values first, as clients over HTTP expect. */
  deepestFirstWrites: 14,
  /** CLUSTERSCAN, and Valkey's names for subcommands of SENTINEL, which ACL rules may name. */
  valkeyDiscovery: 14,
  /** Each tenant can replicate from a Redis server, and has its own stream for Redis replicas. */
  tenantReplication: 14,
  /** Each tenant has slots of its own, and lives wholly on one shard until it is spread. */
  wholeTenants: 14,
} as const;
