import type { Bytes } from "../../base/bytes.ts";

/** What HOTKEYS counts: the time that commands take, and the bytes of requests and replies. */
export type HotKeysMetric = "cpu" | "net";

export interface HotKeysOptions {
  readonly metrics: readonly HotKeysMetric[];
  /** How many keys are reported. */
  readonly keysMax: number;
  /** 0: until HOTKEYS STOP. */
  readonly durationS: number;
  /** One command of this many is counted. */
  readonly ratio: number;
}

/** The counts since HOTKEYS START. Only commands with keys are counted. */
export interface HotKeysReport extends HotKeysOptions {
  readonly isActive: boolean;
  /** Unix time. */
  readonly startedAtMs: number;
  readonly elapsedMs: number;
  readonly totalUs: number;
  readonly totalBytes: number;
  /** Processor time of the whole node. */
  readonly userMs: number;
  readonly systemMs: number;
  /** The top keys with their totals: microseconds or bytes. */
  readonly hottest: Readonly<Record<HotKeysMetric, readonly (readonly [Bytes, number])[]>>;
}

/** The keys that the clients of this node use most. */
export interface HotKeysView {
  readonly isActive: boolean;
  start(options: HotKeysOptions): void;
  /** Returns false when nothing was being counted. */
  stop(): boolean;
  /** Undefined before the first start, and after a reset. */
  report(): HotKeysReport | undefined;
  reset(): void;
}
