// What a proxy and a node send each other on the RESP port: see ../../proxy/README.md.

import { Buffer } from "node:buffer";
import type { Bytes } from "../../base/bytes.ts";
import type { ProxyFront } from "../../commands/client_view.ts";
import type { AttemptStart } from "../../server/features/proxy_sessions/attempt.ts";
import type { MessageCursor } from "../../base/log_place.ts";
import type { NodeStanding } from "../../server/features/proxy_sessions/standing.ts";

/** The first bytes of a proxy's connection. Frames follow. Stream 0 is the connection itself. */
export const MAGIC = "@proxy2\r\n";
/** The first bytes from a proxy of 0.6.0, which a node refuses. */
export const MAGIC_TOO_OLD = "@proxy\r\n";

/** The input window: how far a proxy may send beyond the input that the node has accepted. */
export const WINDOW_BYTES = 256 * 1024;
/** The overhead that each frame counts against the output window. */
export const FRAME_BYTES = 64;

/**
 * The types of a proxy's frames. Each comment lists the frame's numbers and payload:
 * - `confirmed`: the client has received the replies to its input up to this offset.
 * - `sentMs`: the log time at which the proxy sent the frame, as far as the proxy knows.
 * - `acknowledgedBytes`: the amount of the stream's output from which its window is counted.
 */
export const TO_NODE = {
  /** JSON: a Hello. It opens a stream. */
  hello: 1,
  /** `confirmed, sentMs, acknowledgedBytes`, and the client's next bytes. */
  data: 2,
  /** The client has ended its side. */
  end: 3,
  /** `confirmed`: the client has left, and no further attempt follows. */
  leave: 4,
  /** As `data`, and asks for a mark. */
  ping: 5,
  /** Asks for a report, with the members if the flags are 1. The first probe names the proxy. */
  probe: 6,
  /**
   * As `data`, plus `isPartial`. Asks the node to end the stream between two commands, after the
   * messages published so far. If `isPartial` is 1, it need not wait for the log or silent nodes.
   */
  finish: 7,
  /** Ends the attempt. The client may still be connected. */
  reset: 8,
  /** `bytes`: the output window, by which each stream may exceed its `acknowledgedBytes`. */
  window: 9,
  /** As `data`, and a MessageCursor: the former attempt has ended after the messages up to there. */
  takeOver: 10,
  /** JSON: the ShardPorts of the proxy. */
  shardPorts: 11,
} as const;

/** The types of a node's frames. */
export const TO_PROXY = {
  /** A Mark, and the next bytes for the client. */
  data: 1,
  /** A Mark, and as JSON the StateChange that applies from that mark on. */
  state: 2,
  /** The client's connection must close. */
  close: 3,
  /** The log has recorded that the client has left. */
  left: 4,
  /** `logTimeMs`, and a Report as JSON if that has changed. The flags are 1 after a probe. */
  report: 5,
  /**
   * `reader, stalledMs`: a keepalive during a long command. With flags of 1, the node cannot send
   * another before the command ends. `reader` is the stream whose read is running, or 0.
   */
  busy: 6,
  /** Ends the attempt. */
  reset: 7,
  /** Ends an attempt of which nothing has run. With flags of 1, the node has too many clients. */
  refused: 8,
  /** The subscriptions are restored. */
  subscribed: 9,
  /**
   * The ID of the shard at which the client continues, and for a subscriber, its MessageCursor
   * there. Ends the attempt. None of the input after the last mark has run.
   */
  moved: 10,
} as const;

/** The frames for bulk connections, in both directions. The flags are a connection's ID. */
export const BULK = {
  /** A token. With flags of 1, the proxy opens bulk connections when it sees long frames. */
  offer: 16,
  /** The token: the first frame of a bulk connection. */
  join: 17,
  /** On a bulk connection: the answer to `join`, and a keepalive after a probe. */
  alive: 18,
  /** Stands for the next frame of a bulk connection. */
  reference: 19,
  /**
   * No further reference to this bulk connection follows. The node answers once it has received all
   * the connection's frames, and the proxy then closes the connection.
   */
  end: 20,
} as const;

/** The flags of a mark. */
export const FLAG = {
  /** The node asks the proxy to confirm the replies that it has passed to the client. */
  asks: 1,
  /** The Raft log has not yet recorded a confirmation that the proxy session needs. */
  unsettled: 2,
  /** The node is serving: the unanswered input is a blocked command or an incomplete request. */
  waits: 4,
  /** The client would notice a move, so only a failure justifies one. */
  stays: 8,
  /** The connection cannot move. */
  pinned: 16,
  /** The client has keys under WATCH. The connection's state names them. */
  watches: 32,
  /** A command of the open transaction was refused. */
  broken: 64,
  /** Some requests get no reply. */
  silent: 128,
  /** The oldest unanswered command is blocked. */
  blocked: 256,
  /** The client is a Pub/Sub subscriber, or reads an event stream. */
  subscribed: 512,
  /**
   * The log entry that stops earlier attempts (the fence) is pending, so the proxy must confirm no
   * further replies.
   */
  unfenced: 1024,
  /** The node does not renew the window for now. */
  paused: 2048,
  /** A client-side cache depends on the connection. Unless pinned, the connection speaks RESP3. */
  caches: 4096,
  /** The connection reads at a stale level, so a node without a majority can serve its reads. */
  stale: 8192,
  /** Despite `stale`, the oldest unanswered request needs a majority. */
  needsMajority: 16_384,
} as const;

/**
 * A node's statement of how far its output answers a client's input. The proxy can move the client
 * to another node at a mark. An "attempt" is the client's stream to one node.
 */
export interface Mark {
  readonly flags: number;
  /** This attempt's output is complete up to this offset. */
  readonly output: number;
  /** The output up to `output` answers the input up to this offset. */
  readonly answered: number;
  /** The next attempt needs the input from here on: the start of an open transaction. */
  readonly kept: number;
  /** The proxy may send the input up to here. */
  readonly window: number;
  /** No unanswered command has run before this log time. */
  readonly sinceMs: number;
  /** The client has seen nothing after this position of the log. */
  readonly position: number;
  /** Only for a subscriber: the output has its messages up to here. */
  readonly delivered?: MessageCursor;
}

/** The connection state that must be restored at the next node. */
export interface StateChange {
  /** The ID of the proxy session. */
  readonly id?: Bytes;
  /** Encoded requests to replay before the subscriptions. */
  readonly before?: Bytes;
  /**
   * Only with `before`, and only if the client wants notices of failovers. `fixedTimeoutMs`: the
   * client's timeout, if notices do not extend it.
   */
  readonly notices?: { readonly fixedTimeoutMs?: number };
  /** Encoded requests to replay after the subscriptions. */
  readonly after?: Bytes;
  /** Whether `subscriptions` replaces all earlier ones. */
  readonly isComplete?: boolean;
  /** The names to add or remove, by the request that restores them. Watched keys are such names. */
  readonly subscriptions?: readonly (readonly [command: Bytes, name: Bytes, isOn: boolean])[];
  /** The output that ends an event stream in an orderly way, if the proxy must close its client. */
  readonly streamEnd?: Bytes;
  /** The argv that resumes the blocked request which ends at offset `end`. */
  readonly blocked?: { readonly end: number; readonly argv: readonly Bytes[] };
}

/** The first frame of an attempt: what a node needs to continue where the last attempt ended. */
export interface Hello extends AttemptStart {
  readonly protocol: "resp" | "http";
  readonly clusterId: string;
  /** The offset of the first input. The requests that restore the state fill [start, kept). */
  readonly start: number;
  /** The offset from which the client's own input is resent: see `Mark.kept`. */
  readonly kept: number;
  /** The flags of the last mark. */
  readonly flags: number;
  readonly id: Bytes;
  readonly blocked?: StateChange["blocked"];
  /** Restores CLIENT MAINT_NOTIFICATIONS, which a node of 0.9.0 would refuse as a request. */
  readonly wantsNotices?: boolean;
  /** Only for a client on a non-loopback address. */
  readonly client?: { readonly host: string; readonly port: number };
  /** The port of a client on the proxy's machine. */
  readonly port?: number;
  /** Whether it is a subscriber whose former node may not deliver all messages. */
  readonly hasGap?: boolean;
  /** Up to where a subscriber has received messages. */
  readonly delivered?: MessageCursor;
  /** Whether the proxy keeps whole cursors, and moves event streams. One of 0.9.0 does neither. */
  readonly keepsCursors?: boolean;
  /** Whether the former attempt still delivers messages, until `takeOver`. */
  readonly overlaps?: boolean;
  /** Where the client has connected. A proxy of 0.9.0 omits it, and does not know `moved`. */
  readonly front?: Omit<ProxyFront, "shardPorts"> & { readonly isSecure: boolean };
}

/** A proxy's ports for Cluster clients, by the ID of their shard. */
export type ShardPorts = Readonly<Record<"plain" | "tls", ProxyFront["shardPorts"]>>;

/** The pseudo-request that restores watched keys, and its item that says that one has changed. */
export const WATCHED = { request: "@watched", changed: "changed" } as const;

/** The address of a node for clients. */
export interface MemberAddress {
  readonly id: number;
  readonly host: string;
  readonly port: number;
}

/** The shards of a cluster, in the order of its roster. */
export interface RosterReport {
  readonly id: string;
  readonly version: number;
  readonly shards: readonly { readonly id: string; readonly members: readonly MemberAddress[] }[];
  /** The shard of the default tenant, unless that is spread. */
  readonly defaultHome?: string;
}

export interface Report extends Omit<NodeStanding, "logTimeMs"> {
  /** Whether the node has reached its `maxclients`. */
  readonly isFull: boolean;
  /** A proxy of 0.9.0 opens bulk connections only if it sees this. */
  readonly acceptsBulk?: true;
  /** Whether the node continues a subscriber from its cursor, or else closes it. Not in 0.9.0. */
  readonly takesCursors?: true;
  readonly members?: readonly MemberAddress[];
  /** Absent if the cluster never had a second shard. */
  readonly roster?: RosterReport;
}

export function jsonPayload(value: Hello | StateChange | Report | ShardPorts): Buffer {
  return Buffer.from(JSON.stringify(value));
}

export function beginsWith(chunk: Buffer, magic: string): boolean {
  return chunk[0] === magic.charCodeAt(0) && chunk.toString("latin1", 0, magic.length) === magic;
}
