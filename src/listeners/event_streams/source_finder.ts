import { sleep, SYSTEM_CLOCK } from "../../base/clock.ts";
import { REQUEST_TIMEOUT_MS } from "../../constants.ts";
import type { SharedMessages } from "../../server/memory/shared_messages.ts";
import type { StreamPlace } from "../http/protocol/response.ts";
import { type HttpExecutor, HttpProblem } from "../http/types.ts";
import type { Finding, LocalSources, StreamRequest } from "./local_sources.ts";
import { findRelayed } from "./relayed_source.ts";

/** The longest pause before a shard is asked again, while two shards name each other. */
const PAUSE_MS_MAX = 50;

const STILL_MOVING = new HttpProblem(503, "TRYAGAIN The tenant is moving between shards");

export interface SourceFinderOptions {
  readonly executor: HttpExecutor;
  readonly sources: LocalSources;
  readonly messages: SharedMessages;
}

/**
 * Finds the source of a stream on any shard, beginning at this one or at `start`. The result is a
 * shard only if the client's proxy must take the client there, because it is the tenant's home.
 */
export async function findSource(
  { executor, sources, messages }: SourceFinderOptions,
  request: StreamRequest,
  start?: StreamPlace,
): Promise<Finding> {
  const { move, tenant } = request;
  let found = start ?? await sources.find(request, move?.isRedirected ? {} : undefined);
  const untilMs = SYSTEM_CLOCK.monotonicMs() + REQUEST_TIMEOUT_MS;
  for (let round = 0; "shard" in found; round++) {
    if (SYSTEM_CLOCK.monotonicMs() > untilMs) return STILL_MOVING;
    if (round > 0) await sleep(SYSTEM_CLOCK, Math.min(2 ** round, PAUSE_MS_MAX));
    const homes = executor.homes!;
    const { table } = homes.shards;
    const isForHome = found.until === undefined;
    // An arriving tenant is worth waiting for, because its source is about to release it.
    const isHere = found.shard === table.state.self ||
      (isForHome && table.isArriving(table.baseOf(tenant.id)));
    if (isHere) found = await sources.find(request, found);
    else if (isForHome && move?.leaveFor !== undefined && !table.isHomeOf(tenant.id)) return found;
    else found = await findRelayed(homes, messages, request, found);
  }
  return found;
}
