import { Buffer } from "node:buffer";
import * as v from "valibot";
import type { NodeId } from "../../raft/types.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import type { NodePorts } from "../../server/options.ts";
import { FRAME } from "../../transport/frame.ts";
import { parseJson } from "../../transport/json.ts";
import type { Peers } from "../../transport/peers.ts";
import { encodeNumbers, NUMBER_BYTES } from "./link.ts";

/**
 * The size of the two ports at the start of a frame. The rest of the frame is the node's
 * announcement as JSON.
 */
const PORTS_BYTES = 2 * NUMBER_BYTES;
const HOST = v.optional(v.string());
const PORT = v.optional(v.pipe(v.number(), v.integer()));
const AnnouncementSchema = v.object({
  listenHost: HOST,
  isAlwaysMaster: v.optional(v.boolean()),
  sentinelPort: PORT,
  replicaIp: HOST,
  replicaPort: PORT,
  clusterIp: HOST,
  clusterHostname: HOST,
  clusterPort: PORT,
  clusterTlsPort: PORT,
  clusterBusPort: PORT,
});

/**
 * Keeps the RESP ports and announced addresses of all nodes. Each node sends its own to the others.
 */
export class ClientPorts {
  readonly byNode = new Map<NodeId, NodePorts>();
  readonly #log: Pick<NodeStorage["log"], "identity">;
  readonly #peers: () => Peers;
  /** Undefined until this node listens. */
  #own: NodePorts | undefined;

  constructor(log: Pick<NodeStorage["log"], "identity">, peers: () => Peers) {
    this.#log = log;
    this.#peers = peers;
  }

  /** Sets the RESP ports of this node, and reports them to the other nodes. */
  setOwnPorts(ports: NodePorts): void {
    this.#own = ports;
    this.registerOwnPorts();
    for (const peer of this.#peers().connectedPeers()) this.sendTo(peer.nodeId);
  }

  /**
   * Adds this node's own ports to `byNode`, once the node both listens and has an id. The two may
   * happen in either order.
   */
  registerOwnPorts(): void {
    const { identity } = this.#log;
    if (identity !== undefined && this.#own !== undefined) {
      this.byNode.set(identity.nodeId, this.#own);
    }
  }

  sendTo(nodeId: NodeId): void {
    if (this.#own === undefined) return;
    const { port, tlsPort, announcement = {} } = this.#own;
    const json = Buffer.from(JSON.stringify(announcement));
    const payload = Buffer.concat([encodeNumbers(port, tlsPort), json]);
    this.#peers().send(nodeId, FRAME.clientPort, payload);
  }

  /** Records the ports in a frame from a peer. Ignores the frame if the ports are invalid. */
  receive(peer: NodeId, payload: Buffer): void {
    const numberAt = (offset: number) =>
      offset + NUMBER_BYTES <= payload.length ? payload.readDoubleBE(offset) : 0;
    const port = numberAt(0);
    const tlsPort = numberAt(NUMBER_BYTES);
    const isPort = (value: number) => Number.isInteger(value) && value >= 0;
    if (!isPort(port) || port === 0 || !isPort(tlsPort)) return;
    const announcement = parseJson(AnnouncementSchema, payload.subarray(PORTS_BYTES));
    this.byNode.set(peer, { port, tlsPort, ...announcement && { announcement } });
  }
}
