import type { Bytes } from "../../base/bytes.ts";
import type { Prng } from "../../base/prng.ts";
import { PushReply, type Reply } from "../../resp/reply.ts";
import { Session } from "../../server/clients/session.ts";
import type { SimNode } from "../nodes/node.ts";
import type { Process } from "../process.ts";
import type { World } from "../world.ts";

const CHANNEL = "news";

/** A connection that sends one command at a time. */
class Connection extends Session {
  readonly queryBufferBytes = 0;
  readonly outputBufferBytes = 0;
  readonly outputBlocked = false;
  readonly process: Process;
  /** For a publisher: the number of its acknowledged messages. */
  published = 0;
  /** For a subscriber: the number of the last message received from each publisher. */
  readonly received = new Map<Connection, number>();
  isWaiting = false;
  readonly node: SimNode;
  readonly #onReply: (reply: Reply) => void;

  constructor(world: World, node: SimNode, onReply: (reply: Reply) => void) {
    const addresses = { remoteAddress: "client", localAddress: node.name };
    super({ id: world.nextSessionId(), nowMs: 0, ...addresses, passwordRequired: () => false });
    this.node = node;
    this.process = node.process!;
    this.#onReply = onReply;
  }

  get isLive(): boolean {
    return this.process.isAlive && !this.closed && this.node.server !== undefined;
  }

  send(argv: readonly Bytes[]): void {
    this.process.enter(() => {
      if (!this.isLive) return;
      this.isWaiting = true;
      if (!this.node.server!.execute(this, argv)) this.isWaiting = false;
    });
  }

  deliver(reply: Reply): void {
    this.isWaiting = false;
    this.#onReply(reply);
  }

  resume(): void {}

  flush(): void {}

  close(): void {
    if (this.closed) return;
    this.closed = true;
    this.process.clock.after(0, () => this.release());
  }
}

/**
 * Each node has a subscriber, and a publisher that numbers its messages. A subscriber that has
 * heard from a publisher gets all its later messages, or loses its connection.
 */
export class Subscribers {
  readonly #world: World;
  readonly #subscribers = new Map<SimNode, Connection>();
  readonly #publishers = new Map<SimNode, Connection>();
  readonly #byId = new Map<number, Connection>();

  constructor(world: World) {
    this.#world = world;
  }

  /** Reconnects one node's clients if necessary, and makes its publisher send a message. */
  step(random: Prng): void {
    const world = this.#world;
    const node = random.pick(world.nodes);
    if (node.server === undefined || node.process!.isBlocked) return;
    if (!this.#subscribers.get(node)?.isLive) this.#subscribe(node);
    const known = this.#publishers.get(node);
    const publisher = known?.isLive ? known : this.#addPublisher(node);
    if (publisher.isWaiting) return;
    publisher.send(["PUBLISH", CHANNEL, `${publisher.id} ${publisher.published + 1}`]);
  }

  /** Describes messages of connected publishers that a subscriber is missing; undefined if none. */
  describeMissing(isMember: (node: SimNode) => boolean): string | undefined {
    const isChecked = ({ isLive, node }: Connection) => isLive && isMember(node);
    for (const { node, received } of [...this.#subscribers.values()].filter(isChecked)) {
      for (const [publisher, last] of received) {
        if (!isChecked(publisher) || last >= publisher.published) continue;
        return `${node.name} has ${last} of ${publisher.published} from ${publisher.node.name}`;
      }
    }
    return undefined;
  }

  #addPublisher(node: SimNode): Connection {
    const publisher: Connection = new Connection(this.#world, node, (reply) => {
      if (typeof reply === "number") publisher.published++;
    });
    this.#publishers.set(node, publisher);
    this.#byId.set(publisher.id, publisher);
    return publisher;
  }

  #subscribe(node: SimNode): void {
    const world = this.#world;
    const previous = this.#subscribers.get(node);
    if (previous?.closed) world.count("subscribers disconnected");
    /** What each publisher had sent when the subscription was confirmed. */
    let sentBefore: Map<Connection, number> | undefined;
    const subscriber: Connection = new Connection(world, node, (reply) => {
      const isMessage = reply instanceof PushReply && reply.items[0] === "message";
      if (!isMessage) {
        sentBefore = new Map([...this.#byId.values()].map((each) => [each, each.published]));
      }
      if (!isMessage || sentBefore === undefined || subscriber.closed) return;
      const [id, number] = String(reply.items[2]).split(" ").map(Number);
      const publisher = this.#byId.get(id)!;
      if (number <= (sentBefore.get(publisher) ?? 0)) return;
      const last = subscriber.received.get(publisher) ?? number - 1;
      subscriber.received.set(publisher, number);
      world.count("messages received");
      if (number === last + 1) return;
      const what = `${node.name} gets ${number} after ${last} from ${publisher.node.name}`;
      world.oracle.violateAfterLoss("no message is lost silently", what);
    });
    this.#subscribers.set(node, subscriber);
    subscriber.send(["SUBSCRIBE", CHANNEL]);
  }
}
