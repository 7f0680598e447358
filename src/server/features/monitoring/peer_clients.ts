import type { Bytes } from "../../../base/bytes.ts";
import type { Clock } from "../../../base/clock.ts";
import { clientInfoLine } from "../../../commands/connection/client_info.ts";
import type { NodeId } from "../../../raft/types.ts";
import type { TenantId } from "../../../storage/databases.ts";
import { traitsOf } from "../../../storage/tenant_traits.ts";
import type { PeerMessages, PeerRun } from "../../peer_link.ts";
import type { Session } from "../../clients/session.ts";

/** A node that has not answered within this time is left out of the list. */
const ANSWER_MS_MAX = 1000;
/** Offsets the IDs of other nodes' clients, so that CLIENT KILL cannot match a local client. */
const ID_FACTOR = 10 ** 12;

export interface PeerClientsOptions {
  readonly peers: PeerMessages;
  readonly clock: Clock;
  readonly sessions: ReadonlyMap<number, Session>;
}

/**
 * Lists the named clients of the other members, by which job queues find their workers. Messages
 * between nodes: `clients? ID tenant`, answered by `clients ID line …`.
 */
export class PeerClients {
  readonly #options: PeerClientsOptions;
  /** The connected members. */
  readonly #nodes = new Set<NodeId>();
  readonly #pendingAnswers = new Map<string, (lines: readonly Bytes[]) => void>();
  #lastId = 0;

  constructor(options: PeerClientsOptions) {
    this.#options = options;
    const { peers, clock, sessions } = options;
    peers.on("clients?", (from, [, id, tenantText]) => {
      const tenant = Number(tenantText);
      const namedSessions = [...sessions.values()].filter((session) =>
        session.name !== "" && (traitsOf(tenant).administersNode || session.tenantId === tenant)
      );
      const nowMs = clock.monotonicMs();
      const lines = namedSessions.map((each) => clientInfoLine(each, nowMs));
      peers.send(from, ["clients", id].concat(lines));
    });
    peers.on("clients", (_from, args) => this.#pendingAnswers.get(args[1])?.(args.slice(2)));
    peers.watch(this);
  }

  connected({ nodeId }: PeerRun): void {
    this.#nodes.add(nodeId);
  }

  disconnected(node: NodeId): void {
    this.#nodes.delete(node);
  }

  /** The lines of CLIENT LIST that a tenant may see; undefined without other members. */
  list(tenant: TenantId): Promise<Bytes[]> | undefined {
    if (this.#nodes.size === 0) return undefined;
    const nodes = [...this.#nodes].sort((a, b) => a - b);
    return Promise.all(nodes.map(async (node, at) => {
      const offsetId = (id: string) => String((at + 1) * ID_FACTOR + Number(id));
      const lines = await this.#ask(node, tenant);
      return lines.map((line) => `${line.replace(/\d+/, offsetId)} node=${node}`);
    })).then((lists) => lists.flat());
  }

  #ask(node: NodeId, tenant: TenantId): Promise<readonly Bytes[]> {
    const { peers, clock } = this.#options;
    const id = String(++this.#lastId);
    return new Promise((resolve) => {
      const settle = (lines: readonly Bytes[] = []) => {
        timer.cancel();
        this.#pendingAnswers.delete(id);
        resolve(lines);
      };
      const timer = clock.after(ANSWER_MS_MAX, () => settle());
      this.#pendingAnswers.set(id, settle);
      if (!peers.send(node, ["clients?", id, String(tenant)])) settle();
    });
  }
}
