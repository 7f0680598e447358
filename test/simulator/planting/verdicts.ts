// Decides from a run's output whether it found a planted bug, and reports the results.

/**
 * `found`: a named invariant failed. `survived`: the run passed. `inconclusive`: the run failed in
 * another way, which says nothing about the checks.
 */
export interface Verdict {
  readonly kind: "found" | "survived" | "inconclusive";
  readonly detail: string;
}

/** A finished process. `status` is null if it was killed. */
export interface Run {
  readonly stdout: string;
  readonly stderr: string;
  readonly status: number | null;
}

/** The simulator reports any exception of a node under these names. */
const ANY_EXCEPTION = ["no unexpected error", "no command throws"];

/** Judges a run of `balsa sim`. Of a node's exceptions, only a failed assertion names an invariant. */
export function simulatorVerdict(run: Run): Verdict {
  const violation = /^seed (\d+): (.*)\n {2}(.*)$/m.exec(run.stdout);
  if (violation === null) return withoutViolation(run, /^no violation/m.test(run.stdout));
  const [, seed, invariant, detail] = violation;
  if (!ANY_EXCEPTION.includes(invariant)) return found(`seed ${seed}: ${invariant}`);
  const assertion = /^[^:]*: AssertionError: (.*)/.exec(detail)?.[1] ??
    /^[^:]*: DamagedStateError: [^"]*"([^"]*)"/.exec(detail)?.[1];
  if (assertion === undefined) return inconclusive(`seed ${seed}: crash of ${detail}`);
  return found(`seed ${seed}: assertion "${assertion}"`);
}

/** Judges a run of `bun test`: a property or an expectation must have failed. */
export function testVerdict(run: Run): Verdict {
  const failures = run.stderr.matchAll(
    /([^]*?)^\((pass|fail)\) (.*?)(?: \[[\d.]+m?s\])?$(\n.*timed out after)?/gm,
  );
  for (const [, printed, result, name, timeout] of failures) {
    if (result === "pass" || timeout !== undefined) continue;
    // An outdated patch can use a name that no longer exists.
    if (/ReferenceError|is not a function/.test(printed)) continue;
    if (/^error: (Property failed after|expect\()/m.test(printed)) return found(name);
  }
  return withoutViolation(run, true);
}

function withoutViolation({ stderr, status }: Run, isComplete: boolean): Verdict {
  if (status === 0 && isComplete) return { kind: "survived", detail: "no check failed" };
  if (status === null) return inconclusive("killed, or timed out");
  const error = /^(?:\w*Error|error|balsa): .*|^\(fail\).*/m.exec(stderr)?.[0];
  return inconclusive(error ?? `exit code ${status}`);
}

function found(detail: string): Verdict {
  return { kind: "found", detail };
}

export function inconclusive(detail: string): Verdict {
  return { kind: "inconclusive", detail: detail.trim().split("\n")[0] };
}

/** Prints the verdicts as they come, and at the end the bugs that were not found. */
export class Verdicts {
  readonly #all: (Verdict & { readonly name: string })[] = [];

  add(name: string, verdict: Verdict): void {
    this.#all.push({ name, ...verdict });
    console.log(`${verdict.kind.padEnd(13)}${name}: ${verdict.detail}`);
  }

  /** Prints the summary. Returns the exit code: 0 only if every bug was found. */
  finish(): number {
    const counts = (["found", "survived", "inconclusive"] as const).map((kind) => {
      const names = this.#all.filter((each) => each.kind === kind).map(({ name }) => name).sort();
      if (kind !== "found" && names.length > 0) console.log(`\n${kind}:\n  ${names.join("\n  ")}`);
      return `${names.length} ${kind}`;
    });
    console.log(`\n${counts.join(", ")}`);
    return this.#all.every(({ kind }) => kind === "found") ? 0 : 1;
  }
}
