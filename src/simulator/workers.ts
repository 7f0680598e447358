import type { Reply } from "../resp/reply.ts";
import type { PopReceiver } from "../server/clients/session.ts";
import { UnconfirmedPops } from "../server/features/pops/unconfirmed_pops.ts";
import { DEFAULT_TENANT } from "../storage/databases.ts";
import { beginAbsence } from "./absences.ts";
import type { AcceptanceOptions } from "./acceptance.ts";
import { SimpleConnection } from "./clients/impatient.ts";
import type { SimNode } from "./nodes/node.ts";
import type { World } from "./world.ts";

const LIMIT_MS = 60_000;
/** The number of jobs before the fault, and again during it. */
const JOBS = 12;
/** Longer than the time after which a node counts as paused, also on a slow clock. */
const FAULT_MS = 2500;
const WORK_MS_MAX = 20;

/** A connection whose client gets a reply only when its node writes the output. */
class WorkerConnection extends SimpleConnection {
  readonly #pops: UnconfirmedPops;
  #unwritten: Reply[] = [];
  #writtenCount = 0;

  constructor(world: World, node: SimNode) {
    super(world, node);
    this.durability = "disk";
    this.#pops = new UnconfirmedPops(node.process!.clock, {
      written: () => this.#writtenCount,
      abort: () => this.close(),
    });
  }

  override popReceiver(): PopReceiver {
    return this.#pops;
  }

  override deliver(reply: Reply): void {
    if (!this.closed) this.#pops.onQueued(this.#writtenCount + this.#unwritten.push(reply));
  }

  override flush(): void {
    for (const reply of this.#unwritten.splice(0)) {
      this.#writtenCount++;
      super.deliver(reply);
    }
    this.#pops.onWritten();
    super.flush();
  }

  override close(): void {
    this.#unwritten = [];
    this.#pops.onClosed(this.#writtenCount);
    super.close();
    this.release();
  }
}

/**
 * Kills or freezes the first voter while workers there and at the second voter take jobs. Each job
 * must reach one worker, once (protocol.md, P1 to P5). Returns false after a violation.
 */
export async function failAmidJobs(
  options: AcceptanceOptions,
  [victim, survivor]: readonly SimNode[],
): Promise<boolean> {
  const { world, random, within, pass, reportStuck } = options;
  if (survivor.group!.popDelivery(DEFAULT_TENANT) !== "at-least-once") return true;
  const { term, isLeader } = victim.group!.leadership;
  const queue = `jobs${world.nextSessionId()}`;
  const received: Reply[] = [];
  const connections: WorkerConnection[] = [];
  const work = (connection: WorkerConnection): void =>
    connection.send(["BRPOP", queue, "0"], (reply) => {
      if (reply === undefined) return;
      if (Array.isArray(reply)) received.push(reply[1]);
      world.scheduler.after(random.next() * WORK_MS_MAX, () => work(connection));
    });
  const addWorker = (node: SimNode) => {
    connections.push(new WorkerConnection(world, node));
    work(connections.at(-1)!);
  };
  // A surviving node runs each command of its direct clients once.
  let pushedCount = 0;
  let isPushing = false;
  const push = (): void => {
    const jobs = Array.from({ length: JOBS }, (_, at) => `${pushedCount + at}`);
    connections.push(new WorkerConnection(world, survivor));
    isPushing = true;
    connections.at(-1)!.send(["LPUSH", queue, ...jobs], (reply) => {
      if (typeof reply === "number") pushedCount += JOBS;
      isPushing = false;
    });
  };
  for (let left = 3; left > 0; left--) addWorker(victim);
  push();
  const faultAt = 1 + random.below(JOBS);
  await within(LIMIT_MS, () => received.length >= faultAt || (!isPushing && pushedCount === 0));
  await pass(random.next() * WORK_MS_MAX);
  const isKilled = random.next() < 0.5;
  if (isKilled) victim.crash(/* isPowerLost */ false, "amid jobs");
  const endFreeze = isKilled ? undefined : beginAbsence(options, "frozen node", victim);
  const canPush = !isPushing && pushedCount > 0 && survivor.server !== undefined;
  if (canPush) {
    push();
    addWorker(survivor);
  }
  await pass(FAULT_MS);
  await within(LIMIT_MS, () => !isPushing && survivor.group?.held.isEmpty !== false);
  endFreeze?.();
  // A push that has timed out may have run too.
  const hasAll = () =>
    Array.from({ length: pushedCount }, (_, at) => `${at}`).every((job) => received.includes(job));
  if (canPush && !await within(LIMIT_MS, hasAll) && !connections.at(-1)!.closed) {
    return reportStuck("at-least-once loses no element", `${received} of ${pushedCount}`);
  }
  await pass(FAULT_MS);
  for (const connection of connections) connection.abort();
  // Each further election may lose a notice, or drop another node.
  if (survivor.group?.leadership.term !== term + Number(isLeader)) return true;
  world.count("jobs through a fault");
  if (new Set(received).size < received.length) {
    world.oracle.violate("a kill or a freeze repeats no job", `${received}`);
  }
  return world.oracle.violation === undefined;
}
