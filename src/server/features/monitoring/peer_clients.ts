import type { Bytes } from "../../../base/bytes.ts";
import type { Clock } from "../../../base/clock.ts";
import { DETECTOR_SCALE } from "../../../base/test_switch.ts";
import { answerOtherNode } from "../../../commands/connection/client.ts";
import type { ClientView } from "../../../commands/client_view.ts";
import type { ClientsView, NodeAnswer } from "../../../commands/local_context.ts";
import type { NodeId } from "../../../raft/types.ts";
import { type TenantId, tenantOf } from "../../../storage/databases.ts";
import { traitsOf } from "../../../storage/tenant_traits.ts";
import type { PeerMessages } from "../../peer_link.ts";
import { PeerQuestion, type PeerQuestionOptions } from "./peer_question.ts";

const ANSWER_MS_MAX = 1000 * DETECTOR_SCALE;
const PLAIN_LIST = ["CLIENT", "LIST"];

export interface PeerClientsOptions {
  readonly peers: PeerMessages;
  readonly clock: Clock;
  readonly fatal: (error: unknown) => void;
}

/**
 * Runs the subcommands of CLIENT that concern other clients on the other members. A question has
 * the caller's tenant and the command, whose permissions the caller's node has checked.
 */
export class PeerClients {
  /** This node's clients. Set when the node's view exists. */
  node: ClientsView | undefined;
  /** The previous release knows only this question, which stands for a plain CLIENT LIST. */
  readonly #plainList: PeerQuestion;
  readonly #command: PeerQuestion;

  constructor({ peers, clock, fatal }: PeerClientsOptions) {
    const serve: PeerQuestionOptions["serve"] = ([tenant, ...argv], answer) => {
      if (this.node === undefined) return;
      const node = clientsOf(this.node, Number(tenant));
      answerOtherNode(node, argv.length > 0 ? argv : PLAIN_LIST).then(answer).catch(fatal);
    };
    const common = { peers, clock, serve, timeoutMs: ANSWER_MS_MAX };
    this.#plainList = new PeerQuestion({ ...common, names: ["clients?", "clients"] });
    this.#command = new PeerQuestion({ ...common, names: ["client?", "client"] });
  }

  /** Runs a subcommand of CLIENT on these nodes, for a client of the tenant. */
  run(nodes: readonly NodeId[], tenant: TenantId, argv: readonly Bytes[]): Promise<NodeAnswer[]> {
    const isPlainList = argv.length === 2 && argv[1].toUpperCase() === PLAIN_LIST[1];
    const question = isPlainList ? this.#plainList : this.#command;
    const args = [String(tenant)].concat(isPlainList ? [] : argv);
    return Promise.all(
      nodes.map(async (node) => ({ node, values: await question.ask(node, args) })),
    );
  }
}

/** The clients of a node that a tenant may see. */
function clientsOf(node: ClientsView, tenant: TenantId): ClientsView {
  if (traitsOf(tenant).administersNode) return node;
  const isOwn = (client?: ClientView) => client !== undefined && tenantOf(client.db) === tenant;
  return {
    acl: node.acl,
    databaseCount: node.databaseCount,
    monotonicMs: () => node.monotonicMs(),
    clients: () => [...node.clients()].filter(isOwn),
    client: (id) => isOwn(node.client(id)) ? node.client(id) : undefined,
    unblockClient: async (id, reply) =>
      isOwn(node.client(id)) && await node.unblockClient(id, reply),
    pauseClients: (timeoutMs, mode) => node.pauseClients(timeoutMs, mode, tenant),
  };
}
