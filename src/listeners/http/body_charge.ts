import { clearTimeout, setTimeout } from "node:timers";
import type { MemoryBudget } from "../../server/memory/budget.ts";
import type { LargeRequests, RequestSender } from "../../server/memory/large_requests.ts";

/** The share of one HTTP request in the account of large requests. */
export class BodyCharge implements RequestSender {
  /** Called every few seconds while others wait for this request. */
  onStalled: () => void = () => {};
  readonly #requests: LargeRequests;
  readonly #budget: MemoryBudget;
  readonly #timeoutMs: number;
  #bytes = 0;
  #endWait: ((hasSpace: boolean) => void) | undefined;

  constructor(budget: MemoryBudget, timeoutMs: number) {
    this.#budget = budget;
    this.#requests = budget.requests;
    this.#timeoutMs = timeoutMs;
  }

  /** Waits for space for more bytes. Returns false after the timeout, or if the process has none. */
  async add(bytes: number): Promise<boolean> {
    return await this.#reserve(bytes) && this.#budget.receives(bytes);
  }

  #reserve(bytes: number): boolean | Promise<boolean> {
    const before = this.#bytes;
    this.#bytes += bytes;
    return this.#requests.hold(this, before, bytes) || new Promise((resolve) => {
      const timer = setTimeout(() => resolve(false), this.#timeoutMs);
      this.#endWait = (hasSpace) => {
        clearTimeout(timer);
        resolve(hasSpace);
      };
    });
  }

  /** Notes the size of a body that cannot wait. Returns false if it must be refused. */
  reach(bytes: number): boolean {
    if (!this.#budget.receives(2 * (bytes - this.#bytes))) return false;
    return this.#requests.hold(this, this.#bytes = bytes) || !this.#requests.isOverdrawn;
  }

  proceed(): void {
    this.#endWait?.(true);
  }

  /** Makes a waiting `add` return false. */
  cancel(): void {
    this.#endWait?.(false);
  }

  stalled(): void {
    this.onStalled();
  }

  release(): void {
    this.#requests.release(this);
  }
}
