import type { Bytes } from "../../../base/bytes.ts";
import type { Clock } from "../../../base/clock.ts";
import type { OptionalServices } from "../../../base/optional_services.ts";
import { DETECTOR_SCALE } from "../../../base/test_switch.ts";
import type { NodeId } from "../../../raft/types.ts";
import { encodeReply } from "../../../resp/encoder.ts";
import { err, type Reply } from "../../../resp/reply.ts";
import type { PeerMessages } from "../../peer_link.ts";
import { PeerQuestion } from "./peer_question.ts";

/** The timeout for an answer. */
const ANSWER_MS_MAX = 2000 * DETECTOR_SCALE;
const ANSWER_BYTES_MAX = 4 * 1024 * 1024;
const TOO_LONG = err("the reply is too long to be sent to another node");
const DIAGNOSTICS: ReadonlySet<Bytes> = new Set([
  "SLOWLOG GET",
  "LATENCY HISTOGRAM",
  "INFO commandstats",
  "HOTKEYS START",
  "HOTKEYS GET",
]);

/** Whether a node runs this command for another one. */
export function isDiagnostic([name, subcommand]: readonly Bytes[]): boolean {
  return DIAGNOSTICS.has(`${name} ${subcommand}`);
}

export interface PeerCommandsOptions {
  readonly clock: Pick<Clock, "after">;
  readonly peers: Pick<PeerMessages, "on" | "send">;
  readonly services: Pick<OptionalServices, "runAsync">;
  /** Runs a command on this node. Never rejects. */
  readonly run: (argv: readonly Bytes[]) => Promise<Reply>;
}

/**
 * Runs diagnostic commands on other nodes, because each node knows only what its own clients did.
 * Messages between nodes: `run ID argument …`, answered by `ran ID reply`.
 */
export class PeerCommands {
  readonly #options: PeerCommandsOptions;
  readonly #question: PeerQuestion;

  constructor(options: PeerCommandsOptions) {
    this.#options = options;
    this.#question = new PeerQuestion({
      ...options,
      names: ["run", "ran"],
      timeoutMs: ANSWER_MS_MAX,
      serve: (argv, answer) => {
        if (!isDiagnostic(argv)) return;
        void options.services.runAsync("console", async () => answer([await this.#run(argv)]));
      },
    });
  }

  /** Returns each node's reply in RESP2; undefined for a node that did not answer in time. */
  runOnAll(
    self: NodeId,
    nodes: readonly NodeId[],
    argv: readonly Bytes[],
  ): Promise<(Bytes | undefined)[]> {
    return Promise.all(
      nodes.map((node) => node === self ? this.#run(argv) : this.#ask(node, argv)),
    );
  }

  async #run(argv: readonly Bytes[]): Promise<Bytes> {
    const reply = encodeReply(await this.#options.run(argv), 2);
    return reply.length > ANSWER_BYTES_MAX ? encodeReply(TOO_LONG, 2) : reply;
  }

  async #ask(node: NodeId, argv: readonly Bytes[]): Promise<Bytes | undefined> {
    return (await this.#question.ask(node, argv))?.[0];
  }
}
