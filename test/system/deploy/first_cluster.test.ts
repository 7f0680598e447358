// Runs the commands of docs/first-cluster.md. Namespaces stand in for machines, SSH and systemd.
import { afterAll, expect } from "bun:test";
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { testWhere } from "../../machine.ts";
import { checkOut, hasRelease } from "../../released/release.ts";
import { LAST_RELEASE } from "../../released/table.ts";
import * as harness from "../harness.ts";

afterAll(harness.cleanupAll);

const ISOLATED = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"];
const [BINARY] = harness.balsaCommand("binary") ?? [];
const CAN_RUN = BINARY !== undefined && hasRelease &&
  ["ip", "redis-cli", "curl", "openssl"].every(harness.hasProgram) &&
  spawnSync(ISOLATED[0], [...ISOLATED.slice(1), "true"]).status === 0;

const testOnMachines = testWhere(
  CAN_RUN,
  "./compile.sh, the git history, namespaces, redis-cli, curl and openssl",
);

const PAGE = readFileSync(join(harness.ROOT, "docs/first-cluster.md"), "utf8");
const TIMEOUT_MS = 600_000;

/** The page's commands. From the section on that starts the proxy, an application writes. */
function commandsOf(page: string): string {
  const sections = page.split(/^##+ /m);
  const first = sections.findIndex((section) => section.includes("--add-proxy"));
  return sections.flatMap((section, at) => [
    ...[...section.matchAll(/^```sh\n(.*?)^```/gms)].map(([, block]) => block),
    at === first ? "start_application" : "",
    at >= first ? `section_done '${section.split("\n")[0]}'` : "",
  ]).join("\n")
    .replaceAll("dist/balsa", BINARY)
    .replace("https://alerts.example.com", "http://10.0.0.254")
    .replace("sleep 60", "sleep 1");
}

function previousExecutable(): string {
  const cwd = checkOut(LAST_RELEASE.commit);
  execFileSync("./compile.sh", ["--with", "bun"], { cwd, stdio: "pipe" });
  return join(cwd, "dist/balsa");
}

/** Runs a page, and checks the cluster. The machines begin with the executable `previous`, if any. */
async function follow(page: string, previous = ""): Promise<{ output: string; replies: string }> {
  const home = harness.scratchDirectory();
  const script = `source ${import.meta.dir}/first_cluster/machines.sh
    ${commandsOf(page)}
    balsa check --seconds 2 --config /etc/balsa/balsa.conf --addr $A,$B,$C
    balsa verify --config /etc/balsa/balsa.conf`;
  const variables = [`HOME=${home}`, `BUN=${harness.bunPath()}`, `PREVIOUS=${previous}`];
  const shell = ["env", "-i", `PATH=${process.env.PATH}`, ...variables, "bash", "-ec", script];
  const { code, output } = await harness.runToEnd([...ISOLATED, ...shell], "", TIMEOUT_MS);
  expect(code, output).toBe(0);
  expect(output.match(/^node \d+: ok/gm), output).toHaveLength(3);
  return { output, replies: readFileSync(join(home, "replies"), "utf8") };
}

testOnMachines("the manual leads to a cluster with backups, a proxy and an alert", async () => {
  const { output } = await follow(PAGE.split("## Later")[0]);
  expect(output).toContain("alive, but not ready: waiting for its peers");
  expect(output).toMatch(/^world$/m);
  expect(output).toContain('{"result":"world"}');
  expect(output).toMatch(/^alert: .*10\.0\.0\.3.*member_down/m);
  expect(output).toMatch(/^alert: "balsa-proxy on .*only 2 of 3 voters/m);
}, TIMEOUT_MS + 60_000);

testOnMachines(
  "a client writes through all later tasks, from the previous release on",
  async () => {
    const { output, replies } = await follow(PAGE, previousExecutable());
    expect(new Set(output.match(/(?<=^certificate: serial=)\w+/gm)).size).toBe(3);
    expect(new Set(output.match(/(?<=^certificate: .* issuer=).+/gm)).size).toBe(2);
    expect(output).toContain("the new CA alone");

    let last = 0;
    for (const [, text, section] of replies.matchAll(/([^]*?)^# (.*)\n/gm)) {
      const lines = text.trim().split("\n");
      const counts = lines.filter((line) => /^\d+$/.test(line));
      if (/^(Recover|Restore)/.test(section)) {
        // Only the writes of the last moments may be lost or uncertain.
        expect(Math.min(...counts.map(Number)), section).toBeGreaterThan(last - 100);
      } else {
        // An upgrade restarts the proxy, which closes the connection.
        expect(section === "Upgrade" ? counts : lines, section)
          .toEqual(counts.map((_, at) => `${last + 1 + at}`));
      }
      last = Number(counts.at(-1));
    }
    expect(replies).toContain("# Restore a backup");
  },
  TIMEOUT_MS + 60_000,
);
