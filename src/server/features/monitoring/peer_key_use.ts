import type { Bytes } from "../../../base/bytes.ts";
import type { Clock } from "../../../base/clock.ts";
import {
  isUseCommand,
  type KeyUseElsewhere,
  USE_UNKNOWN,
  type UseOfKey,
} from "../../../commands/keys/use_elsewhere.ts";
import { resolve } from "../../../commands/table.ts";
import type { NodeId } from "../../../raft/types.ts";
import { err, ErrorReply } from "../../../resp/reply.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import type { Rule, Verdict } from "../../admission/rule.ts";
import type { ClientRequest } from "../../clients/request.ts";
import type { Session } from "../../clients/session.ts";
import { Wait } from "../../clients/wait_queue.ts";
import { qualifiedName } from "../../clients/watches.ts";
import { runsScript, withoutWrappers } from "../../entries/run_as.ts";
import type { PeerMessages } from "../../peer_link.ts";
import { PeerQuestion } from "./peer_question.ts";
import { maxOf, minOf } from "../../../base/arrays.ts";
import { DETECTOR_SCALE } from "../../../base/test_switch.ts";
import type { QueuedCommand } from "../../clients/transaction.ts";

const ANSWER_MS_MAX = 1000 * DETECTOR_SCALE;
/** A question also has the keys of later requests in the pipeline, up to about this many. */
const PIPELINED_KEYS_MAX = 1000;
const AWAITS_NODES = new Wait("the other nodes have yet to report their use of its keys");
const UNUSED: UseOfKey = { idleS: Infinity, uses: 0 };
const NO_KEYS: readonly Key[] = [];

type Key = readonly [db: number, name: Bytes];

export interface PeerKeyUseOptions {
  readonly peers: PeerMessages;
  readonly clock: Clock;
  readonly ops: Pick<RedisOperations, "usage">;
  /** The other members that count as one server with this node, for a client; none if it is alone. */
  readonly nodesFor: (session: Session) => readonly NodeId[];
  /** Whether `nodesFor` may return any node. */
  readonly mayHaveNodes: () => boolean;
  /** Whether a request of a script, without wrappers, may ask for the use of its declared keys. */
  readonly mayAskInScript: (session: Session, argv: readonly Bytes[]) => boolean;
  readonly resume: (session: Session) => void;
  readonly fatal: (error: unknown) => void;
}

/** The answers of the other nodes, for the requests that a session had received when it asked. */
class Report implements KeyUseElsewhere {
  readonly useByName = new Map<string, UseOfKey>();
  /** The size of the session's input when the nodes were asked. */
  inputBytes = Infinity;
  isPending = false;
  /** Set if a node has not answered. */
  error: ErrorReply | undefined;
  readonly #isNeeded: () => boolean;

  constructor(isNeeded: () => boolean) {
    this.#isNeeded = isNeeded;
  }

  find(db: number, key: Bytes): UseOfKey | ErrorReply {
    if (!this.#isNeeded()) return UNUSED;
    return this.useByName.get(qualifiedName(db, key)) ?? this.error ?? USE_UNKNOWN;
  }
}

/**
 * Each node knows only the reads of its own clients. So where the cluster is one server to a
 * client, a request with OBJECT IDLETIME or OBJECT FREQ first waits until all other members have
 * reported their use of its keys. `use? ID (db, key) …` is answered by `use ID (idle, uses) …`.
 */
export class PeerKeyUse implements Rule {
  readonly #options: PeerKeyUseOptions;
  readonly #question: PeerQuestion;
  /** The report of a session that has asked for no key. */
  readonly #emptyReport: Report;

  constructor(options: PeerKeyUseOptions) {
    this.#options = options;
    this.#emptyReport = new Report(options.mayHaveNodes);
    this.#question = new PeerQuestion({
      ...options,
      names: ["use?", "use"],
      timeoutMs: ANSWER_MS_MAX,
      serve: (args, answer) => {
        const values: Bytes[] = [];
        for (let at = 0; at + 1 < args.length; at += 2) {
          const { idleS, uses } = options.ops.usage.knownUse(Number(args[at]), args[at + 1]);
          values.push(String(idleS), String(uses));
        }
        answer(values);
      },
    });
  }

  get isActive(): boolean {
    return this.#options.mayHaveNodes();
  }

  check({ session, command, argv }: ClientRequest): Verdict {
    const { name } = command;
    const mayAsk = name === "exec" || name === "idempotent" || isUseCommand(name, argv) ||
      (command.path !== "local" && command.runsScript);
    if (!mayAsk) return "run";
    const report = session.keyUseElsewhere as Report | undefined;
    if (report?.isPending) return AWAITS_NODES;
    const keys = name === "exec"
      ? session.transaction?.commands.flatMap((each) => this.#keysOf(session, each)) ?? NO_KEYS
      : this.#keysOf(session, { command, argv, db: session.transaction?.db ?? session.db });
    // A queued read runs at EXEC, but a script that may write takes its idle times when it is queued.
    const isDeferred = session.transaction !== undefined && command.path === "read";
    if (isDeferred || (keys.length === 0 && report === this.#emptyReport)) return "run";
    const nodes = this.#options.nodesFor(session);
    if (nodes.length === 0) return "run";
    const endOffset = session.traffic.bytesIn - session.queryBufferBytes;
    if (report !== undefined && endOffset <= report.inputBytes) {
      // After an error the request runs too, because a script may not ask at all.
      if (keys.every(([db, key]) => report.find(db, key) !== USE_UNKNOWN)) return "run";
    }
    // The commands in progress may still need the former report.
    if (report !== undefined && report !== this.#emptyReport && !session.idle) return AWAITS_NODES;
    session.keyUseElsewhere = this.#emptyReport;
    if (keys.length === 0) return "run";
    this.#ask(session, nodes, keys).catch(this.#options.fatal);
    return AWAITS_NODES;
  }

  /** The keys whose use a command may ask for. */
  #keysOf(
    session: Session,
    { command, argv: request, db }: QueuedCommand,
  ): readonly Key[] {
    const args = withoutWrappers(request);
    if (isUseCommand(command.name, args)) return [[db, args[2]]];
    if (!runsScript(command, args)) return NO_KEYS;
    // `[IDEMPOTENT key ttl-ms] EVAL script numkeys key… arg…`, and likewise the others.
    const argv = command.name === "idempotent" ? args.slice(3) : args;
    if (!(Number(argv[2]) > 0) || !this.#options.mayAskInScript(session, argv)) return NO_KEYS;
    return argv.slice(3, 3 + Number(argv[2])).map((key) => [db, key]);
  }

  /** Gives the session a report on these keys, and on those of its next requests. */
  async #ask(session: Session, nodes: readonly NodeId[], first: readonly Key[]): Promise<void> {
    const report = session.keyUseElsewhere = new Report(this.#options.mayHaveNodes);
    report.isPending = true;
    // The session lists its waiting requests only after this one was declined.
    await Promise.resolve();
    report.inputBytes = session.traffic.bytesIn;
    let keys = first;
    for (const argv of session.waitingRequests().slice(1, PIPELINED_KEYS_MAX)) {
      const command = resolve(argv);
      if (command instanceof ErrorReply || keys.length >= PIPELINED_KEYS_MAX) break;
      keys = keys.concat(this.#keysOf(session, { command, argv, db: session.db }));
    }
    const args = keys.flatMap(([db, key]) => [String(db), key]);
    const answers = await Promise.all(nodes.map((node) => this.#question.ask(node, args)));
    const silentAt = answers.findIndex((values) => values?.length !== args.length);
    if (silentAt >= 0) {
      report.error = err(
        `The key's last use is unknown, because node ${nodes[silentAt]} does not answer`,
      );
    } else {
      for (const [at, [db, key]] of keys.entries()) {
        report.useByName.set(qualifiedName(db, key), {
          idleS: minOf(answers.map((values) => Number(values![2 * at]))),
          uses: maxOf(answers.map((values) => Number(values![2 * at + 1])), 0),
        });
      }
    }
    report.isPending = false;
    this.#options.resume(session);
  }
}
