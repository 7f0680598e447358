import * as v from "valibot";
import type { Clock } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { FRAME, type Frame } from "../../transport/frame.ts";
import { encodeJson, parseJson } from "../../transport/json.ts";
import type { PeerConnection } from "../../transport/peer_connection.ts";
import { type FrameHandler, OTHER_CLUSTER, type Peers } from "../../transport/peers.ts";

/**
 * The timeout of a request. It is long because a membership change waits for a leader and a commit.
 */
const ANSWER_TIMEOUT_MS = 15_000;

/** The options of a request. */
export interface AskOptions {
  /** Whether a member of another cluster may answer too. */
  readonly isAnonymous?: boolean;
  /** Called with the reason why there is no answer. */
  readonly onFailure?: (reason: string) => void;
  /** Called with the id of the node that listens at the address; 0 if it is in no cluster yet. */
  readonly onHandshake?: (nodeId: number) => void;
}

/** Requests between nodes, as JSON, each on its own connection. */
export class PeerRequests {
  readonly #peers: () => Peers;
  readonly #clock: Clock;
  readonly #logger: Logger;

  constructor(peers: () => Peers, clock: Clock, logger: Logger) {
    this.#peers = peers;
    this.#clock = clock;
    this.#logger = logger;
  }

  /**
   * Checks that a member of another cluster with the same secret listens at `address`. Such a
   * member refuses this node with OTHER_CLUSTER. Returns undefined in that case, and otherwise a
   * description of what was found.
   */
  async whyNoOtherCluster(address: string): Promise<string | undefined> {
    const handler: FrameHandler = { frame: () => {}, closed: () => {} };
    try {
      const opened = await this.#peers().open(address, { nodeId: 0, purpose: "request" }, handler);
      opened.close("");
      return "it is in no other cluster";
    } catch (error) {
      const reason = messageOf(error);
      return reason.endsWith(OTHER_CLUSTER) ? undefined : reason;
    }
  }

  /** The answer to `request` from the node at `address`; undefined if there is none. */
  async ask(address: string, request: unknown, options: AskOptions = {}): Promise<unknown> {
    try {
      return await this.#exchange(address, request, options);
    } catch (error) {
      const reason = messageOf(error);
      this.#logger.debug("no answer", { address, reason });
      options.onFailure?.(reason);
      return undefined;
    }
  }

  #exchange(address: string, request: unknown, options: AskOptions): Promise<unknown> {
    const { onHandshake, isAnonymous } = options;
    return new Promise((resolve, reject) => {
      let connection: PeerConnection | undefined;
      const timer = this.#clock.after(ANSWER_TIMEOUT_MS, () => {
        connection?.close("");
        reject(new Error("no answer in time"));
      });
      const handler: FrameHandler = {
        frame: ({ type, payload }) => {
          if (type !== FRAME.response) return;
          timer.cancel();
          resolve(parseJson(v.unknown(), payload));
          connection?.close("");
        },
        closed: (reason) => {
          timer.cancel();
          reject(new Error(reason === "" ? "closed without an answer" : reason));
        },
      };
      const to = { nodeId: 0, purpose: "request", isAnonymous } as const;
      this.#peers().open(address, to, handler).then((opened) => {
        connection = opened;
        onHandshake?.(opened.remote.nodeId);
        opened.send(FRAME.request, encodeJson(request));
      }, (error) => {
        timer.cancel();
        reject(error);
      });
    });
  }
}

/** Answers the requests of one connection with what `answer` returns. */
export function answerRequests(
  connection: PeerConnection,
  answer: (request: unknown) => Promise<unknown>,
): FrameHandler {
  const respond = (value: unknown) => connection.send(FRAME.response, encodeJson(value));
  return {
    frame: ({ type, payload }: Frame) => {
      if (type !== FRAME.request) return connection.close("it sent an invalid request");
      const fail = (error: unknown) => respond({ ok: false, error: messageOf(error) });
      answer(parseJson(v.unknown(), payload)).then(respond, fail);
    },
    closed: () => {},
  };
}
