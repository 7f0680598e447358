import { CheckClients } from "../../../cli/check/clients.ts";
import { Endpoint } from "../../../cli/check/endpoint.ts";
import { explain } from "../../../src/checker/check.ts";
import type { Run } from "../run.ts";
import type { Load } from "./load.ts";

/** The clients of `balsa check`, at all voters and proxies. Their history must be linearizable. */
export function startHistory(run: Run): Load {
  const { cluster, journal, setup } = run;
  const endpoints = cluster.machines.map((machine) => new Endpoint(cluster.endpointOf(machine)));
  const clients = new CheckClients({
    endpoints: () => run.isIdle ? [] : endpoints,
    clients: 3,
    depth: 2,
    seed: setup.seed,
    prefix: "history:",
    lists: true,
    timeoutMs: 3500,
    pauseMs: 300,
  });
  clients.start();
  return {
    async finish() {
      await clients.stop();
      const unread = await clients.readAll();
      await clients.close(false);
      if (unread > 0) journal.fail("data", `${unread} keys of the history cannot be read`);
      const { recorder, complaints } = clients;
      const problem = explain(recorder.check());
      if (problem !== undefined) journal.fail("data", problem);
      for (const text of complaints) journal.fail("errors", text);
      return recorder.counts.reads + recorder.counts.writes;
    },
  };
}
