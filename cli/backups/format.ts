export { sizeText } from "../data/size_text.ts";

/** `2026-05-04 13:07:09.120Z`, in UTC. `--at` takes it, and selects the same moment. */
export function timeText(time: number | string): string {
  return new Date(time).toISOString().replace("T", " ");
}
