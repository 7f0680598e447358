import { readdirSync, readlinkSync } from "node:fs";

/** What each open descriptor of a process refers to: a path, or a text such as `socket:[1]`. */
export function descriptorTargets(pid: number | "self"): string[] {
  return readdirSync(`/proc/${pid}/fd`).flatMap((fd) => {
    try {
      return readlinkSync(`/proc/${pid}/fd/${fd}`);
    } catch {
      // It was closed after the listing.
      return [];
    }
  });
}
