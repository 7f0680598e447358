import type { Logger } from "../../src/base/log.ts";
import { SYSTEM } from "../../src/node/outside.ts";
import { STATE_VERSION_NEWEST } from "../../src/state_versions.ts";
import type { PeerIdentity } from "../../src/transport/handshake.ts";
import type { Net } from "../../src/transport/net.ts";
import { Peers } from "../../src/transport/peers.ts";

export const CLUSTER = "0123456789abcdef0123456789abcdef";

/** One node's end of the network. It records what the node heard and logged. */
export class TestNode {
  readonly peers: Peers;
  readonly id: number;
  readonly heard: { readonly from: number; readonly text: string }[] = [];
  readonly logged: string[] = [];
  clusterId = CLUSTER;
  incarnation = 1;
  connects = 0;
  readonly left: number[] = [];

  /** `secret`: two secrets with a comma between them while it is being changed. */
  constructor(id: number, secret = "secret", port = 0, outside: Partial<typeof SYSTEM> = {}) {
    this.id = id;
    const log = (message: string, fields?: object): void => {
      this.logged.push(`${message} ${JSON.stringify(fields ?? {})}`);
    };
    const logger: Logger = { debug: log, info: log, warn: log, error: log };
    this.peers = new Peers({
      ...SYSTEM,
      ...outside,
      host: "127.0.0.1",
      port,
      secrets: {
        secretsToOffer: () => secret.split(","),
        acceptedSecrets: () => secret.split(","),
      },
      payloadBytesMax: 1024 * 1024,
      logger,
      local: () => this.identity,
      refuse: (remote) => remote.clusterId === this.clusterId ? undefined : "another cluster",
      mayBeNew: () => false,
      onConnected: () => this.connects++,
      onDisconnected: (nodeId) => this.left.push(nodeId),
      pingPayload: () => new Uint8Array(0),
      onPing: () => {},
      onMessage: (from, { payload }) => this.heard.push({ from, text: payload.toString() }),
      onAccepted: () => ({ frame: () => {}, closed: () => {} }),
    });
    nodes.push(this);
  }

  get identity(): PeerIdentity {
    const { clusterId, incarnation, address } = this;
    return {
      clusterId,
      nodeId: this.id,
      incarnation,
      runs: [incarnation],
      term: 1,
      lastIndex: 0,
      address,
      knows: STATE_VERSION_NEWEST,
    };
  }

  get address(): string {
    return `127.0.0.1:${this.peers.port}`;
  }

  get log(): string {
    return this.logged.join("\n");
  }

  meet(...others: readonly TestNode[]): void {
    this.peers.setMembers(new Map(others.map(({ id, address }) => [id, address])));
  }
}

export const nodes: TestNode[] = [];

/** Stops all nodes that were started. */
export function stopNodes(): void {
  for (const { peers } of nodes.splice(0)) peers.stop();
}

export async function start(
  id: number,
  secret?: string,
  port?: number,
  net?: Net,
): Promise<TestNode> {
  const node = new TestNode(id, secret, port, net === undefined ? {} : { net });
  await node.peers.listen();
  return node;
}

export const areConnected = (a: TestNode, b: TestNode): boolean =>
  a.peers.isConnected(b.id) && b.peers.isConnected(a.id);
