/** Connections to a TLS port that end before their handshake, as those of a TCP health check do. */

import { afterAll, expect } from "bun:test";
import { existsSync, rmdirSync } from "node:fs";
import { connect } from "node:net";
import { killsIn, makeGroup } from "../../bench/memory_group.ts";
import { testWhere } from "../../machine.ts";
import { TestCertificates } from "../cluster/certificates.ts";
import { balsaCommand, cleanupAll, freePort, startBalsa } from "../harness.ts";
import { RespClient } from "../resp_client.ts";
import { times } from "./consumers.ts";

const group = existsSync("/proc/self/cgroup") ? makeGroup(256) : undefined;

afterAll(async () => {
  await cleanupAll();
  if (group !== undefined) rmdirSync(group.path);
});

for (const runtime of ["bun", "deno"] as const) {
  testWhere(group !== undefined && balsaCommand(runtime) !== undefined, `cgroups and ${runtime}`)(
    `incomplete handshakes leave no memory behind on ${runtime}`,
    async () => {
      const env = (await TestCertificates.make("localhost")).environmentOf("localhost", "off");
      const port = await freePort();
      const args = ["--tls-port", `${port}`];
      const server = await startBalsa({ runtime, env, args, wrapper: group!.wrapper });
      const visit = () =>
        new Promise((done) =>
          connect(port, "127.0.0.1").on("error", () => {}).on("close", done).resume().end()
        );
      for (let round = 0; round < 120; round++) await Promise.all(times(100, visit));
      expect(killsIn(group!)).toBe(0);
      const info = await (await RespClient.open(server.port)).command("INFO", "memory");
      await server.kill9();
      expect(info).toContain("budget_collections:0\r\n");
    },
    120_000,
  );
}
