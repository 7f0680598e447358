// Reads the output of `bun test`.

export interface Counts {
  pass: number;
  skip: number;
  fail: number;
}

/** Returns the counts of a run. A run that crashed or has no summary counts as a failure. */
export function countsOf(output: string, exitCode: number): Counts {
  const last = (word: string): number | undefined => {
    const match = [...output.matchAll(new RegExp(`^ *(\\d+) ${word}$`, "gm"))].at(-1);
    return match === undefined ? undefined : Number(match[1]);
  };
  const fail = last("fail") ?? 1;
  return {
    pass: last("pass") ?? 0,
    skip: (last("skip") ?? 0) + (last("todo") ?? 0),
    fail: exitCode === 0 ? fail : Math.max(1, fail),
  };
}

/** Returns where the last complete report of a failed test ends; 0 if there is none. */
export function endOfFailures(output: string): number {
  const start = `\n${output}`.lastIndexOf("\n(fail) ");
  return start < 0 ? 0 : output.indexOf("\n", start) + 1;
}

/** Returns the skipped tests and drawn seeds of a good run, and all but the passes of a bad one. */
export function linesToShow(output: string, counts: Pick<Counts, "fail">): string[] {
  // Bun repeats the skipped tests before its summary.
  const lines = output.replace(/^\d+ tests? skipped:\n(\(skip\).*\n)*/m, "").split("\n");
  const shown = counts.fail === 0
    ? /^(\(skip\)|\(todo\)|BALSA_SEED=)/
    : /^(?!\(pass\)|\S+\.test\.ts:$)./;
  return lines.filter((line) => shown.test(line));
}
