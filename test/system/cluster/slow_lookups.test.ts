// The first of two name servers is dead, so each lookup takes longer than a connection may.
import { afterAll, expect } from "bun:test";
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { SCRIPT_TURNS, testWhere } from "../../machine.ts";
import { cleanupAll, ROOT, runToEnd, scratchDirectory } from "../harness.ts";

afterAll(cleanupAll);

const settings = join(scratchDirectory(), "resolv.conf");
writeFileSync(settings, "nameserver 127.0.0.53\nnameserver 127.0.0.54\noptions timeout:4\n");
const SETUP = 'ip link set lo up && mount --bind "$0" /etc/resolv.conf && exec "$@"';
const ISOLATED = ["NO_PROXY=*", "no_proxy=*", "unshare", "-nm", "sh", "-c", SETUP, settings];
const mayIsolate = spawnSync("env", [...ISOLATED, "true"]).status === 0;

for (const { script, isMissing, title } of SCRIPT_TURNS.slice(0, 2)) {
  testWhere(mayIsolate && !isMissing, "its runtime, ip, and the permission to make namespaces")(
    `a dead first name server only delays connections ${title}`,
    async () => {
      const program = join(ROOT, "test/system/cluster/slow_lookups_run.ts");
      const { output } = await runToEnd(["env", ...ISOLATED, ...script, program]);
      expect(output.trim().split("\n").sort()).toEqual(
        ["migrate", "records", "s3", "tcp", "tls"].map((name) => `${name}: true`),
      );
    },
    300_000,
  );
}
