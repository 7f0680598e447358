// Bursts and events in turn, with calm between them.
import { sleep } from "../system/harness.ts";
import { Bystander } from "./checks/bystander.ts";
import { HostMonitor } from "./checks/host.ts";
import {
  awaitCalm,
  awaitHealth,
  awaitListeners,
  awaitRoutes,
  awaitService,
  type Calm,
  measureCalm,
} from "./checks/recovery.ts";
import { Dice } from "./dice.ts";
import { type Event, type EventName, EVENTS } from "./events.ts";
import { type Effect, inSeconds } from "./journal.ts";
import type { Burst } from "./loads/load.ts";
import type { Machine } from "./machine.ts";
import { lastingProblem, PATIENCE_MS, type Run } from "./run.ts";

/** A shorter burst has too few reads beside it for a median. */
const MEASURED_MS_MIN = 2000;
/** The events after which the other nodes have a leader within a second or two. */
const BRIEF_EVENTS: readonly EventName[] = ["stop", "kill", "freeze", "transfer"];
/** A fault takes effect with the next request, and the watcher polls for its result. */
const NOTICE_MS = 1000;
/** A pre-vote, a vote, and one repetition of both after a split vote. */
const ELECTION_ROUND_TRIPS = 4;

/** A machine, by its role at the time of a step. */
type Place = "leader" | "follower" | "far proxy";

export class Schedule {
  readonly #run: Run;
  readonly #dice: Dice;
  readonly #host: HostMonitor;
  readonly #bystanders: readonly Bystander[];

  constructor(run: Run) {
    this.#run = run;
    this.#dice = new Dice(run.setup.seed, "schedule");
    this.#host = new HostMonitor(run);
    this.#bystanders = run.cluster.proxies.map((proxy) => new Bystander(run, proxy));
  }

  /** Runs each event once, at the leader, until health shows it and the proxies serve. */
  async runShort(): Promise<void> {
    const { proxies } = this.#run.cluster;
    for (const name of this.#run.setup.events) {
      await sleep(500);
      await this.#strike(
        name,
        "leader",
        (victim) => awaitService(this.#run, proxies.filter((each) => each !== victim)),
      );
    }
  }

  /** Starts steps for `durationMs`: two bursts, then an event, and so on. Long events follow. */
  async runFor(durationMs: number, bursts: readonly Burst[]): Promise<void> {
    const [run, dice] = [this.#run, this.#dice];
    const endMs = performance.now() + durationMs;
    const places: Place[] = ["leader", "follower", "far proxy"];
    const burstDeck = dice.deck(bursts.map((burst) => ({ burst, places: dice.deck(places) })));
    const longCheckOf = (name: EventName) => (EVENTS[name] as Event).longCheck;
    const events = run.setup.events.filter((name) => !longCheckOf(name));
    const voters = dice.deck(["leader", "follower"] as const);
    await sleep(3000);
    const first = await measureCalm(run, this.#bystanders);
    let calm = first;
    for (let step = 0; performance.now() < endMs; step++) {
      if (step % 3 < 2 && bursts.length > 0) {
        const { burst, places } = burstDeck.next().value!;
        await this.#measure(burst, places.next().value!, calm);
      } else if (events.length > 0) {
        const name = events.shift()!;
        events.push(name);
        await this.#strike(name, voters.next().value!, this.#drawHold(bursts));
      }
      calm = await awaitCalm(run, this.#bystanders, first);
    }
    for (const name of run.setup.events.filter(longCheckOf)) {
      await this.#strike(name, voters.next().value!, () => longCheckOf(name)!(run));
      await awaitCalm(run, this.#bystanders, first);
    }
  }

  /** Draws how long an event lasts, and whether a burst comes meanwhile. */
  #drawHold(bursts: readonly Burst[]): (victim: Machine) => Promise<void> {
    const { cluster, journal } = this.#run;
    const holdMs = this.#dice.pick([1000, 5000, 12_000]);
    const burst = this.#dice.pick([undefined, ...bursts.filter(({ needsCalm }) => !needsCalm)]);
    const proxies = this.#dice.shuffled(cluster.proxies);
    return async (victim) => {
      const proxy = proxies.find((each) => each !== victim)!;
      if (burst !== undefined) journal.note(`  meanwhile at ${proxy.name}: ${burst.name}`);
      await Promise.all([sleep(holdMs), burst && this.#runBurst(burst, proxy)]);
    };
  }

  #machineAt(place: Place): Machine {
    const { cluster: { voters, proxies }, watcher: { leader } } = this.#run;
    if (place === "leader") return leader!;
    if (place === "follower") return this.#dice.pick(voters.filter((each) => each !== leader));
    return this.#dice.pick(proxies.filter((_, i) => voters[i] !== leader));
  }

  async #runBurst(burst: Burst, at: Machine): Promise<number | void> {
    const end = this.#run.journal.permit(burst.blocksOthers ? ["pause"] : []);
    return await burst.run(at).finally(end);
  }

  /** Runs a burst alone, and checks what it costs the bystanders and the links. */
  async #measure(burst: Burst, place: Place, calm: Calm): Promise<void> {
    const { cluster, journal } = this.#run;
    const at = this.#machineAt(place);
    journal.begin(`${burst.name}, at the ${place} (${at.name})`);
    const [startMs, before] = [performance.now(), cluster.traffic()];
    const bytes = await this.#runBurst(burst, at);
    const tookMs = performance.now() - startMs;
    const runningShare = 1 - this.#host.waitingShare(startMs);
    const isMeasured = !burst.blocksOthers && tookMs > MEASURED_MS_MIN;
    for (const [i, bystander] of isMeasured ? this.#bystanders.entries() : []) {
      const [busyMs, calmMs] = [bystander.medianMs(startMs), calm.mediansMs[i]].map(Math.round);
      const text =
        `small reads at ${bystander.proxy.name} take ${busyMs} ms, and ${calmMs} in calm`;
      if (busyMs * runningShare <= 3 * calmMs + 300) journal.note(`  ${text}`);
      else journal.failLasting("bystanders", text, startMs);
    }
    const carried = cluster.trafficSince(before);
    if (bytes && carried > 1.5 * bytes + 2 * calm.bytesPerSecond * tookMs / 1000 + 2e6) {
      const text = `a link carried ${(carried / 1e6).toFixed(1)} MB for ${
        (bytes / 1e6).toFixed(1)
      } MB`;
      journal.failUnlessStalled("resources", text, startMs);
    }
    await awaitHealth(this.#run);
  }

  async #strike(
    name: EventName,
    voter: Place,
    hold: (victim: Machine) => Promise<void>,
  ): Promise<void> {
    const { cluster, journal, watcher } = this.#run;
    const event: Event = EVENTS[name];
    const place =
      ({ voter, leader: "leader", proxy: "far proxy" } as const)[event.victim ?? "leader"];
    const victim = this.#machineAt(place);
    const isFailover = event.victim !== undefined && victim === watcher.leader;
    journal.begin(event.victim === undefined ? name : `${name} of the ${place} (${victim.name})`);
    // A node gives up sooner than a proxy, and small nodes may take that long for a failover.
    const isBrief = BRIEF_EVENTS.includes(name) && this.#run.setup.memoryMb === undefined;
    this.#run.survivors = isBrief ? cluster.voters.filter((node) => node !== victim) : [];
    const failing = event.takesMajority ? cluster.machines : isFailover ? cluster.nodes : [];
    const errors = failing.map((machine): Effect => `errors at ${machine.name}`);
    const endFailover = journal.permit(failing.length > 0 ? errors.concat("election") : []);
    const endEvent = journal.permit(
      event.effects.concat(event.victim ? `errors at ${victim.name}` : []),
    );
    watcher.victim = event.victim && victim;
    const undo = await event.begin(this.#run, victim, this.#dice);
    if (isFailover && event.takeoverMs) await this.#awaitTakeover(victim, event.takeoverMs);
    if (event.alarm !== undefined) await this.#awaitAlarm(event.alarm, watcher.victim);
    if (event.longCheck && isFailover) await sleep(5000).then(endFailover);
    if (!event.takesMajority) await hold(victim);
    journal.note("  it ends");
    await undo?.();
    cluster.network.heal();
    if (event.victim !== undefined) victim.revive();
    await awaitHealth(this.#run);
    await awaitService(this.#run);
    await awaitRoutes(this.#run, this.#bystanders);
    await awaitListeners(this.#run);
    watcher.victim = undefined;
    this.#run.survivors = [];
    endFailover();
    endEvent();
  }

  /** Expects that the other nodes replace a leader in time. */
  async #awaitTakeover(former: Machine, takeoverMs: number): Promise<void> {
    const { journal, watcher, roundTripMs } = this.#run;
    const startMs = performance.now();
    const problem = await lastingProblem(
      takeoverMs + NOTICE_MS + ELECTION_ROUND_TRIPS * roundTripMs,
      () => watcher.leader === former ? `${former.name} is not replaced` : undefined,
    );
    const after = `after ${inSeconds(performance.now() - startMs)}`;
    if (problem === undefined) journal.note(`  ${former.name} is replaced ${after}`);
    else journal.failLasting("elections", `${problem} ${after}`, startMs);
  }

  /** Waits until a leader other than the victim reports a problem of the victim. */
  async #awaitAlarm(alarm: RegExp, victim: Machine | undefined): Promise<void> {
    const { journal, watcher } = this.#run;
    const id = victim && Number(watcher.views.get(victim)!.info.raft_node_id);
    const seen = new Set<string>();
    const problem = await lastingProblem(PATIENCE_MS, () => {
      if (watcher.leader === victim) return "no other node leads";
      const { problems } = watcher.views.get(watcher.leader!)!;
      const isReported = problems.some(({ code, node }) =>
        alarm.test(code) && (!victim || node === id)
      );
      for (const { code } of problems) seen.add(code);
      return isReported ? undefined : `health lacks ${alarm.source}`;
    });
    if (problem === undefined) return;
    journal.fail("alarms", `${problem}; the leader reported ${[...seen].join(", ") || "nothing"}`);
  }
}
