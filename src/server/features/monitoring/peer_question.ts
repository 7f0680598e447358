import type { Bytes } from "../../../base/bytes.ts";
import type { Clock } from "../../../base/clock.ts";
import type { NodeId } from "../../../raft/types.ts";
import type { PeerMessages } from "../../peer_link.ts";

/** The values of a node's answer; undefined if it has not answered in time. */
export type PeerAnswer = readonly Bytes[] | undefined;

export interface PeerQuestionOptions {
  readonly peers: Pick<PeerMessages, "on" | "send">;
  readonly clock: Pick<Clock, "after">;
  /** The names of the messages `question ID argument …` and `answer ID value …`. */
  readonly names: readonly [question: string, answer: string];
  readonly timeoutMs: number;
  /** Handles another node's question. It may call `answer` later, or never. */
  readonly serve: (args: readonly Bytes[], answer: (values: readonly Bytes[]) => void) => void;
}

/** One kind of question that nodes ask each other. */
export class PeerQuestion {
  readonly #options: PeerQuestionOptions;
  /** By node and ID. */
  readonly #pendingAnswers = new Map<string, (values: PeerAnswer) => void>();
  #lastId = 0;

  constructor(options: PeerQuestionOptions) {
    this.#options = options;
    const { peers, names: [question, answer], serve } = options;
    peers.on(
      answer,
      (from, args) => this.#pendingAnswers.get(`${from} ${args[1]}`)?.(args.slice(2)),
    );
    peers.on(
      question,
      (from, args) =>
        serve(args.slice(2), (values) => peers.send(from, [answer, args[1]].concat(values))),
    );
  }

  ask(node: NodeId, args: readonly Bytes[]): Promise<PeerAnswer> {
    const { clock, peers, names: [question], timeoutMs } = this.#options;
    const id = String(++this.#lastId);
    return new Promise((resolve) => {
      const settle = (values?: PeerAnswer) => {
        timer.cancel();
        this.#pendingAnswers.delete(`${node} ${id}`);
        resolve(values);
      };
      const timer = clock.after(timeoutMs, () => settle());
      this.#pendingAnswers.set(`${node} ${id}`, settle);
      if (!peers.send(node, [question, id].concat(args))) settle();
    });
  }
}
