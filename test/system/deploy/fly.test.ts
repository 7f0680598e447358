// The command and the variables of fly.toml, with a local DNS server in place of Fly.io's.
import { afterAll, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { ClusterNode, distinctPort } from "../cluster/cluster.ts";
import { DnsServer } from "../dns_server.ts";
import { cleanupAll, DEFAULT_RUNTIME, ROOT, scratchDirectory, until } from "../harness.ts";

afterAll(cleanupAll);

const FLY = Bun.TOML.parse(readFileSync(join(ROOT, "deploy/fly/fly.toml"), "utf8")) as {
  readonly env: Readonly<Record<string, string>>;
  readonly experimental: { readonly entrypoint: readonly string[] };
};
const SECRET = { BALSA_CLUSTER_SECRET: "secret" };

/** Runs the entrypoint, and returns the settings that it gives to the node. */
function settingsOf(data: string, secrets: Readonly<Record<string, string>>): string[] {
  const bin = scratchDirectory();
  const script = '#!/bin/sh\necho "$@" ${BALSA_BOOTSTRAP_EXPECT:+--bootstrap-expect} ' +
    "$BALSA_BOOTSTRAP_EXPECT\n";
  writeFileSync(join(bin, "docker-entrypoint.sh"), script, { mode: 0o755 });
  const machine = { FLY_APP_NAME: "app", FLY_MACHINE_ID: "m1", BALSA_DATA: data };
  const env = { ...FLY.env, ...machine, ...secrets, PATH: `${bin}:${process.env.PATH}` };
  const [program, ...args] = FLY.experimental.entrypoint;
  return spawnSync(program, args, { env, encoding: "utf8" }).stdout.trim().split(" ");
}

test("only a machine with data and without a cluster secret does not look for others", () => {
  const data = scratchDirectory();
  const alone = ["serve", "--advertise", "m1.vm.app.internal"];
  const member = [...alone, "--join", "dns:app.internal", "--bootstrap-expect", "3"];
  expect(settingsOf(data, {})).toEqual(member);
  writeFileSync(join(data, "format"), "");
  expect(settingsOf(data, SECRET)).toEqual(member);
  expect(settingsOf(data, {})).toEqual(alone);
});

test("a single machine keeps serving with these settings, and new machines join it", async () => {
  const dns = await DnsServer.start();
  const [port, peerPort] = [await distinctPort([]), await distinctPort([])];
  const hosts = ["127.0.0.2", "127.0.0.3", "127.0.0.4"];
  const [first, added, stray] = hosts.map((host) => {
    const data = join(scratchDirectory(), "data");
    const options = { host, port, peerPort, data, runtime: DEFAULT_RUNTIME, env: SECRET };
    return new ClusterNode({ ...options, args: [] });
  });
  const flags = ["--dns-server", dns.address, ...settingsOf(first.data, SECRET).slice(3)];
  const upgrade = async (node: ClusterNode) => {
    await node.stop();
    node.args = flags;
    node.start();
    await node.ready();
  };
  for (const node of [first, stray]) node.start();
  for (const node of [first, stray]) await node.ready();

  dns.records.set("app.internal", hosts.slice(0, 1));
  await upgrade(first);
  expect(first.output).not.toContain("resetting");
  expect(await first.command("SET", "lock", "first", "NX")).toBe("OK");
  await upgrade(first);

  await stray.stop();
  dns.records.set("app.internal", hosts);
  await upgrade(added);
  // This machine has bootstrapped a cluster of its own, which nobody has written to.
  await upgrade(stray);
  for (const node of [added, stray]) {
    await until(async () => await node.command("GET", "lock") === "first", "the first one's data");
  }
  await Promise.all([first, added, stray].map((node) => node.kill9()));
  dns.stop();
}, 300_000);
