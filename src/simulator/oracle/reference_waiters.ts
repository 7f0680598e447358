import type { Bytes } from "../../base/bytes.ts";

/** Identifies a command in the log. */
export interface Origin {
  readonly node: number;
  readonly incarnation: number;
  readonly sequence: number;
}

/** A blocked command, and its name. */
export interface Waiter extends Origin {
  readonly position: number;
  readonly keys: readonly Bytes[];
  readonly name: string;
}

/** The commands that are blocked on lists, in their order. */
export class ReferenceWaiters {
  #waiters: Waiter[] = [];
  #lastPosition = 0;
  /** By a command's name in the log: the queue position that it keeps when it is blocked again. */
  readonly #positions = new Map<string, number>();

  get all(): readonly Waiter[] {
    return this.#waiters;
  }

  add(origin: Origin, db: number, argv: readonly Bytes[]): void {
    const keys = argv.slice(1, -1).map((key) => `${db}/${key}`);
    this.#waiters.push({ ...origin, keys, name: waitName(argv), position: ++this.#lastPosition });
    this.#positions.set(nameInLog(origin), this.#lastPosition);
  }

  /** Removes the first command that waits for a key; undefined if there is none. */
  take(key: Bytes): Waiter | undefined {
    const at = this.#waiters.findIndex((waiter) => waiter.keys.includes(key));
    return at < 0 ? undefined : this.#waiters.splice(at, 1)[0];
  }

  /**
   * Runs an internal command: "cancel" unblocks one command, "drop" those of lost nodes, "rewait"
   * blocks a dropped one again, and "retry" does nothing here. Returns false for any other command.
   */
  run({ node, incarnation, sequence }: Origin, db: number, argv: readonly Bytes[]): boolean {
    const [command, ...args] = argv;
    if (command === "\0cancel") {
      this.#keep((each) =>
        each.node !== node || each.incarnation !== incarnation || each.sequence !== Number(args[0])
      );
    } else if (command === "\0drop") {
      this.#keep((each) => !isDroppedBy(args, each));
    } else if (command === "\0rewait") {
      // The second argument is the sequence number of the earlier wait, and the third is the number
      // of keys. The keys and the command follow.
      const earlierName = nameInLog({ node, incarnation, sequence: Number(args[1]) });
      const position = this.#positions.get(earlierName) ?? Infinity;
      this.#positions.set(nameInLog({ node, incarnation, sequence }), position);
      const end = 3 + Number(args[2]);
      const keys = args.slice(3, end).map((key) => `${db}/${key}`);
      const name = waitName(args.slice(end));
      this.#waiters.push({ node, incarnation, sequence, keys, name, position });
      this.#waiters.sort((a, b) => a.position - b.position);
    } else return command === "\0retry";
    return true;
  }

  #keep(isKept: (waiter: Waiter) => boolean): void {
    this.#waiters = this.#waiters.filter(isKept);
  }
}

/** A drop lists pairs of node and incarnation, and removes the commands of earlier incarnations. */
export function isDroppedBy(args: readonly Bytes[], { node, incarnation }: Origin): boolean {
  const firstKeptByNode = new Map<string, string>();
  for (let i = 0; i < args.length; i += 2) firstKeptByNode.set(args[i], args[i + 1]);
  // "0" stands for all other nodes.
  return incarnation < Number(firstKeptByNode.get(String(node)) ?? firstKeptByNode.get("0") ?? 0);
}

function nameInLog({ node, incarnation, sequence }: Origin): string {
  return `${node}/${incarnation}/${sequence}`;
}

/** The timeout of a blocking command identifies it. */
export function waitName(argv: readonly Bytes[]): string {
  return `wait ${argv[argv.length - 1]}`;
}
