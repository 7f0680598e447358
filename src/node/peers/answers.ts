import * as v from "valibot";
import type { ClusterAnswer, ClusterRequest } from "../../commands/server/cluster_view.ts";
import { Cluster, UNCONFIRMED } from "../../server/cluster/membership_requests.ts";
import type { RaftGroup } from "../../server/group.ts";
import { IN_NO_CLUSTER, Peers } from "../../transport/peers.ts";
import type { SecondClusterWatch } from "../second_cluster/watch.ts";
import { Donor } from "./donor.ts";
import { Founding } from "./founding.ts";
import { AnswerSchema, RequestSchema } from "./questions.ts";
import { PeerRequests } from "./requests.ts";
import type { Whereabouts } from "./search.ts";

const STOPPED = "this cluster has stopped as a second cluster, and admits nodes after balsa resume";

export interface RequestAnswersOptions {
  readonly requests: PeerRequests;
  readonly peers: () => Peers;
  readonly founding: () => Pick<Founding, "standing" | "recordCaller">;
  readonly watch: () => Pick<SecondClusterWatch, "answer" | "stop"> | undefined;
}

/** The parts of the node that exist only while its Raft group runs. */
interface RunningParts {
  readonly group: RaftGroup;
  readonly cluster: Cluster;
  readonly donor: Donor;
}

/** Answers the requests of other nodes (`questions.ts`), which need not be members. */
export class RequestAnswers {
  /** Undefined until the Raft group runs. */
  running: RunningParts | undefined;
  readonly #options: RequestAnswersOptions;

  constructor(options: RequestAnswersOptions) {
    this.#options = options;
  }

  /** Validates the body of a request, and returns the answer. */
  async answer(body: unknown): Promise<unknown> {
    const parsed = v.safeParse(RequestSchema, body);
    if (!parsed.success) return { ok: false, error: parsed.issues[0].message };
    const request = parsed.output;
    if (request.kind === "standing") return this.#options.founding().standing();
    if (request.kind === "whereabouts") return this.#whereabouts();
    const watch = this.#options.watch();
    if (request.kind === "compare") {
      this.#options.founding().recordCaller(request.profile);
      return watch?.answer(request.profile) ?? {};
    }
    // An empty node must join the cluster that serves, although --join may name both.
    if (request.kind === "join" && watch?.stop !== undefined) return { ok: false, error: STOPPED };
    if (this.running === undefined) return { ok: false, error: IN_NO_CLUSTER };
    const { group, cluster, donor } = this.running;
    if (request.kind === "majority") {
      // Forward the request, because the damaged member may not know the leader's address.
      const leaderAddress = this.#options.peers().addressOf(group.leadership.leader);
      const forwarded = leaderAddress && await this.#options.requests.ask(leaderAddress, request);
      return forwarded || await donor.confirmMajority(request.id);
    }
    if (request.kind === "lost") {
      const { id, from, to, folder } = request;
      const error = await group.lostWrites.add({ node: id, from, to, folder });
      return error === undefined ? { ok: true, id } : { ok: false, error: error.text };
    }
    if (request.kind === "state") {
      return donor.sendState(request.id, request.address, request.after);
    }
    const answer = await cluster.request(request);
    if (!answer.ok) {
      // The asking node recognizes an unknown outcome by the text UNCONFIRMED. A joining node needs
      // no such signal, because it asks again after any error.
      const isUnconfirmed = answer.isUnknown && request.kind !== "join";
      return { ok: false, error: isUnconfirmed ? UNCONFIRMED : answer.error };
    }
    if (request.kind !== "join") return answer;
    const { configuration } = group.raft.status();
    return { ...answer, clusterId: group.identity.clusterId, configuration };
  }

  #whereabouts(): Whereabouts {
    const peers = this.#options.peers().connectedPeers();
    return { ok: true, members: peers.map(({ nodeId, address }) => ({ id: nodeId, address })) };
  }
}

/** Sends a request to the leader at `target`. Rejects if the leader does not answer. */
export async function askLeader(
  requests: PeerRequests,
  target: string,
  request: ClusterRequest,
): Promise<ClusterAnswer> {
  const parsed = v.safeParse(AnswerSchema, await requests.ask(target, request));
  if (!parsed.success) throw new Error("no answer");
  const answer = parsed.output;
  return answer.ok ? { ok: true, id: answer.id } : answer;
}
