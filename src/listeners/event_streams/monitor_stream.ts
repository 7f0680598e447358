import type { Monitors } from "../../server/monitoring/monitors.ts";
import type { TenantId } from "../../server/tenants/ids.ts";
import { LineStream, type LineStreamOptions } from "./line_stream.ts";

/** Streams a tenant's commands on this node, in MONITOR's format. The first line is `"OK"`. */
export function monitorStream(
  monitors: Monitors,
  tenant: TenantId,
  options: LineStreamOptions,
): LineStream {
  return new LineStream(options, (stream) => {
    stream.sendLine('"OK"');
    return monitors.watch(tenant, (line) => stream.sendLine(line));
  });
}
