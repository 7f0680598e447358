import process from "node:process";
import type { Bytes } from "../../../base/bytes.ts";
import type { Clock } from "../../../base/clock.ts";
import { Prng } from "../../../base/prng.ts";
import { loadedCatalog } from "../../../commands/acl/catalog.ts";
import type { RunnableCommand } from "../../../commands/command.ts";
import { findKeys } from "../../../commands/command_keys.ts";
import type {
  HotKeysMetric,
  HotKeysOptions,
  HotKeysReport,
  HotKeysView,
} from "../../../commands/server/hot_keys_view.ts";
import { encodeReply } from "../../../resp/encoder.ts";
import type { Reply } from "../../../resp/reply.ts";
import { requestBytes } from "../replication/source_stream.ts";

/** The number of hottest keys that are kept whenever more than twice as many are being counted. */
const KEYS_MAX = 4096;

type RecordingClock = Pick<Clock, "wallMs" | "monotonicMs">;

interface Recording {
  readonly options: HotKeysOptions;
  /** The start of the recording: as Unix time for the report, and on the monotonic clock. */
  readonly startedAtMs: number;
  readonly startMs: number;
  readonly cpuBefore: NodeJS.CpuUsage;
  readonly sums: Readonly<Record<HotKeysMetric, Map<Bytes, number>>>;
  totalUs: number;
  totalBytes: number;
  /** Set when tracking has ended. */
  ended: { readonly tookMs: number; readonly cpu: NodeJS.CpuUsage } | undefined;
}

/** Counts which keys this node's clients use most, for HOTKEYS. Costs nothing while it is off. */
export class HotKeys implements HotKeysView {
  readonly #clock: RecordingClock;
  readonly #prng = new Prng(1);
  #recording: Recording | undefined;

  constructor(clock: RecordingClock) {
    this.#clock = clock;
  }

  /** Whether commands are counted. Also ends a recording whose duration is over. */
  get isActive(): boolean {
    const recording = this.#recording;
    if (recording === undefined || recording.ended !== undefined) return false;
    const { durationS } = recording.options;
    const tookMs = this.#clock.monotonicMs() - recording.startMs;
    if (durationS === 0 || tookMs < durationS * 1000) return true;
    recording.ended = { tookMs: durationS * 1000, cpu: process.cpuUsage(recording.cpuBefore) };
    return false;
  }

  start(options: HotKeysOptions): void {
    this.#recording = {
      options,
      startedAtMs: this.#clock.wallMs(),
      startMs: this.#clock.monotonicMs(),
      cpuBefore: process.cpuUsage(),
      sums: { cpu: new Map(), net: new Map() },
      totalUs: 0,
      totalBytes: 0,
      ended: undefined,
    };
  }

  stop(): boolean {
    const recording = this.#recording;
    if (!this.isActive || recording === undefined) return false;
    recording.ended = this.#usageOf(recording);
    return true;
  }

  /** The time and the CPU time since tracking began. */
  #usageOf({ startMs, cpuBefore }: Recording): NonNullable<Recording["ended"]> {
    return { tookMs: this.#clock.monotonicMs() - startMs, cpu: process.cpuUsage(cpuBefore) };
  }

  reset(): void {
    this.#recording = undefined;
  }

  /** Counts a command that ran. Commands with several keys count for each in equal parts. */
  recordCommand(
    protocol: 2 | 3,
    command: RunnableCommand,
    argv: readonly Bytes[],
    durationMs: number,
    reply: Reply,
  ): void {
    if (this.#recording === undefined || !this.isActive) return;
    const { options, sums } = this.#recording;
    // Sample one in `ratio` commands.
    if (options.ratio > 1 && this.#prng.next() * options.ratio >= 1) return;
    const catalogEntry = loadedCatalog()?.get(command.name);
    const keys = catalogEntry === undefined ? [] : findKeys(command, catalogEntry.metadata, argv);
    if (keys.length === 0) return;
    const durationUs = durationMs * 1000;
    const bytes = requestBytes(argv) + encodeReply(reply, protocol).length;
    this.#recording.totalUs += durationUs;
    this.#recording.totalBytes += bytes;
    for (const { key } of keys) {
      if (options.metrics.includes("cpu")) addToSum(sums.cpu, key, durationUs / keys.length);
      if (options.metrics.includes("net")) addToSum(sums.net, key, bytes / keys.length);
    }
  }

  report(): HotKeysReport | undefined {
    const { isActive } = this;
    const recording = this.#recording;
    if (recording === undefined) return undefined;
    const { options, startedAtMs, totalUs, totalBytes, sums } = recording;
    const { tookMs: elapsedMs, cpu } = recording.ended ?? this.#usageOf(recording);
    return {
      ...options,
      isActive,
      startedAtMs,
      elapsedMs,
      totalUs,
      totalBytes,
      userMs: cpu.user / 1000,
      systemMs: cpu.system / 1000,
      hottest: {
        cpu: hottest(sums.cpu, options.keysMax),
        net: hottest(sums.net, options.keysMax),
      },
    };
  }
}

function addToSum(sums: Map<Bytes, number>, key: Bytes, amount: number): void {
  sums.set(key, (sums.get(key) ?? 0) + amount);
  if (sums.size <= 2 * KEYS_MAX) return;
  const kept = hottest(sums, KEYS_MAX);
  sums.clear();
  for (const [name, sum] of kept) sums.set(name, sum);
}

function hottest(sums: ReadonlyMap<Bytes, number>, limit: number): [Bytes, number][] {
  return [...sums].sort(([, a], [, b]) => b - a).slice(0, limit);
}
