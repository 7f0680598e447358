/** The replies that a node keeps for a proxy, in 256 MB. */

import { afterAll, expect } from "bun:test";
import { existsSync, rmdirSync } from "node:fs";
import { killsIn, makeGroup } from "../../bench/memory_group.ts";
import { testWhere } from "../../machine.ts";
import { balsaCommand, cleanupAll, startBalsa, until } from "../harness.ts";
import { Network, startProxy } from "../proxy/harness.ts";
import { RespClient } from "../resp_client.ts";
import { MIB } from "./consumers.ts";

const group = existsSync("/proc/self/cgroup") ? makeGroup(256) : undefined;

afterAll(async () => {
  await cleanupAll();
  if (group !== undefined) rmdirSync(group.path);
});

for (const runtime of ["bun", "deno"] as const) {
  testWhere(group !== undefined && balsaCommand(runtime) !== undefined, `cgroups and ${runtime}`)(
    `large binary replies outlast a flush and a restart on ${runtime}`,
    async () => {
      const options = { runtime, wrapper: group!.wrapper };
      const server = await startBalsa(options);
      const network = await Network.to(server.port);
      const proxy = await startProxy([network.port], ["--request-timeout=60s"]);
      const direct = await RespClient.open(server.port);
      const client = await RespClient.open(proxy.port);
      const values = [7, 4].map((mib) => `${mib}\xff`.padEnd(mib * MIB, "\0"));
      for (const [at, value] of values.entries()) await client.command("SET", `${at}`, value);
      network.loseReplies();
      network.isDown = true;
      const replies = client.pipeline(values.map((_, at) => ["GETDEL", `${at}`]));
      await until(async () => await direct.command("DBSIZE") === 0, "the writes");
      await direct.command("RAFT.SNAPSHOT");
      await server.stop();
      const next = await startBalsa({
        ...options,
        data: server.data,
        args: ["--port", `${server.port}`],
      });
      network.isDown = false;
      expect((await replies).map((reply, at) => reply === values[at])).toEqual([true, true]);
      await Promise.all([proxy.kill9(), next.kill9()]);
      expect(killsIn(group!)).toBe(0);
    },
  );
}
