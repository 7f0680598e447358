// Runs one process of a test run, and reports its result.
import { ROOT } from "../repository.ts";
import type { Queued } from "./queue.ts";
import { type Counts, endOfFailures, linesToShow } from "./report.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

/** Test files, or another command that must succeed. */
export interface Job extends Queued {
  /** Identifies the job in the output, the journal and the timings. */
  readonly name: string;
  readonly command: readonly string[];
  readonly env: Environment;
  /** A job that runs this long hangs where no test's timeout applies. It is killed, and fails. */
  readonly timeoutMs: number;
  counts(output: string, exitCode: number): Counts;
}

export interface Result {
  readonly name: string;
  readonly counts: Counts;
  readonly seconds: number;
  /** Includes the processes that the job has started. */
  readonly processorSeconds: number;
  /** The lines that name its failed and its skipped tests. */
  readonly notes: readonly string[];
}

/** Is given the process of a job, and a signal that is aborted when that process has ended. */
export type Disturb = (pid: number, ended: AbortSignal) => void;

/** Runs a job. Prints each failure when it happens, and one line at the end. */
export async function runJob(job: Job, disturb?: Disturb): Promise<Result> {
  const startMs = performance.now();
  const child = Bun.spawn([...job.command], {
    cwd: ROOT,
    env: job.env,
    stdio: ["ignore", "pipe", "pipe"],
    timeout: job.timeoutMs,
    killSignal: "SIGKILL",
  });
  const ended = new AbortController();
  disturb?.(child.pid, ended.signal);
  const notes = new Set<string>();
  const show = (lines: readonly string[]): void => {
    for (const line of lines) {
      if (/^\((fail|skip|todo)\)/.test(line)) notes.add(line);
      if (!/^\((skip|todo)\)/.test(line)) console.log(line);
    }
  };
  let unshown = "";
  const read = async (stream: ReadableStream<BufferSource>): Promise<void> => {
    for await (const text of stream.pipeThrough(new TextDecoderStream())) {
      unshown += text;
      const end = endOfFailures(unshown);
      if (end === 0) continue;
      show([`in ${job.name}:`, ...linesToShow(unshown.slice(0, end), { fail: 1 })]);
      unshown = unshown.slice(end);
    }
  };
  await Promise.all([read(child.stdout), read(child.stderr), child.exited]);
  ended.abort();
  const counts = job.counts(unshown, await child.exited);
  const seconds = (performance.now() - startMs) / 1000;
  const processorSeconds = Number(child.resourceUsage()?.cpuTime.total ?? 0) / 1e6;
  const times = `${Math.round(seconds)} s, processor ${Math.round(processorSeconds)} s`;
  const signal = child.signalCode === null ? "" : `, ended by ${child.signalCode}`;
  console.log(`${counts.fail === 0 ? "ok    " : "FAILED"} ${job.name} (${times}${signal})`);
  show(linesToShow(unshown, counts));
  return { name: job.name, counts, seconds, processorSeconds, notes: [...notes] };
}
