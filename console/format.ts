/** A number with separators, shortened from a million on. */
export function count(value: number): string {
  if (value >= 1e9) return `${(value / 1e9).toFixed(2)} G`;
  if (value >= 1e6) return `${(value / 1e6).toFixed(2)} M`;
  return Math.round(value).toLocaleString("en");
}

/** A number with its noun, as "1 key" or "2 keys". */
export function counted(value: number, one: string, many = `${one}s`): string {
  return `${count(value)} ${Math.round(value) === 1 ? one : many}`;
}

export function percent(share: number): string {
  return share > 0 && share < 0.005 ? "< 1 %" : `${Math.round(share * 100)} %`;
}

export function timeOfDay(unixMs: number): string {
  return new Date(unixMs).toLocaleTimeString([], { timeStyle: "medium" });
}

export function dateAndTime(unixMs: number): string {
  return new Date(unixMs).toLocaleString([], { dateStyle: "medium", timeStyle: "medium" });
}

/** A length of time as "3 h 20 min". */
export function duration(ms: number): string {
  const seconds = ms / 1000;
  if (ms === 0) return "0 ms";
  if (seconds < 1) return `${ms < 10 ? ms.toFixed(ms < 1 ? 2 : 1) : Math.round(ms)} ms`;
  if (seconds < 60) return `${seconds < 10 ? seconds.toFixed(1) : Math.round(seconds)} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min ${Math.floor(seconds % 60)} s`;
  if (seconds < 86_400) {
    return `${Math.floor(seconds / 3600)} h ${Math.floor(seconds / 60 % 60)} min`;
  }
  return `${Math.floor(seconds / 86_400)} d ${Math.floor(seconds / 3600 % 24)} h`;
}

const UNIT_SECONDS: Readonly<Record<string, number>> = { s: 1, m: 60, h: 3600, d: 86_400 };
const TIME_PART = /(\d+(?:\.\d+)?)\s*(s|min|m|h|d)\s*/gi;

/** The whole seconds in "90", "15m", "1.5 h", or a text of `duration` such as "3 h 20 min". */
export function secondsOf(text: string): number | undefined {
  const time = text.trim();
  if (/^\d+$/.test(time)) return Number(time);
  if (time === "" || time.replace(TIME_PART, "") !== "") return undefined;
  const parts = [...time.matchAll(TIME_PART)]
    .map(([, amount, unit]) => Number(amount) * UNIT_SECONDS[unit[0].toLowerCase()]);
  return Math.round(parts.reduce((sum, part) => sum + part));
}

/** A number of `count`. Before a unit, the comma could be a decimal one. */
const GROUPED = /^[1-9]\d{0,2}(,\d{3})+$/;
const SIZE = /(?<![\w.,])(\d+(?:\.\d+)?) ?(?:([kmgt])(i?b)?|b)(?!\w)/gi;

/**
 * Rewrites the sizes and numbers in a text as the server takes them: "1.5 MB" becomes "1572864b",
 * and "10,000" becomes "10000". As in Redis, MB is the same as MiB, and M is a million.
 */
export function withPlainNumbers(text: string): string {
  const ungrouped = text.trim().replace(GROUPED, (digits) => digits.replaceAll(",", ""));
  return ungrouped.replace(SIZE, (_, amount: string, prefix?: string, suffix?: string) => {
    const power = prefix === undefined ? 0 : "kmgt".indexOf(prefix.toLowerCase()) + 1;
    // Round up, because the size 0 means no limit.
    return `${Math.ceil(Number(amount) * (suffix === undefined ? 1000 : 1024) ** power)}b`;
  });
}
