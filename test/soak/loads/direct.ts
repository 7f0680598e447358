import { Client, type Command } from "../client.ts";
import type { Machine } from "../machine.ts";
import type { Run } from "../run.ts";
import type { Load } from "./load.ts";

const QUEUE = "direct:queue";

/**
 * A producer and a worker at each voter, without a proxy. No job may be lost. A job may be repeated
 * only through the failure of a node, and the clients of a surviving node get no error.
 */
export function startDirect(run: Run): Load {
  const { cluster, journal } = run;
  const added = new Set<string>();
  const taken = new Map<string, { readonly at: Machine; readonly sentMs: number }>();
  let jobs = 0;
  const call = async (client: Client, command: Command) => {
    const sentMs = performance.now();
    const reply = await client.call(...command);
    if (reply === undefined && run.survivors.includes(client.machine)) {
      const text = `${client.machine.name} failed ${command[0]} in the failure of another node`;
      journal.failUnlessStalled("errors", text, sentMs - 3000);
    }
    return reply;
  };
  const take = (name: string, at: Machine, sentMs: number): void => {
    const first = taken.get(name);
    taken.set(name, { at, sentMs });
    const hasFailed = (node: Machine) =>
      journal.permits(`errors at ${node.name}`, Math.min(first!.sentMs, sentMs));
    if (first === undefined || hasFailed(first.at) || hasFailed(at)) return;
    journal.failUnlessStalled("data", `${name} was delivered twice`, first.sentMs);
  };
  for (const voter of cluster.voters) {
    const [producer, worker] = [new Client(run, voter), new Client(run, voter)];
    run.repeat(300, async () => {
      const name = `direct job ${++jobs}`;
      if (await call(producer, ["LPUSH", QUEUE, name]) !== undefined) added.add(name);
    });
    run.repeat(20, async () => {
      const sentMs = performance.now();
      const reply = await call(worker, ["BRPOP", QUEUE, "1"]);
      if (Array.isArray(reply)) take(reply[1], voter, sentMs);
    });
  }
  return {
    async finish() {
      const left = await new Client(run, cluster.proxies[0]).call("LRANGE", QUEUE, "0", "-1");
      if (!Array.isArray(left)) return 0;
      const lost = [...added].filter((name) => !taken.has(name) && !left.includes(name));
      if (lost.length > 0) journal.fail("data", `${lost.length} jobs are lost, such as ${lost[0]}`);
      return taken.size;
    },
  };
}
