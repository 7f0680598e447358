import { configureSync, getLogger, type LogRecord } from "@logtape/logtape";
import { writeSync } from "node:fs";
import type { LogFields, Logger } from "../base/log.ts";
import type { ConfigStore } from "../commands/config/store.ts";
import type { LogFormat, LogLevel } from "./config.ts";

/** From the most verbose level to the quietest. */
const LEVELS: readonly LogLevel[] = ["debug", "info", "warn", "error", "none"];

export interface LogOptions {
  readonly level: LogLevel;
  readonly format: LogFormat;
  /** Writes one line, given without its end; default: to standard error. */
  readonly write?: (line: string) => void;
}

/**
 * Makes the logger of this process, with LogTape (the one logging library that runs unchanged on
 * the three runtimes and in compiled binaries). A second call replaces the options of the first.
 */
export function createLogger(options: LogOptions): Logger {
  const write = options.write ?? writeStandardError;
  const formatLine = options.format === "json" ? formatJsonLine : formatTextLine;
  const writeRecord = ({ level, message, properties, timestamp }: LogRecord) => {
    const levelName = level === "warning" ? "warn" : level;
    write(formatLine(levelName, message.join(""), properties as LogFields, timestamp));
  };
  const setLevel = (level: LogLevel) => {
    // The audit log never becomes quieter than it was at the start.
    const auditLevel = LEVELS.find((each) => each === level || each === options.level)!;
    configureSync({
      reset: true,
      sinks: { lines: writeRecord },
      loggers: [
        { category: "balsa", sinks: ["lines"], lowestLevel: logTapeLevel(level) },
        { category: "audit", sinks: ["lines"], lowestLevel: logTapeLevel(auditLevel) },
        { category: ["logtape", "meta"], sinks: ["lines"], lowestLevel: "error" },
      ],
    });
  };
  setLevel(options.level);
  const logger = getLogger("balsa");
  // Braces are LogTape's placeholders, but Balsa's messages are plain text.
  const escapeBraces = (message: string) => message.replace(/[{}]/g, "$&$&");
  return {
    debug: (message, fields) => logger.debug(escapeBraces(message), fields),
    info: (message, fields) => logger.info(escapeBraces(message), fields),
    warn: (message, fields) => logger.warn(escapeBraces(message), fields),
    error: (message, fields) => logger.error(escapeBraces(message), fields),
    setLevel,
    audit: getLogger("audit"),
  };
}

/** Writes synchronously, so that no line is lost at an exit. console.error would add colour. */
function writeStandardError(line: string): void {
  try {
    writeSync(2, line + "\n");
  } catch {
    // The log's reader is gone or too slow, which must not stop the node.
  }
}

function logTapeLevel(level: LogLevel) {
  if (level === "none") return null;
  return level === "warn" ? "warning" : level;
}

/** `{"time":"…","level":"info","message":"…","port":6379}`; `timeMs` is the clock in ms. */
function formatJsonLine(
  level: string,
  message: string,
  fields: LogFields,
  timeMs: number,
): string {
  return JSON.stringify({ time: new Date(timeMs).toISOString(), level, message, ...fields });
}

/** `2026-01-31T12:00:00.000Z info  became leader term=3`; `timeMs` is the clock in ms. */
function formatTextLine(
  level: string,
  message: string,
  fields: LogFields,
  timeMs: number,
): string {
  const time = new Date(timeMs).toISOString();
  let line = `${time} ${level.padEnd(5)} ${escapeControlCharacters(message)}`;
  for (const [name, value] of Object.entries(fields)) {
    if (value !== undefined) line += ` ${name}=${fieldText(value)}`;
  }
  return line;
}

function fieldText(value: string | number | boolean | null): string {
  const text = String(value);
  return typeof value === "string" && !/^[\w.:\/@%+-]+$/.test(text) ? JSON.stringify(text) : text;
}

/** Escapes control characters, so that a line stays one line, whatever a message quotes. */
function escapeControlCharacters(text: string): string {
  // deno-lint-ignore no-control-regex -- control characters are what is replaced.
  return text.replace(/[\x00-\x1f\x7f]/g, (char) => JSON.stringify(char).slice(1, -1));
}

/** Redis's names for the levels. */
export const REDIS_LOG_LEVELS: Readonly<Record<LogLevel, string>> = {
  debug: "debug",
  info: "notice",
  warn: "warning",
  error: "warning",
  none: "nothing",
};

/** The level for each of Redis's names. */
const LEVEL_BY_REDIS_NAME: Readonly<Record<string, LogLevel>> = {
  debug: "debug",
  verbose: "info",
  notice: "info",
  warning: "warn",
  nothing: "none",
};

/** Makes the log follow the parameter `loglevel`. The log is at level `startLevel` now. */
export function followLogLevel(config: ConfigStore, startLevel: LogLevel, logger: Logger): void {
  const follow = () => logger.setLevel?.(LEVEL_BY_REDIS_NAME[config.text("loglevel")]);
  if (config.text("loglevel") !== REDIS_LOG_LEVELS[startLevel]) follow();
  config.onChange((name) => {
    if (name === "loglevel") follow();
  });
}
