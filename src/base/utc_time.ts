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

const DAY_MS = 86_400_000;

/** Converts a Unix time. Returns undefined if it is negative, or beyond the range of Date. */
export function utcTime(seconds: number): UtcTime | undefined {
  const date = new Date(seconds * 1000);
  if (!(date.getTime() >= 0)) return undefined;
  const year = date.getUTCFullYear();
  return {
    year,
    month: date.getUTCMonth() + 1,
    day: date.getUTCDate(),
    dayOfWeek: date.getUTCDay(),
    dayOfYear: Math.floor((date.getTime() - Date.UTC(year, 0)) / DAY_MS),
    iso: date.toISOString(),
  };
}
