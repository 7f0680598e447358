/** Converts between the timestamps of RFC 3339 and Unix time in milliseconds. It reads no clock. */

const TIMESTAMP =
  /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d:\d\d)(\.\d{1,9})?(?:Z|([+-])(\d\d):(\d\d)))?$/i;

/** Returns undefined for an invalid text. A date without a time is midnight in UTC. */
export function parseTimestamp(text: string): number | undefined {
  const match = TIMESTAMP.exec(text);
  if (match === null) return undefined;
  const [, day, time = "00:00:00", fraction = "0", sign, hours = "0", minutes = "0"] = match;
  const ms = Date.parse(`${day}T${time}Z`);
  // Runtimes differ in what they make of a day such as February 30.
  if (formatTimestamp(ms) !== `${day}T${time}Z`) return undefined;
  const offsetMs = (sign === "-" ? -1 : 1) * (60 * Number(hours) + Number(minutes)) * 60_000;
  // Multiplying by 1000 could add a rounding error.
  const fractionMs = Number(`${fraction}e3`);
  return ms - offsetMs + fractionMs;
}

/** In UTC, without a fraction of 0. Undefined beyond the range of Date. */
export function formatTimestamp(ms: number): string | undefined {
  const date = new Date(ms);
  return Number.isNaN(date.getTime()) ? undefined : date.toISOString().replace(".000Z", "Z");
}

/** A moment in the calendar. `month` and `day` count from 1, the others from 0. */
export interface UtcTime {
  readonly year: number;
  readonly month: number;
  readonly day: number;
  /** 0 is Sunday. */
  readonly dayOfWeek: number;
  readonly dayOfYear: number;
  /** In ISO 8601. */
  readonly iso: string;
}

export const DAY_MS = 86_400_000;

/** Converts a Unix time. Returns undefined if it is beyond the range of Date. */
export function utcTime(seconds: number): UtcTime | undefined {
  const date = new Date(seconds * 1000);
  if (Number.isNaN(date.getTime())) return undefined;
  const year = date.getUTCFullYear();
  return {
    year,
    month: date.getUTCMonth() + 1,
    day: date.getUTCDate(),
    dayOfWeek: date.getUTCDay(),
    dayOfYear: Math.floor((date.getTime() - new Date(0).setUTCFullYear(year)) / DAY_MS),
    iso: date.toISOString(),
  };
}
