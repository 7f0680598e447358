/** The fields of a log line beside its message. They never hold values of keys or secrets. */
export type LogFields = Readonly<Record<string, string | number | boolean | null | undefined>>;

/** Where the parts of a node write their log lines. */
export interface Logger {
  debug(message: string, fields?: LogFields): void;
  info(message: string, fields?: LogFields): void;
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
  /** For the audit log, which `setLevel` cannot silence. Absent: the other methods take its lines. */
  readonly audit?: Pick<Logger, "info" | "warn">;
  /**
   * Drops lines below this level from now on; none: all lines. Absent if another part decides on
   * the level.
   */
  setLevel?(level: "debug" | "info" | "warn" | "error" | "none"): void;
}
