import type { Monitors } from "../../server/monitoring/monitors.ts";
import { DEFAULT_TENANT } from "../../storage/databases.ts";
import { LineStream } from "./line_stream.ts";

/** Streams each command that the node runs, in MONITOR's format. The first line is `"OK"`. */
export function monitorStream(monitors: Monitors, wake: () => void): LineStream {
  return new LineStream(wake, (stream) => {
    stream.sendLine('"OK"');
    return monitors.watch(DEFAULT_TENANT, (line) => stream.sendLine(line));
  });
}
