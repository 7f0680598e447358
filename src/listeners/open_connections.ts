/** The connections of a listener, which are checked at an interval. Without any, no timer runs. */
export class OpenConnections<T> implements Iterable<T> {
  readonly #connections = new Set<T>();
  readonly #intervalMs: number;
  readonly #check: (connection: T) => void;
  #timer: ReturnType<typeof setInterval> | undefined;

  constructor(intervalMs: number, check: (connection: T) => void) {
    this.#intervalMs = intervalMs;
    this.#check = check;
  }

  get size(): number {
    return this.#connections.size;
  }

  add(connection: T): void {
    this.#connections.add(connection);
    if (this.#timer !== undefined) return;
    this.#timer = setInterval(() => this.#checkAll(), this.#intervalMs);
    this.#timer.unref?.();
  }

  delete(connection: T): void {
    this.#connections.delete(connection);
  }

  [Symbol.iterator](): Iterator<T> {
    return this.#connections.values();
  }

  /** Ends the checks. */
  stop(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #checkAll(): void {
    if (this.#connections.size === 0) this.stop();
    for (const connection of this.#connections) this.#check(connection);
  }
}
