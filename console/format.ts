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

/** The seconds in "90", "15m", "2h" or "7d". */
export function secondsOf(text: string): number | undefined {
  const match = /^(\d+)\s*([smhd]?)$/i.exec(text.trim());
  return match === null
    ? undefined
    : Number(match[1]) * UNIT_SECONDS[match[2].toLowerCase() || "s"];
}
