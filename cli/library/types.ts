/** The settings of a node or a cluster. All are optional. */
export interface ServerOptions {
  /** The data directory. Default: a temporary directory, which `close` removes. */
  readonly data?: string;
  /** The password for Redis clients. Default: none. */
  readonly password?: string;
  /** The token for HTTP clients. Default: a random token. */
  readonly token?: string;
  /** Receives each log line. Default: no logging. */
  readonly log?: (line: string) => void;
  /** Whether a write is acknowledged after the fsync, or before it. Default: "disk". */
  readonly durability?: "disk" | "memory";
  /**
   * Any other flag of `balsa serve`, as `maxmemoryPolicy` or `"maxmemory-policy"`: text, a number,
   * a boolean or a list.
   */
  readonly [setting: string]: unknown;
}

/** The settings of a node. All are optional. */
export interface BalsaOptions extends ServerOptions {
  /** The port for Redis clients. Default: a free port. */
  readonly port?: number;
  /** The port for HTTP. Default: a free port. */
  readonly httpPort?: number;
}

/** The addresses of a node. */
export interface BalsaAddress {
  /** The URL for Redis clients, as "redis://127.0.0.1:49152". */
  readonly url: string;
  readonly host: string;
  readonly port: number;
  /** The URL for HTTP clients, as "http://127.0.0.1:49153". */
  readonly httpUrl: string;
  /** The token for HTTP clients, such as `@upstash/redis`. */
  readonly token: string;
}

/** A node in this process. */
export interface Balsa extends BalsaAddress {
  /** Freezes the node: its connections stay open, and nothing is answered. */
  pause(): Promise<void>;
  /** Lets a paused node continue. */
  resume(): Promise<void>;
  /** Stops the node and removes its temporary data. */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** The settings of a cluster. All are optional. */
export interface ClusterOptions extends ServerOptions {
  /** The number of nodes, 1 to 9. Default: 3. */
  readonly nodes?: number;
  /** Whether to start `balsa proxy` too. Default: false. */
  readonly proxy?: boolean;
}

/** A cluster with a process for each node. The processes end when this process ends. */
export interface BalsaCluster {
  /** The addresses of all nodes, including stopped ones. A node keeps its ports. */
  readonly nodes: readonly BalsaAddress[];
  /** With the option `proxy`: the address at which clients notice no failover. */
  readonly proxy?: BalsaAddress;
  /** The token for HTTP clients, which is the same for all nodes. */
  readonly token: string;
  /** Resolves to the index of the leader in `nodes`, as soon as there is a leader. */
  leader(): Promise<number>;
  /** Kills a node without a shutdown, as a power failure would. Resolves when it has ended. */
  kill(node: number): Promise<void>;
  /** Restarts a node with its data. Resolves when it is ready, or without a majority, listens. */
  restart(node: number): Promise<void>;
  /** Freezes a node: its connections stay open, and nothing is answered. Not on Windows. */
  pause(node: number): Promise<void>;
  /** Lets a paused node continue. */
  resume(node: number): Promise<void>;
  /** Stops all nodes and removes their temporary data. */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** Starts a node in this process. Resolves when it is ready. */
export type StartBalsa = (options?: BalsaOptions) => Promise<Balsa>;

/** Starts a cluster on this machine. Resolves when it is ready. */
export type StartCluster = (options?: ClusterOptions) => Promise<BalsaCluster>;
