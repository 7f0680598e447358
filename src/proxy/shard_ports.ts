import { messageOf } from "../base/errors.ts";
import type { Logger } from "../base/log.ts";
import { SYSTEM_CLOCK, type Timer } from "../base/clock.ts";
import type { ClientPort } from "../listeners/client_port.ts";
import type { ProxyCore } from "./proxy.ts";

/** The pause before a port that could not be opened is tried again. */
const RETRY_MS = 5000;

interface PortRangeOptions {
  /** The port of the first shard, which the others follow. 0: any free ports. */
  readonly firstPort: number;
  readonly open: (port: number) => Promise<ClientPort>;
  readonly logger: Logger;
  /** Called when `ports` or `problem` has changed. */
  readonly onChange: () => void;
}

/** Ports for Cluster clients: one for each shard, in the order of the roster. */
class PortRange {
  readonly opened: ClientPort[] = [];
  /** Why a shard has no port. */
  problem: string | undefined;
  readonly #options: PortRangeOptions;
  #wantedCount = 0;
  #isOpening = false;

  constructor(options: PortRangeOptions) {
    this.#options = options;
  }

  /** Opens or closes ports until there are `count`. Connections outlast their port. */
  async resize(count: number): Promise<void> {
    const { firstPort, open, logger, onChange } = this.#options;
    this.#wantedCount = count;
    if (this.#isOpening) return;
    this.#isOpening = true;
    const formerProblem = this.problem;
    this.problem = undefined;
    try {
      while (this.opened.length < this.#wantedCount) {
        const port = await open(firstPort && firstPort + this.opened.length);
        logger.info("listening for the Cluster clients of a shard", { port: port.port });
        this.opened.push(port);
      }
    } catch (error) {
      this.problem = `a shard has no port for Cluster clients: ${messageOf(error)}`;
      if (this.problem !== formerProblem) logger.error(this.problem, {});
    }
    for (const port of this.opened.splice(this.#wantedCount)) port.close();
    this.#isOpening = false;
    onChange();
  }
}

export interface ShardListeners {
  readonly tls: { readonly opened: readonly ClientPort[] } | undefined;
  stop(): void;
}

/**
 * Keeps a port open for each shard, if there are several or the operator has chosen the ports, and
 * tells the nodes these ports.
 */
export function serveShardPorts(
  core: ProxyCore,
  logger: Logger,
  kinds: Record<"plain" | "tls", Pick<PortRangeOptions, "firstPort" | "open"> | undefined>,
): ShardListeners {
  let isStopped = false;
  let retry: Timer | undefined;
  const hasFixedPorts = Object.values(kinds).some((kind) => kind?.firstPort);
  const shardIds = (): readonly string[] => {
    const { ids } = core.shards;
    // The last shard keeps its port, because Cluster clients may still use that.
    const isNeeded = hasFixedPorts || ids.length > 1 ||
      ranges.some(({ opened }) => opened.length > 0);
    return isNeeded && !isStopped ? ids : [];
  };
  const portsOf = (range: PortRange | undefined): Record<string, number> =>
    Object.fromEntries(
      shardIds().slice(0, range?.opened.length ?? 0).map((id, at) => [id, range!.opened[at].port]),
    );
  const onChange = (): void => {
    if (isStopped) return;
    core.setShardPorts({ plain: portsOf(plain), tls: portsOf(tls) });
    core.portProblems = ranges.flatMap(({ problem }) => problem ?? []);
    retry?.cancel();
    if (core.portProblems.length > 0) retry = SYSTEM_CLOCK.after(RETRY_MS, resize);
  };
  const [plain, tls] = [kinds.plain, kinds.tls].map((kind) =>
    kind && new PortRange({ ...kind, logger, onChange })
  );
  const ranges = [plain, tls].filter((each) => each !== undefined);
  const resize = (): void => ranges.forEach((range) => void range.resize(shardIds().length));
  core.onRosterChanged = resize;
  resize();
  return {
    tls,
    stop() {
      isStopped = true;
      retry?.cancel();
      resize();
    },
  };
}
