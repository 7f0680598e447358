import { Hono } from "hono";
import type { ClusterWatch } from "./cluster_watch.ts";
import { type HttpEnv, orRefuse, Refused, sendJson } from "./context.ts";
import { type HttpExecutor, HttpProblem, NO_CLUSTER } from "./types.ts";

/** The probes, which need no token. */
export function probeRoutes(executor: Pick<HttpExecutor, "readiness">): Hono<HttpEnv> {
  return new Hono<HttpEnv>()
    .get("/health", (c) => c.json({ status: "ok" }))
    .get("/ready", async (c) => {
      const { ready, reason } = await executor.readiness();
      return ready ? c.json({ status: "ready" }) : c.json({ error: `not ready: ${reason}` }, 503);
    });
}

/** The state of the node and its cluster, for those who may run INFO. */
export function monitoringRoutes(
  executor: Pick<HttpExecutor, "metrics" | "history" | "state" | "shards">,
  cluster: ClusterWatch,
): Hono<HttpEnv> {
  return new Hono<HttpEnv>()
    .get("/cluster", async (c) => {
      const wait = c.req.query("wait") ?? "0";
      if (!/^\d{1,9}$/.test(wait)) throw new Refused(WRONG_WAIT);
      const status = orRefuse(
        await cluster.status(c.req.query("state"), Number(wait)) ?? NO_CLUSTER,
      );
      return c.json(executor.state().isSharded ? { ...status, isSharded: true } : status);
    })
    .get(
      "/shards",
      async (c) => c.json(orRefuse(await executor.shards() ?? NO_CLUSTER)),
    )
    .get("/metrics", async (c) => {
      const { text, contentType } = await executor.metrics();
      return c.body(text, 200, { "Content-Type": contentType });
    })
    .get("/history", (c) => {
      const since = c.req.query("since") ?? "0";
      if (!/^\d{1,15}(\.\d{1,9})?$/.test(since)) throw new Refused(WRONG_SINCE);
      return sendJson(c, executor.history(Number(since)));
    });
}

const WRONG_WAIT = new HttpProblem(400, "ERR wait is not a time in milliseconds");
const WRONG_SINCE = new HttpProblem(400, "ERR since is not a time in milliseconds");
