// Runs the commands of docs/first-cluster.md. Namespaces stand in for machines, SSH and systemd.
import { afterAll, expect } from "bun:test";
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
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
    .replace("dist/balsa", BINARY);
}

function previousExecutable(): string {
  const cwd = checkOut(LAST_RELEASE.commit);
  execFileSync("./compile.sh", ["--with", "bun"], { cwd, stdio: "pipe" });
  return join(cwd, "dist/balsa");
}

/** Runs commands on the operator's machine. The others begin with the executable `previous`. */
async function operate(commands: string, previous = ""): Promise<{ output: string; home: string }> {
  const home = harness.scratchDirectory();
  const script = `source ${import.meta.dir}/first_cluster/machines.sh\n${commands}`;
  const path = `${dirname(BINARY)}:${process.env.PATH}`;
  const variables = [`HOME=${home}`, `PATH=${path}`, `PREVIOUS=${previous}`];
  const shell = ["env", "-i", ...variables, "bash", "-ec", script];
  const { code, output } = await harness.runToEnd([...ISOLATED, ...shell], "", TIMEOUT_MS);
  expect(code, output).toBe(0);
  return { output, home };
}

/** Runs a page, and checks the cluster. */
async function follow(page: string, previous = ""): Promise<{ output: string; replies: string }> {
  const commands = `${commandsOf(page)}
    balsa check --seconds 2 $CONF --addr $A,$B,$C
    ssh $A balsa backups file:///mnt/backups/balsa --config /etc/balsa/balsa.conf
    ssh $A balsa verify --config /etc/balsa/balsa.conf`;
  const { output, home } = await operate(commands, previous);
  expect(output.match(/^node \d+: ok/gm), output).toHaveLength(3);
  return { output, replies: readFileSync(join(home, "replies"), "utf8") };
}

testOnMachines("install.sh takes an installed balsa, and restarts only for a change", async () => {
  const { output } = await operate(`cd; A=10.0.0.1
    balsa init --out c --nodes $A --backup-to file:///mnt/backups/my%20copies
    balsa init --out c --add-node $A:7000
    setup() { scp -r c/$1 $A: && ssh $A "bash $1/install.sh && sed 's/^/pid /' /var/balsa.pid"; }
    setup $A || true
    scp ${BINARY} $A:
    ssh $A install balsa /usr/local/bin/
    setup $A
    setup $A
    echo maxmemory 1gb >>c/$A/balsa.conf
    setup $A
    setup $A-7000 || true
    balsa cli --config c/$A/balsa.conf CONFIG GET maxmemory
    ssh $A 'cat /etc/systemd/system/balsa.service.d/*; stat -c "%U %a %n" /mnt/backups/* /etc/balsa/*'`);
  expect(output).toContain("balsa is not installed");
  const [first, second, third, ...more] = output.match(/^pid \d+/gm)!;
  expect([second === first, third === first, more]).toEqual([true, false, []]);
  expect(output).toContain("is that of another node");
  expect(output).toContain("1073741824");
  expect(output).toContain('ReadWritePaths="-/mnt/backups/my copies"');
  expect(output).toContain("balsa 700 /mnt/backups/my copies\n");
  expect(output).toContain("balsa 600 /etc/balsa/balsa.conf\n");
  expect(output).not.toContain("/etc/balsa/install.sh");
}, TIMEOUT_MS);

testOnMachines("the manual leads to a cluster with backups, a proxy and its metrics", async () => {
  const { output } = await follow(PAGE.split("## Later")[0]);
  expect(output).toContain("alive, but not ready: waiting for its peers");
  expect(output).toMatch(/^world$/m);
  expect(output).toContain('{"result":"world"}');
  expect(output).toMatch(/10\.0\.0\.3[^]{0,300}member_down|member_down.*10\.0\.0\.3/);
  expect(output).toContain("only 2 of 3 voters");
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
