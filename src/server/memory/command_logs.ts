/** A log of SLOWLOG or COMMANDLOG. */
export interface CountedLog {
  readonly bytes: number;
  /** Drops the oldest entries, down to this size. */
  shrink(bytes: number): void;
}

/** The account of the logs of slow and large commands, those of all tenants included. */
export class CommandLogs {
  bytes = 0;
  readonly #bytesMax: number;
  /** The logs that have entries. */
  readonly #logs = new Set<CountedLog>();

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** Counts a change of a log's size. In a full account, the largest logs lose their older half. */
  changed(log: CountedLog, bytes: number): void {
    this.bytes += bytes;
    if (log.bytes > 0) this.#logs.add(log);
    else this.#logs.delete(log);
    if (bytes <= 0 || this.bytes <= this.#bytesMax) return;
    for (const each of [...this.#logs].sort((a, b) => b.bytes - a.bytes)) {
      each.shrink(each.bytes / 2);
      if (this.bytes <= this.#bytesMax * 7 / 8) return;
    }
  }
}
