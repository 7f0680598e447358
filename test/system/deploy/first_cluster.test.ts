// Runs the commands of docs/first-cluster.md. Namespaces stand in for machines, SSH and systemd.
import { afterAll, expect } from "bun:test";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { testWhere } from "../../machine.ts";
import * as harness from "../harness.ts";

afterAll(harness.cleanupAll);

const ISOLATED = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"];
const [BINARY] = harness.balsaCommand("binary") ?? [];
const CAN_RUN = BINARY !== undefined && ["ip", "redis-cli", "curl"].every(harness.hasProgram) &&
  spawnSync(ISOLATED[0], [...ISOLATED.slice(1), "true"]).status === 0;

testWhere(CAN_RUN, "./compile.sh, namespaces, redis-cli and curl")(
  "the manual leads from three empty machines to a cluster with backups and an alert",
  async () => {
    const page = readFileSync(join(harness.ROOT, "docs/first-cluster.md"), "utf8");
    const commands = [...page.matchAll(/^```sh\n(.*?)^```/gms)].map(([, block]) => block).join("")
      .replaceAll("dist/balsa", BINARY)
      .replace("https://alerts.example.com", "http://10.0.0.254")
      .replace("sleep 60", "sleep 1");
    const script = `source ${import.meta.dir}/first_cluster/machines.sh
      ${commands}
      until balsa status --check --config /etc/balsa/balsa.conf; do sleep 1; done`;
    const variables = [`HOME=${harness.scratchDirectory()}`, `BUN=${harness.bunPath()}`];
    const shell = ["env", "-i", `PATH=${process.env.PATH}`, ...variables, "bash", "-ec", script];
    const { code, output } = await harness.runToEnd([...ISOLATED, ...shell]);
    expect(code, output).toBe(0);
    expect(output).toContain("alive, but not ready: waiting for its peers");
    expect(output).toMatch(/^world$/m);
    expect(output).toContain('{"result":"world"}');
    expect(output).toMatch(/^alert: .*10\.0\.0\.3.*member_down/m);
  },
  150_000,
);
