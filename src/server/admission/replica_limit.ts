import type { Bytes } from "../../base/bytes.ts";
import { assert } from "../../base/assert.ts";
import type { DataCommand } from "../../commands/command.ts";
import type { DataContext } from "../../commands/data_context.ts";
import { WRITE_IN_READ_ONLY_SCRIPT } from "../../commands/scripting/calls.ts";
import type { ScriptSurroundings } from "../../commands/scripting/surroundings.ts";
import type { NodeId } from "../../raft/types.ts";
import { resolve } from "../../commands/table.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import type { Limits } from "../limits.ts";
import type { PeerRun } from "../peer_link.ts";
import { isScriptWithoutFlags } from "../reads/script_reads.ts";
import { type ClientRequest, requestOf } from "../clients/request.ts";
import { mayWrite } from "./request_effects.ts";
import type { Rule, Verdict } from "./rule.ts";

const TOO_FEW_REPLICAS = new ErrorReply("NOREPLICAS Not enough good replicas to write.");

/**
 * min-replicas-to-write: refuses writes while this node is connected to too few other nodes.
 * min-replicas-max-lag has no effect, because a silent connection is closed within seconds.
 */
export class ReplicaLimit implements Rule {
  readonly #limits: Pick<Limits, "replicasMin">;
  readonly #scripting: ScriptSurroundings;
  readonly #connectedNodes = new Set<NodeId>();

  constructor(scripting: ScriptSurroundings, limits: Pick<Limits, "replicasMin">) {
    this.#scripting = scripting;
    this.#limits = limits;
  }

  get isActive(): boolean {
    return this.min > 0;
  }

  /** 0: no limit. */
  get min(): number {
    return this.#limits.replicasMin;
  }

  /** The other nodes that this node is connected to. */
  get connectedCount(): number {
    return this.#connectedNodes.size;
  }

  get isUnmet(): boolean {
    return this.#connectedNodes.size < this.min;
  }

  connected({ nodeId }: PeerRun): void {
    this.#connectedNodes.add(nodeId);
  }

  disconnected(node: NodeId): void {
    this.#connectedNodes.delete(node);
  }

  check(request: ClientRequest): Verdict {
    if (!this.isUnmet || this.#isPlainScript(request)) return "run";
    return mayWrite(this.#scripting, request) ? TOO_FEW_REPLICAS : "run";
  }

  /**
   * While there are too few nodes, converts a script without flags to a read-only one, because it
   * is not known in advance whether the script writes.
   */
  asReadOnlyScript(request: ClientRequest): ClientRequest | undefined {
    if (!this.isUnmet || !this.#isPlainScript(request)) return undefined;
    const { session, command, argv } = request;
    const args = [`${command.name}_ro`, ...argv.slice(1)];
    const read = resolve(args);
    assert(!(read instanceof ErrorReply) && read.path === "read", "it takes the same arguments");
    const run: DataCommand["run"] = (...call) => runAsRead(read, ...call);
    return requestOf(session, { ...read, name: command.name, run }, args);
  }

  #isPlainScript(request: ClientRequest): boolean {
    // A script of a restricted user, or inside IDEMPOTENT, is wrapped in other arguments. It is
    // refused outright.
    return /^eval(sha)?$/i.test(request.argv[0]) && isScriptWithoutFlags(this.#scripting, request);
  }
}

/** Runs a script read-only. A write fails with NOREPLICAS instead of the error of EVAL_RO. */
function runAsRead(read: DataCommand, context: DataContext, argv: readonly Bytes[]): Reply {
  const reply = read.run(context, argv);
  const prefix = WRITE_IN_READ_ONLY_SCRIPT.text;
  if (!(reply instanceof ErrorReply) || !reply.text.startsWith(prefix)) return reply;
  return new ErrorReply(TOO_FEW_REPLICAS.text + reply.text.slice(prefix.length));
}
