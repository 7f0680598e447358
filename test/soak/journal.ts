// The timeline of a run, what its events permit, its findings and its verdict.

export type Check =
  | "data"
  | "errors"
  | "elections"
  | "bystanders"
  | "messages"
  | "caches"
  | "alarms"
  | "recovery"
  | "resources";

/** What the manual permits during some events and commands. */
export type Effect =
  | "election"
  | "alarm"
  | "pause"
  | "closed subscribers"
  | "closed listeners"
  | `errors at ${string}`;

export type Verdict = "passed" | "failed" | "void";

interface Period {
  readonly fromMs: number;
  toMs: number;
}

interface Finding {
  readonly check: Check;
  readonly text: string;
  readonly step: string;
  /** When a stall of the host could have caused it; undefined: never. */
  readonly period: Period | undefined;
  /** It counts if the host stalled for at most so long in that period. */
  readonly toleratedMs?: number;
}

/** A run is void if the host stalled for more than this part of it. */
const STALLED_SHARE_MAX = 0.05;

export class Journal {
  readonly timeline: string[] = [];
  readonly #print: (line: string) => void;
  readonly #now: () => number;
  readonly #permits: (Period & { readonly effects: readonly Effect[] })[] = [];
  readonly #stalls: Period[] = [];
  readonly #findings: Finding[] = [];
  /** The kinds of findings that the timeline has for this step. */
  readonly #noted = new Set<string>();
  #step = "the start";

  constructor(print: (line: string) => void, now = (): number => performance.now()) {
    this.#print = print;
    this.#now = now;
  }

  /** Adds a line to the timeline, with the time of day as in the servers' logs. */
  note(text: string): void {
    const line = `${new Date().toISOString().slice(11, 21)}  ${text}`;
    this.timeline.push(line);
    this.#print(line);
  }

  /** Starts a step, which later findings name. */
  begin(step: string): void {
    this.#step = step;
    this.#noted.clear();
    this.note(step);
  }

  /** Permits effects until the first call of the returned function. */
  permit(effects: readonly Effect[]): () => void {
    const permit = { effects, fromMs: this.#now(), toMs: Infinity };
    this.#permits.push(permit);
    return () => void (permit.toMs = Math.min(permit.toMs, this.#now()));
  }

  /** Whether an effect was permitted at some time in this period. */
  permits(effect: Effect, fromMs: number, toMs: number = this.#now()): boolean {
    return this.#permits.some((each) =>
      each.effects.includes(effect) && overlap(each, { fromMs, toMs })
    );
  }

  /** Records that the host has stalled from `fromMs` until now. */
  stalled(fromMs: number, reason: string): void {
    const last = this.#stalls.at(-1);
    if (last !== undefined && fromMs <= last.toMs) {
      this.#stalls.splice(-1, 1, { fromMs: Math.min(fromMs, last.fromMs), toMs: this.#now() });
      return;
    }
    this.#stalls.push({ fromMs, toMs: this.#now() });
    this.note(`  the host stalled: ${reason}`);
  }

  /** Records a fault that a slow host cannot explain. */
  fail(check: Check, text: string): void {
    this.#add({ check, text, step: this.#step, period: undefined });
  }

  /** Records a fault that counts only if the host did not stall in this period. */
  failUnlessStalled(check: Check, text: string, fromMs: number, toMs: number = this.#now()): void {
    this.#add({ check, text, step: this.#step, period: { fromMs, toMs } });
  }

  /** Records a fault that has lasted since `fromMs`, unless the host stalled for a quarter of that. */
  failLasting(check: Check, text: string, fromMs: number): void {
    const period = { fromMs, toMs: this.#now() };
    this.#add({ check, text, step: this.#step, period, toleratedMs: (period.toMs - fromMs) / 4 });
  }

  /** Returns the verdict and its reasons. Without `isTimed`, only the faults of `fail` count. */
  conclude(isTimed: boolean): { verdict: Verdict; lines: string[] } {
    const counts = ({ period, toleratedMs = 0 }: Finding): boolean =>
      period === undefined || (isTimed && this.#stalledMs(period) <= toleratedMs);
    const faults = summarize("FAULT", this.#findings.filter(counts));
    const label = isTimed ? "during a stall" : "not judged";
    const doubts = summarize(label, this.#findings.filter((each) => !counts(each)));
    const stalledMs = this.#stalledMs({ fromMs: 0, toMs: Infinity });
    const isVoid = isTimed && (doubts.length > 0 || stalledMs > STALLED_SHARE_MAX * this.#now());
    return {
      verdict: faults.length > 0 ? "failed" : isVoid ? "void" : "passed",
      lines: [
        ...faults,
        ...doubts,
        `the host stalled for ${inSeconds(stalledMs)} of ${inSeconds(this.#now())}`,
      ],
    };
  }

  #stalledMs(period: Period): number {
    return this.#stalls.filter((stall) => overlap(stall, period)).reduce(
      (sum, { fromMs, toMs }) =>
        sum + Math.min(toMs, period.toMs) - Math.max(fromMs, period.fromMs),
      0,
    );
  }

  #add(finding: Finding): void {
    this.#findings.push(finding);
    if (!this.#noted.has(kindOf(finding))) this.note(`  ! ${finding.check}: ${finding.text}`);
    this.#noted.add(kindOf(finding));
  }
}

/** Formats a duration, such as "1.5 s". */
export function inSeconds(milliseconds: number): string {
  return `${(milliseconds / 1000).toFixed(1)} s`;
}

function overlap(a: Period, b: Period): boolean {
  return a.fromMs <= b.toMs && b.fromMs <= a.toMs;
}

/** Findings of one kind differ only in their numbers. */
function kindOf({ check, text, step }: Finding): string {
  return `${check} ${text} ${step}`.replace(/[\d.]+/g, "");
}

function summarize(label: string, findings: readonly Finding[]): string[] {
  return [...Map.groupBy(findings, kindOf).values()].map(({ 0: { check, text, step }, length }) =>
    `${label}  ${check}: ${text} [${step}]${length > 1 ? ` (${length} times)` : ""}`
  );
}
