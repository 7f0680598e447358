import type { TenantId } from "../../storage/databases.ts";
import { traitsOf } from "../../storage/tenant_traits.ts";
import type { ClientRequest } from "./request.ts";
import { Wait, type WaitQueue } from "./wait_queue.ts";

/**
 * The steps that a tenant's deliveries may take in one turn (iteration of the event loop). Each
 * receiver and each tested pattern costs a step.
 */
const STEPS_PER_TURN = 5000;
/** The memory of a queued delivery, besides its message. */
const DELIVERY_BYTES = 128;
/** When a tenant's queued deliveries exceed this share of `bytesMax`, its commands wait. */
const THROTTLE_SHARE = 1 / 4;
/** These commands must not overtake a message. */
const ORDERED = /subscribe$|publish$|^(exec|reset|quit)$/;

/** Sends a message, and returns the number of its steps. */
type Delivery = () => number;

interface Backlog {
  /** For the sessions whose commands wait for this backlog. */
  readonly wait: Wait;
  stepsLeft: number;
  bytes: number;
  /** The waiting deliveries are those from `first` on. */
  deliveries: { readonly deliver: Delivery; readonly bytes: number }[];
  first: number;
}

/**
 * Spreads the delivery of each tenant's messages over several turns. `max-work` cannot limit
 * deliveries, because each node has different subscribers, and one script can cause millions.
 */
export class Deliveries {
  /** The tenants with deliveries in this turn, or waiting ones. */
  readonly #backlogs = new Map<TenantId, Backlog>();
  readonly #schedule: () => void;
  readonly #waiting: WaitQueue;
  readonly #bytesMax: number;

  /**
   * `schedule` requests another turn. Beyond `bytesMax` per tenant, deliveries are not deferred.
   */
  constructor(schedule: () => void, waiting: WaitQueue, bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.#waiting = waiting;
    this.#schedule = schedule;
  }

  /** Delivers a message of this size now, or after the tenant's earlier ones. */
  run(tenant: TenantId, bytes: number, deliver: Delivery): void {
    if (!traitsOf(tenant).isMetered) {
      deliver();
      return;
    }
    let backlog = this.#backlogs.get(tenant);
    if (backlog === undefined) {
      const wait = new Wait("the tenant's earlier messages are not yet delivered");
      backlog = { wait, stepsLeft: STEPS_PER_TURN, bytes: 0, deliveries: [], first: 0 };
      this.#backlogs.set(tenant, backlog);
      this.#schedule();
    }
    backlog.deliveries.push({ deliver, bytes: DELIVERY_BYTES + bytes });
    backlog.bytes += DELIVERY_BYTES + bytes;
    drain(backlog, this.#bytesMax);
  }

  /** Makes a command wait for its tenant's deliveries; undefined if it need not wait. */
  delay({ session, command: { name } }: ClientRequest): Wait | undefined {
    const backlog = this.#backlogs.get(session.tenantId);
    if (backlog === undefined || backlog.bytes === 0) return undefined;
    if (backlog.bytes <= this.#bytesMax * THROTTLE_SHARE && !ORDERED.test(name)) return undefined;
    return this.#waiting.add(backlog.wait, session);
  }

  /** Runs the deliveries that this turn still allows, renews the steps, and resumes sessions. */
  endTurn(): void {
    if (this.#backlogs.size === 0) return;
    for (const [tenant, backlog] of [...this.#backlogs]) {
      drain(backlog, this.#bytesMax);
      backlog.stepsLeft = STEPS_PER_TURN;
      if (backlog.bytes === 0) this.#backlogs.delete(tenant);
      else this.#schedule();
      if (backlog.bytes > this.#bytesMax * THROTTLE_SHARE) continue;
      for (const session of this.#waiting.sessions(backlog.wait)) {
        this.#waiting.resumeNow(backlog.wait, session);
      }
    }
  }
}

/** Runs deliveries in order while steps are left, or while the queue exceeds `bytesMax`. */
function drain(backlog: Backlog, bytesMax: number): void {
  while (backlog.bytes > 0 && (backlog.stepsLeft > 0 || backlog.bytes > bytesMax)) {
    const { deliver, bytes } = backlog.deliveries[backlog.first++];
    backlog.bytes -= bytes;
    // `deliver` returns its steps. Each kilobyte of the message makes them count once more.
    backlog.stepsLeft -= 1 + deliver() * (1 + bytes / 1024);
  }
  // Remove the finished deliveries once they are half of the array.
  if (backlog.first * 2 < backlog.deliveries.length) return;
  backlog.deliveries = backlog.deliveries.slice(backlog.first);
  backlog.first = 0;
}
