import type { Clock, Timer } from "../../../base/clock.ts";
import { isAfter, type LogPlace } from "../../../base/log_place.ts";
import { DETECTOR_SCALE } from "../../../base/test_switch.ts";
import { memberIds } from "../../../raft/membership.ts";
import { isMajority } from "../../../raft/quorum.ts";
import type { Configuration, NodeId } from "../../../raft/types.ts";
import type { PeerRun } from "../../peer_link.ts";
import { Places, type Source } from "./places.ts";

/** How long a round that is missing messages waits for the rest of the connected nodes. */
const STRAGGLERS_MS = 1000 * DETECTOR_SCALE;

/** The ID of a request that belongs to no round. */
export const NO_ROUND = 0;

export type Run = Pick<PeerRun, "nodeId" | "incarnation">;

export interface SyncRoundsOptions {
  readonly clock: Clock;
  readonly self: NodeId;
  readonly configuration: () => Configuration;
  /** The places up to which this node has the messages. */
  readonly last: Places;
  readonly connected: () => NodeId[];
  /** Asks a node for the messages that this node is missing. The answer has the same ID. */
  readonly ask: (node: NodeId, id: number) => void;
  /** Called if no node has supplied the messages up to a place. */
  readonly giveUp: (source: Source, place: LogPlace) => void;
}

class Round {
  id = 0;
  /** The places of the nodes that have answered. */
  readonly answers = new Map<NodeId, Places>();
  /** The places that moved subscribers have reached. */
  readonly wanted = new Places();
  /** The earliest incarnation of each node whose disconnection this round follows. */
  readonly disconnected = new Map<NodeId, number>();
  isOverdue = false;
  timer: Timer | undefined;
  finish!: () => void;
  readonly finished = new Promise<void>((resolve) => this.finish = resolve);
}

/**
 * Fetches the messages that other nodes have and this node is missing (protocol.md, N4). A round
 * hears from at least one node of every majority, so afterwards this node has each message whose
 * PUBLISH was answered before the round, or knows that it is missing. One round runs at a time.
 */
export class SyncRounds {
  readonly #options: SyncRoundsOptions;
  #running: Round | undefined;
  #next: Round | undefined;
  #lastId = 0;

  constructor(options: SyncRoundsOptions) {
    this.#options = options;
  }

  /**
   * Whether a node has disconnected, and its last messages have not been fetched yet. `run` itself
   * does not count, because it has no messages of its former incarnation. Its first connection is
   * often replaced, when both sides have dialed.
   */
  mayLackMessagesBefore(run: Run): boolean {
    return [this.#running, this.#next].flatMap((round) => [...round?.disconnected ?? []])
      .some(([nodeId, incarnation]) => nodeId !== run.nodeId || incarnation !== run.incarnation);
  }

  /** Resolves after a round that begins after this call. It also tries to reach `wanted`. */
  run(wanted?: Places): Promise<void> {
    const round = this.#next ??= new Round();
    for (const [source, place] of wanted ?? []) round.wanted.raise(source, place);
    this.#review();
    return round.finished;
  }

  onConnected(node: NodeId): void {
    this.#options.ask(node, this.#running?.id ?? NO_ROUND);
  }

  onDisconnected({ nodeId, incarnation }: Run): void {
    this.#running?.answers.delete(nodeId);
    const { disconnected } = this.#next ??= new Round();
    if (!disconnected.has(nodeId)) disconnected.set(nodeId, incarnation);
    this.#review();
  }

  onAnswer(node: NodeId, id: number, places: Places): void {
    if (id !== this.#running?.id) return;
    this.#running.answers.set(node, places);
    this.#review();
  }

  /** Ends the running round if it can end, and begins the next one. */
  #review(): void {
    const { connected, ask } = this.#options;
    while (this.#running === undefined || this.#tryFinish(this.#running)) {
      const round = this.#running = this.#next;
      this.#next = undefined;
      if (round === undefined) return;
      round.id = ++this.#lastId;
      for (const node of connected()) ask(node, round.id);
    }
  }

  #tryFinish(round: Round): boolean {
    const { self, configuration, last, connected, clock, giveUp } = this.#options;
    const isSilent = (node: NodeId) => node !== self && !round.answers.has(node);
    if (isMajority(configuration(), memberIds(configuration()).filter(isSilent))) return false;
    // A source that has answered has sent all its earlier messages itself.
    const missing = new Places();
    for (const places of round.answers.values()) {
      for (const [source, place] of places) {
        if (isSilent(source) && isAfter(place, last.of(source))) missing.raise(source, place);
      }
    }
    const isComplete = missing.size === 0 &&
      [...round.wanted].every(([source, place]) => last.covers({ source, place }));
    if (!isComplete && !round.isOverdue && connected().some(isSilent)) {
      round.timer ??= clock.after(STRAGGLERS_MS, () => {
        round.isOverdue = true;
        this.#review();
      });
      return false;
    }
    round.timer?.cancel();
    for (const [source, place] of missing) giveUp(source, place);
    round.finish();
    return true;
  }
}
