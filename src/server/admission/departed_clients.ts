import type { ClientRequest } from "../clients/request.ts";
import { WITHDRAWN } from "../errors.ts";
import type { ScriptSurroundings } from "../../commands/scripting/surroundings.ts";
import { mayWrite } from "./request_effects.ts";
import type { Session } from "../clients/session.ts";
import type { Rule, Verdict } from "./rule.ts";
import { Wait, type WaitQueue } from "../clients/wait_queue.ts";
import type { Absence } from "../clients/absence.ts";

/** Local commands that affect more than their own connection, but are not classified as writes. */
const ADMINISTRATIVE_COMMANDS: ReadonlySet<string> = new Set([
  "config|set acl|setuser acl|deluser acl|load client|kill client|pause migrate replicaof slaveof",
  "tenant|add tenant|set tenant|rotate tenant|revoke tenant|remove tenant|replace",
  "failover sentinel|failover raft.transfer_leader",
].flatMap((names) => names.split(" ")));

export interface DepartedClientsOptions {
  readonly absence: Pick<Absence, "isRecent" | "presenceOf">;
  readonly scripting: ScriptSurroundings;
  readonly waiting: WaitQueue;
  /** The total input that undecided clients may buffer, so that a close behind it is seen. */
  readonly readAheadBytes: number;
  /** Whether a client could have failed over to another node. */
  readonly hasOtherNodes: () => boolean;
}

/**
 * After this node was paused or partitioned, runs a write from an earlier connection only if its
 * client is still connected. A client that has left may already have retried the write at another
 * node, and written newer values since (protocol.md, A4).
 */
export class DepartedClients implements Rule {
  readonly wait: Wait = new Wait("it is not yet known whether the client is still connected");
  readonly #options: DepartedClientsOptions;

  constructor(options: DepartedClientsOptions) {
    this.#options = options;
  }

  get isActive(): boolean {
    return this.#options.absence.isRecent;
  }

  check(request: ClientRequest): Verdict {
    const { absence, waiting } = this.#options;
    const { session } = request;
    const presence = session.connection ? absence.presenceOf(session.connection) : "connected";
    if (presence === "connected" || !this.#mayHarm(request)) return "run";
    return presence === "left" ? WITHDRAWN : waiting.add(this.wait, session);
  }

  /** Whether a waiting session should keep reading from its socket, to see whether it is closed. */
  readsAhead(session: Session): boolean {
    const { waiting } = this.#options;
    return waiting.has(this.wait, session) &&
      waiting.sessions(this.wait).reduce((sum, each) => sum + each.queryBufferBytes, 0) <
        this.#options.readAheadBytes;
  }

  /**
   * Whether running the request late could do harm. A single node has no newer write to overwrite,
   * but a pop would lose its element.
   */
  #mayHarm(request: ClientRequest): boolean {
    const { scripting, hasOtherNodes } = this.#options;
    const { command } = request;
    if (!hasOtherNodes()) return command.path === "write" && command.putBack !== undefined;
    return mayWrite(scripting, request) || ADMINISTRATIVE_COMMANDS.has(command.name);
  }
}
