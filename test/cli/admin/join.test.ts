import { expect, test } from "bun:test";
import { call, freeBase, withDirectory } from "../dev/run_dev.ts";
import { remedyOf } from "../../system/remedies.ts";
import { runBalsa, startBalsa } from "../run_balsa.ts";
import { rmSync } from "node:fs";
import { join } from "node:path";

test(
  "RAFT.CLUSTER JOIN: a node that was never written to starts over in another cluster",
  () =>
    withDirectory(async (directory) => {
      const base = await freeBase();
      const peer = (i: number) => `127.0.0.1:${base + i + 10_000}`;
      const nodes = [0, 1].map((i) =>
        startBalsa([
          "serve",
          ...["--data", join(directory, String(i)), "--http-port", "0"],
          ...["--port", `${base + i}`, "--peer-port", `${base + i + 10_000}`],
        ])
      );
      const errorOf = async (i: number, ...argv: string[]) =>
        (await call(base + i, ...argv) as { text: string }).text;
      const cluster = async (i: number) =>
        /raft_cluster_id:(\w+)/.exec(String(await call(base + i, "INFO", "raft")))![1];
      try {
        for (const node of nodes) await node.output("ready to accept connections");
        expect(await call(base, "SET", "k", "v")).toMatchObject({ text: "OK" });
        expect(await errorOf(1, "RAFT.CLUSTER", "JOIN", "nowhere")).toMatch(
          /^ERR invalid node addr/,
        );
        expect(await errorOf(1, "RAFT.CLUSTER", "JOIN", peer(1))).toMatch(
          /^ERR no member of a cluster/,
        );
        // The node has data that would be lost.
        expect(await errorOf(0, "RAFT.CLUSTER", "JOIN", peer(1))).toMatch(
          /^ERR Already cluster member/,
        );
        // The cluster's settings replace the node's own.
        expect(await call(base + 1, "CONFIG", "SET", "maxmemory", "1gb"))
          .toMatchObject({ text: "OK" });
        expect(await call(base + 1, "RAFT.CLUSTER", "JOIN", peer(0))).toMatchObject({ text: "OK" });
        for (;;) {
          // The node's listener is closed for a moment, and then the node is in no cluster yet.
          const found = await call(base + 1, "GET", "k").catch(() => undefined);
          if (found === "v") break;
          await new Promise((resolve) => setTimeout(resolve, 20));
        }
        expect(await cluster(1)).toBe(await cluster(0));
        expect(await call(base + 1, "CONFIG", "GET", "maxmemory")).toEqual(["maxmemory", "0"]);
        expect(await errorOf(1, "RAFT.CLUSTER", "JOIN", peer(0))).toMatch(
          /^ERR Already cluster member/,
        );
      } finally {
        for (const node of nodes) node.kill("SIGKILL");
      }
    }),
  300_000,
);

test(
  "a write to a node that is about to join another cluster is not lost",
  () =>
    withDirectory(async (directory) => {
      const base = await freeBase();
      const nodes = [0, 1].map((i) =>
        startBalsa([
          "serve",
          ...["--data", join(directory, String(i)), "--http-port", "0"],
          ...["--port", `${base + i}`, "--peer-port", `${base + i + 10_000}`],
        ])
      );
      try {
        for (const node of nodes) await node.output("ready to accept connections");
        const joined = call(base + 1, "RAFT.CLUSTER", "JOIN", `127.0.0.1:${base + 10_000}`);
        const written = await call(base + 1, "SET", "k", "v") as { text: string };
        await joined.catch(() => {});
        for (;;) {
          const found = await call(base + 1, "GET", "k").catch(() => undefined);
          if (typeof found === "string" || found === null) {
            expect([written.text, found]).toEqual(["OK", "v"]);
            break;
          }
          await new Promise((resolve) => setTimeout(resolve, 20));
        }
      } finally {
        for (const node of nodes) node.kill("SIGKILL");
      }
    }),
  300_000,
);

test(
  "a single-node cluster obeys --join while it is unused, and warns otherwise",
  () =>
    withDirectory(async (directory) => {
      const base = await freeBase();
      const peer = (i: number) => `127.0.0.1:${base + i + 10_000}`;
      const start = (i: number, secret: string, ...more: string[]) =>
        startBalsa([
          "serve",
          ...["--data", join(directory, String(i)), "--http-port", "auto"],
          ...["--port", `${base + i}`, "--peer-port", `${base + i + 10_000}`],
          ...["--cluster-secret", secret, ...more],
        ]);
      const nodes = [start(0, "one")];
      try {
        await nodes[0].output("ready to accept connections");
        const stranger = start(1, "two", "--join", `${peer(0)},${peer(2)}`);
        nodes.push(stranger);
        const told = await stranger.log("still looking for the cluster");
        expect(told).toMatch(
          new RegExp(`${peer(0)}: the peer refused this node: [^;]*--cluster-secret`),
        );
        expect(told).toMatch(new RegExp(`${peer(2)}: .*ECONNREFUSED`));
        const again = async (i: number, ...more: string[]) => {
          nodes[i].kill("SIGKILL");
          await nodes[i].ended;
          return nodes[i] = start(i, "one", ...more);
        };
        await (await again(1)).output("ready to accept connections");
        expect(await call(base, "SET", "k", "v")).toMatchObject({ text: "OK" });
        const follower = await again(1, "--join", peer(0));
        await follower.log("resetting it to join the cluster");
        await follower.output("ready to accept connections\n");
        expect(await call(base + 1, "GET", "k")).toBe("v");

        nodes[2] = start(2, "one");
        await nodes[2].output("ready to accept connections");
        expect(await call(base + 2, "SET", "own", "v")).toMatchObject({ text: "OK" });
        // The first cluster cannot be reached.
        nodes[0].kill("SIGKILL");
        await nodes[0].ended;
        await (await again(2, "--join", peer(0))).output("NOT joined");
        expect(await remedyOf({ port: base + 2 }, "not_joined")).toContain("remove --join");
        await (await again(2)).output("ready to accept connections");
        expect((await runBalsa(["status", "--check", "-p", `${base + 2}`])).code).toBe(0);
        const apart = await again(2, "--join", peer(0));
        await apart.log("To join them, start it with an empty --data");
        const said = await apart.output("NOT joined");
        expect(said).toContain(
          `balsa is alone in a cluster of its own, it has NOT joined ${peer(0)}`,
        );
        expect(said).not.toContain("ready");
        const probe = await fetch(/HTTP on (\S+)/.exec(said)![1] + "/ready");
        expect([probe.status, await probe.text()]).toEqual([
          503,
          expect.stringContaining("NOT joined"),
        ]);
        expect(await call(base + 2, "GET", "own")).toBe("v");
        // Once another node joins, the node is a regular cluster for its clients.
        nodes[1].kill("SIGKILL");
        await nodes[1].ended;
        rmSync(join(directory, "1"), { recursive: true });
        nodes[1] = start(1, "one", "--join", peer(2));
        await apart.output("ready to accept connections");
        expect((await fetch(/HTTP on (\S+)/.exec(said)![1] + "/ready")).status).toBe(200);
      } finally {
        for (const node of nodes) node.kill("SIGKILL");
      }
    }),
  300_000,
);
