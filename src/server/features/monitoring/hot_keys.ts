import process from "node:process";
import type { Bytes } from "../../../base/bytes.ts";
import type { Clock } from "../../../base/clock.ts";
import { Prng } from "../../../base/prng.ts";
import { catalogNow } from "../../../commands/acl/catalog.ts";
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

type Times = Pick<Clock, "wallMs" | "monotonicMs">;

interface Count {
  readonly options: HotKeysOptions;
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
  readonly #clock: Times;
  readonly #prng = new Prng(1);
  #count: Count | undefined;

  constructor(clock: Times) {
    this.#clock = clock;
  }

  get isActive(): boolean {
    const count = this.#count;
    if (count === undefined || count.ended !== undefined) return false;
    const { durationS } = count.options;
    const tookMs = this.#clock.monotonicMs() - count.startMs;
    if (durationS === 0 || tookMs < durationS * 1000) return true;
    count.ended = { tookMs: durationS * 1000, cpu: process.cpuUsage(count.cpuBefore) };
    return false;
  }

  start(options: HotKeysOptions): void {
    this.#count = {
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
    const count = this.#count;
    if (!this.isActive || count === undefined) return false;
    count.ended = this.#usageOf(count);
    return true;
  }

  /** The time and the CPU time since tracking began. */
  #usageOf({ startMs, cpuBefore }: Count): NonNullable<Count["ended"]> {
    return { tookMs: this.#clock.monotonicMs() - startMs, cpu: process.cpuUsage(cpuBefore) };
  }

  reset(): void {
    this.#count = undefined;
  }

  /** Counts a command that ran. Commands with several keys count for each in equal parts. */
  ran(
    protocol: 2 | 3,
    command: RunnableCommand,
    argv: readonly Bytes[],
    durationMs: number,
    reply: Reply,
  ): void {
    if (this.#count === undefined || !this.isActive) return;
    const { options, sums } = this.#count;
    if (options.ratio > 1 && this.#prng.next() * options.ratio >= 1) return;
    const known = catalogNow()?.get(command.name);
    const keys = known === undefined ? [] : findKeys(command, known.metadata, argv);
    if (keys.length === 0) return;
    const us = durationMs * 1000;
    const bytes = requestBytes(argv) + encodeReply(reply, protocol).length;
    this.#count.totalUs += us;
    this.#count.totalBytes += bytes;
    for (const { key } of keys) {
      if (options.metrics.includes("cpu")) add(sums.cpu, key, us / keys.length);
      if (options.metrics.includes("net")) add(sums.net, key, bytes / keys.length);
    }
  }

  report(): HotKeysReport | undefined {
    const { isActive } = this;
    const count = this.#count;
    if (count === undefined) return undefined;
    const { options, startedAtMs, totalUs, totalBytes, sums } = count;
    const { tookMs, cpu } = count.ended ?? this.#usageOf(count);
    return {
      ...options,
      isActive,
      startedAtMs,
      tookMs,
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

function add(sums: Map<Bytes, number>, key: Bytes, number: number): void {
  sums.set(key, (sums.get(key) ?? 0) + number);
  if (sums.size <= 2 * KEYS_MAX) return;
  const kept = hottest(sums, KEYS_MAX);
  sums.clear();
  for (const [name, sum] of kept) sums.set(name, sum);
}

function hottest(sums: ReadonlyMap<Bytes, number>, limit: number): [Bytes, number][] {
  return [...sums].sort(([, a], [, b]) => b - a).slice(0, limit);
}
