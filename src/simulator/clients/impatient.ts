import type { Bytes } from "../../base/bytes.ts";
import type { Prng } from "../../base/prng.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import { type ClientConnection, type PopReceiver, Session } from "../../server/clients/session.ts";
import type { SimNode } from "../nodes/node.ts";
import type { World } from "../world.ts";
import { FREE_DBS } from "../oracle/free_databases.ts";
import type { Server } from "../../server/server.ts";
import type { Process } from "../process.ts";

/** A close reaches a running node at most this long after the connection's data. */
const CLOSE_DELAY_MS_MAX = 40;
const THINK_MS_MAX = 60;

export interface ImpatientOptions {
  readonly world: World;
  readonly random: Prng;
  /** The nodes that it tries, in turn. */
  readonly nodes: readonly SimNode[];
  readonly timeoutMs: number;
}

/**
 * A typical application client. It sets a key to increasing numbers. After a timeout or an error it
 * closes its connection, and retries the command at the next node.
 */
export class ImpatientClient {
  /** The last number that was acknowledged. */
  acknowledged = 0;
  readonly errors: string[] = [];
  isStopped = false;
  readonly #options: ImpatientOptions;
  readonly #key: Bytes;
  #failedAttempts = 0;
  #connection: SimpleConnection | undefined;

  constructor(options: ImpatientOptions) {
    this.#options = options;
    this.#key = `order${options.world.nextSessionId()}`;
    this.#send();
  }

  #send(): void {
    if (this.isStopped) return this.#connection?.leave(0);
    const { world, random, nodes, timeoutMs } = this.#options;
    const node = nodes[this.#failedAttempts % nodes.length];
    let isOver = false;
    const end = (reply?: Reply): void => {
      if (isOver) return;
      isOver = true;
      if (reply instanceof ErrorReply) this.errors.push(reply.text);
      if (reply === undefined || reply instanceof ErrorReply) this.#giveUp();
      else this.#recordAcknowledgement(Number(reply));
      world.scheduler.after(1 + random.next() * THINK_MS_MAX, () => this.#send());
    };
    if (this.#connection === undefined && (!node.server || node.group?.isDraining)) return end();
    this.#connection ??= new SimpleConnection(world, node);
    this.#connection.send(["SET", this.#key, `${this.acknowledged + 1}`, "GET"], end);
    world.scheduler.after(timeoutMs, () => end());
  }

  #giveUp(): void {
    const { world, random } = this.#options;
    if (this.#connection !== undefined) world.count("clients that gave up");
    this.#connection?.leave(random.next() * CLOSE_DELAY_MS_MAX);
    this.#connection = undefined;
    this.#failedAttempts++;
  }

  /** `replaced`: the key's value before the acknowledged write. Eviction may have deleted it. */
  #recordAcknowledgement(replaced: number): void {
    if (replaced > 0 && replaced < this.acknowledged) {
      const what = `${this.#key} was ${replaced} after ${this.acknowledged} was acknowledged`;
      this.#options.world.oracle.violate("nothing runs for a client that has left", what);
    }
    this.acknowledged++;
  }
}

/** A connection with one request at a time. */
export class SimpleConnection extends Session implements ClientConnection {
  readonly queryBufferBytes = 0;
  readonly outputBufferBytes = 0;
  readonly outputBlocked = false;
  readonly #process: Process;
  readonly #server: Server;
  #request: readonly Bytes[] | undefined;
  /** Called without a reply when the node closes the connection. */
  #onEnd: (reply?: Reply) => void = () => {};

  constructor(world: World, node: SimNode) {
    super({
      id: world.nextSessionId(),
      nowMs: node.process!.clock.monotonicMs(),
      remoteAddress: "client",
      localAddress: node.name,
      passwordRequired: () => false,
    });
    this.connection = this;
    this.db = FREE_DBS[0];
    this.#process = node.process!;
    this.#server = node.server!;
    this.#server.sessions.set(this.id, this);
  }

  get hasEnded(): boolean {
    return this.inputEnded || this.closed;
  }

  popReceiver(): PopReceiver | undefined {
    return undefined;
  }

  send(argv: readonly Bytes[], onEnd: (reply?: Reply) => void): void {
    if (this.closed) return onEnd();
    this.#onEnd = onEnd;
    this.#process.enter(() => {
      this.#request = argv;
      this.resume();
    });
  }

  /** The client closes. The node reads that `lateMs` after the last request. */
  leave(lateMs: number): void {
    this.#process.enter(() =>
      this.#process.clock.after(lateMs, () => {
        this.inputEnded = true;
        this.flush();
      })
    );
  }

  /** The client resets the connection. */
  abort(): void {
    this.#process.enter(() => this.close());
  }

  deliver(reply: Reply): void {
    this.#onEnd(reply);
  }

  resume(): void {
    if (this.closed) return;
    if (this.#request && this.#server.execute(this, this.#request)) this.#request = undefined;
    this.flush();
  }

  flush(): void {
    if ((this.isFinishing || this.inputEnded) && this.idle && !this.#request) this.close();
  }

  close(): void {
    this.closed = true;
    this.#server.sessions.delete(this.id);
    this.#onEnd();
  }
}
