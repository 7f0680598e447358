import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT, scratchDirectory } from "../system/harness.ts";
import { ORDINARY_LOADS } from "../system/memory/ordinary_loads.ts";
import { RespClient } from "../system/resp_client.ts";
import { Guest } from "./guest.ts";
import { eventually, executable, run, step } from "./steps.ts";
import { MEMORY_MB } from "./unit.ts";

const BACKUPS = "file:///mnt/backups/balsa";
/** Prints the seconds since the boot, and the microseconds in which all tasks waited for memory. */
const STALLS = "cut -d' ' -f1 /proc/uptime; sed -n 's/^full.*total=//p' /proc/pressure/memory";

/** Ordinary loads on a small guest with the setup of docs/first-cluster.md: TLS and backups. */
export async function small(): Promise<void> {
  const [balsa, out] = [executable("x64"), scratchDirectory()];
  await run([balsa, "init", "--nodes=127.0.0.1", `--out=${out}`, `--backup-to=${BACKUPS}`]);
  const node = join(out, "127.0.0.1");
  const password = /^password (.*)/m.exec(readFileSync(`${node}/balsa.conf`, "utf8"))![1];
  const files = { balsa, node, "balsa.service": join(ROOT, "deploy/systemd/balsa.service") };
  const guest = await Guest.start({ memoryMb: MEMORY_MB, files });
  await guest.sh(`cd /media
    useradd --uid 10001 --no-create-home --shell /usr/sbin/nologin balsa
    install balsa /usr/local/bin/
    install -m 644 balsa.service /etc/systemd/system/
    install -d -o balsa -g balsa -m 700 /etc/balsa /mnt/backups/balsa
    install -o balsa -g balsa -m 600 node/* /etc/balsa/
    echo BALSA_HOST=0.0.0.0 >>/etc/balsa/balsa.env
    systemctl enable --now balsa`);
  const open = async () => {
    const client = await RespClient.openSecure(guest.port);
    assert.equal(await client.command("AUTH", password), "OK");
    return client;
  };
  const isHealthy = () =>
    eventually(() => guest.sh("balsa status --check --config /etc/balsa/balsa.conf"));
  await step("the node is healthy", isHealthy);
  const stalls = async () => (await guest.sh(STALLS)).split("\n").map(Number);
  for (const [name, load] of Object.entries(ORDINARY_LOADS)) {
    const before = await stalls();
    await step(name, () =>
      load(open).catch(async (error) => {
        console.log(await guest.sh("journalctl -n 30 -o cat"));
        throw error;
      }));
    const [seconds, stalledUs] = (await stalls()).map((value, at) => value - before[at]);
    console.log(
      `        ${seconds.toFixed(1)} s, of which ${
        (stalledUs / 1e6).toFixed(1)
      } s waiting for memory`,
    );
  }
  await step("the node is still healthy", isHealthy);
  await step("the node never restarted, and the kernel killed no process", async () => {
    const script = "systemctl show -P NRestarts balsa; dmesg | sed -n '/Out of memory/p'";
    assert.equal(await guest.sh(script), "0");
  });
  // The check needs as much memory as a node, and /tmp is in memory.
  await step(
    "its backup is complete",
    () => guest.sh(`systemctl stop balsa; TMPDIR=/var/tmp balsa backup-check ${BACKUPS}`),
  );
}
