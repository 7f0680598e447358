import type { Bytes } from "../base/bytes.ts";
import type { ConfigStore } from "../commands/config/store.ts";
import { type OutputLimit, parseOutputLimits } from "../commands/config/types.ts";
import { REQUEST_BYTES_MAX } from "../constants.ts";

/** Linux refuses a longer idle time. */
const KEEP_ALIVE_SECONDS_MAX = 32_767;

/** Requests up to this multiple of the command memory limit are read, so that they get a reply. */
const REQUEST_LIMIT_FACTOR = 2;

/** How many arguments of a command are kept, and how many bytes of each. */
export interface KeptArguments {
  readonly argumentsMax: number;
  readonly bytesMax: number;
}

/** Which commands go into a log of COMMANDLOG, and how many it keeps. */
export interface SizeLogLimits {
  /** The minimum size; negative disables the log. */
  readonly bytes: number;
  readonly entriesMax: number;
}

/** The configuration parameters that the server and its listeners use, as plain numbers. */
export class Limits {
  clientsMax = 0;
  /** A silent connection is closed after this time; 0: never. */
  idleTimeoutMs = 0;
  /** The idle time before TCP keepalive probes on new connections; 0: no probes. */
  keepAliveMs = 0;
  bulkBytesMax = 0;
  /** The limit for a connection's input that is not processed yet. */
  queryBufferBytesMax = 0;
  /** Limit for an unfinished request, bytes. */
  requestBytesMax = 0;
  /** Whether `requestBytesMax` is set by the node's memory, and not by the protocol's limits. */
  isRequestBoundByMemory = false;
  /** Commands that took at least this long go into the slow log; negative: none. */
  slowLogUs = 0;
  slowLogMax = 0;
  /** What an entry of the slow log keeps of a command. */
  slowLogArguments: KeptArguments = { argumentsMax: 0, bytesMax: 0 };
  largeRequests: SizeLogLimits = { bytes: -1, entriesMax: 0 };
  largeReplies: SizeLogLimits = this.largeRequests;
  /** Anything that took at least this long is an event of LATENCY; Infinity: nothing. */
  latencyEventMs = Infinity;
  searchResultsMax = 0;
  password: Bytes = "";
  aclLogMax = 0;
  /** Has no effect; dashboards show it. */
  hz = 0;
  /** Writes need this many other nodes; 0: no limit. */
  replicasMin = 0;
  /** Limit for the buffers of all clients together; 0: none. */
  clientBytesMax = 0;
  /** Limits for the output that clients leave unread. */
  normalOutput: OutputLimit = { hardBytes: 0, softBytes: 0, softSeconds: 0 };
  pubsubOutput: OutputLimit = this.normalOutput;
  replicaOutput: OutputLimit = this.normalOutput;
  /** Whether INFO and LATENCY report how long commands take. */
  tracksLatency = true;
  latencyPercentiles: readonly number[] = [];
  /** The zone that this node reports to clients; "" for none. */
  availabilityZone: Bytes = "";
  readonly #config: ConfigStore;
  readonly #commandMemoryBytes: number;

  /** Tracks changes of `config`. `commandMemoryBytes`: this node's memory for one command. */
  constructor(config: ConfigStore, commandMemoryBytes = Infinity) {
    this.#commandMemoryBytes = commandMemoryBytes;
    this.#config = config;
    this.#update();
    config.onChange(() => this.#update());
  }

  #update(): void {
    const config = this.#config;
    this.clientsMax = config.number("maxclients");
    this.idleTimeoutMs = config.number("timeout") * 1000;
    this.keepAliveMs = Math.min(config.number("tcp-keepalive"), KEEP_ALIVE_SECONDS_MAX) * 1000;
    this.bulkBytesMax = config.number("proto-max-bulk-len");
    this.queryBufferBytesMax = config.number("client-query-buffer-limit");
    const commandBytes = Math.max(config.number("command-memory-limit"), this.#commandMemoryBytes);
    const memoryBound = REQUEST_LIMIT_FACTOR * commandBytes;
    const protocolBound = Math.min(this.queryBufferBytesMax, REQUEST_BYTES_MAX);
    this.isRequestBoundByMemory = memoryBound < protocolBound;
    this.requestBytesMax = Math.min(memoryBound, protocolBound);
    this.slowLogUs = config.number("slowlog-log-slower-than");
    this.slowLogMax = config.number("slowlog-max-len");
    this.slowLogArguments = {
      argumentsMax: config.number("slowlog-entry-max-argc"),
      bytesMax: config.number("slowlog-entry-max-string-len"),
    };
    this.largeRequests = {
      bytes: config.number("commandlog-request-larger-than"),
      entriesMax: config.number("commandlog-large-request-max-len"),
    };
    this.largeReplies = {
      bytes: config.number("commandlog-reply-larger-than"),
      entriesMax: config.number("commandlog-large-reply-max-len"),
    };
    this.latencyEventMs = config.number("latency-monitor-threshold") || Infinity;
    this.searchResultsMax = config.number("search-max-search-results");
    const outputs = parseOutputLimits(config.text("client-output-buffer-limit"));
    this.normalOutput = outputs.get("normal") ?? this.normalOutput;
    this.pubsubOutput = outputs.get("pubsub") ?? this.pubsubOutput;
    this.replicaOutput = outputs.get("slave") ?? this.replicaOutput;
    this.tracksLatency = config.flag("latency-tracking");
    const percentiles = config.text("latency-tracking-info-percentiles");
    this.latencyPercentiles = percentiles === "" ? [] : percentiles.split(" ").map(Number);
    this.password = config.text("requirepass");
    this.aclLogMax = config.number("acllog-max-len");
    this.availabilityZone = config.text("availability-zone");
    this.hz = config.number("hz");
    // A value of 0 for either parameter disables the limit.
    const isLagLimited = config.number("min-replicas-max-lag") > 0;
    this.replicasMin = isLagLimited ? config.number("min-replicas-to-write") : 0;
    this.clientBytesMax = parseBytesOrPercent(
      config.text("maxmemory-clients"),
      config.number("maxmemory"),
    );
  }
}

/** A number of bytes, or a percentage of `whole`. */
function parseBytesOrPercent(text: Bytes, whole: number): number {
  return text.endsWith("%") ? Number(text.slice(0, -1)) / 100 * whole : Number(text);
}
