import { count } from "../format.ts";

/** An amount with its limit, as "3 of 10". The limit 0 is none. */
export function ofLimit(used: number, limit: number, format: typeof count = count): string {
  return limit === 0 ? format(used) : `${format(used)} of ${format(limit)}`;
}

/** A size as `maxmemory` takes it, without rounding: "500mb". */
export function exactSize(bytes: number): string {
  const power = [3, 2, 1].find((each) => bytes > 0 && bytes % 1024 ** each === 0) ?? 0;
  return `${bytes / 1024 ** power}${["", "kb", "mb", "gb"][power]}`;
}
