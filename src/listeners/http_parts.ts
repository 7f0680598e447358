import { HTTP_BODY_TIMEOUT_MS, HTTP_HEARTBEAT_MS, HTTP_STREAMS_MAX } from "../constants.ts";
import { HttpCounts } from "../server/metrics/metrics.ts";
import { type ConsoleServices } from "./console/api.ts";
import type { ConsoleFiles } from "./console/files.ts";
import type { KeyRestores } from "./console/restore_state.ts";
import { EventStreams } from "./event_streams/streams.ts";
import { Authorizer, type Tokens } from "./http/auth.ts";
import { BodyReader } from "./http/body.ts";
import { ClusterWatch } from "./http/cluster_watch.ts";
import { CommandRequests } from "./http/command_routes.ts";
import { HttpCommands } from "./http/commands.ts";
import { CorsPolicy } from "./http/cors.ts";
import { HttpResponses } from "./http/response.ts";
import { Senders } from "./http/senders.ts";
import { type HttpExecutor } from "./http/types.ts";
import { OutputScheduler } from "./output_scheduler.ts";
import { SYSTEM_CLOCK } from "../base/clock.ts";
import { AMPLE_MEMORY } from "../server/memory/plan.ts";
import { MemoryBudget } from "../server/memory/budget.ts";

export interface HttpOptions extends Tokens {
  /** The addresses and networks of proxies whose X-Forwarded-For counts. */
  readonly trustedProxies?: readonly string[];
  /** Longer request bodies are refused with 413 and not kept in memory. */
  readonly bodyBytesMax: number;
  /** The node's memory budget. By default, memory is ample. */
  readonly budget?: MemoryBudget;
  /**
   * Origins whose web pages may send requests: "*", or a list separated by commas; none when
   * absent.
   */
  readonly corsOrigin?: string;
  /** Host names that are allowed without a token, in addition to private names; "*": any name. */
  readonly hostNames?: readonly string[];
  /** The base time limit for a request's body. Long bodies get more time. */
  readonly bodyTimeoutMs?: number;
  /** The most event streams at the same time. */
  readonly streamsMax?: number;
  /** The hard limit of `client-output-buffer-limit` for subscribers; 0 or absent: none. */
  readonly subscriberBytesMax?: () => number;
  /** The time without events after which a stream gets a heartbeat. */
  readonly heartbeatMs?: number;
  /**
   * The scheduler for long output, shared with the node's other listeners. When absent, a new one
   * is created.
   */
  readonly scheduler?: OutputScheduler;
  /** Restores of single keys; absent where they cannot run. */
  readonly restores?: KeyRestores;
  /** Serves /console; absent without a console. */
  readonly console?: ConsoleServices & { readonly files: ConsoleFiles };
}

/** The services that routes share. */
export interface HttpParts {
  readonly executor: HttpExecutor;
  readonly budget: MemoryBudget;
  readonly counts: HttpCounts;
  readonly responses: HttpResponses;
  readonly cors: CorsPolicy;
  readonly senders: Senders;
  readonly commands: HttpCommands;
  readonly bodies: BodyReader;
  readonly streams: EventStreams;
  readonly requests: CommandRequests;
  readonly cluster: ClusterWatch;
}

/** Makes the services, with defaults for absent options. */
export function httpParts(executor: HttpExecutor, options: HttpOptions): HttpParts {
  const {
    budget = new MemoryBudget(AMPLE_MEMORY, SYSTEM_CLOCK),
    scheduler = new OutputScheduler(),
    hostNames = [],
    trustedProxies,
    bodyBytesMax: bytesMax,
    bodyTimeoutMs: timeoutMs = HTTP_BODY_TIMEOUT_MS,
    streamsMax = HTTP_STREAMS_MAX,
    heartbeatMs = HTTP_HEARTBEAT_MS,
  } = options;
  const counts = new HttpCounts();
  const responses = new HttpResponses(executor, counts, scheduler);
  const authorizer = new Authorizer(options, executor.users);
  const cors = new CorsPolicy(options.corsOrigin);
  const senders = new Senders({ executor, authorizer, cors, hostNames, trustedProxies });
  const commands = new HttpCommands(senders, responses);
  const bodies = new BodyReader({ budget, bytesMax, timeoutMs }, counts);
  const streams = new EventStreams({ streamsMax, heartbeatMs }, counts);
  const parts = { executor, budget, counts, responses, cors, senders, commands, bodies, streams };
  return { ...parts, requests: new CommandRequests(parts), cluster: new ClusterWatch(executor) };
}
