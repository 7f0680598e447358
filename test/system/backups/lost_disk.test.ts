// A node that has lost its disk starts again, with or without the share that has its backups.
import { afterEach, expect, test } from "bun:test";
import * as fs from "node:fs";
import { join } from "node:path";
import { runBalsa } from "../../cli/run_balsa.ts";
import { ClusterNode, orThrow } from "../cluster/cluster.ts";
import { cleanupAll, DEFAULT_RUNTIME, freePort, scratchDirectory, until } from "../harness.ts";
import { backedUp, FAST } from "./backed_up.ts";

afterEach(cleanupAll);

/** A node without its disk, whose backup in `place` has the key "owner" with the value "lost". */
async function lostNode() {
  const [place, data] = ["backups", "data"].map((name) => join(scratchDirectory(), name));
  const [port, peerPort] = [await freePort(), await freePort()];
  const args = ["--backup-to", `file://${place}`, ...FAST];
  const node = new ClusterNode({ port, peerPort, data, runtime: DEFAULT_RUNTIME, args });
  await serve(node, "lost");
  await node.wipe();
  return { node, place };
}

async function serve(node: ClusterNode, owner: string): Promise<void> {
  node.start();
  await node.ready();
  orThrow(await node.command("SET", "owner", owner));
  await backedUp(node);
}

/** Replaces the directory `place` with a copy of `share`, and waits for a backup there. */
async function mount(node: ClusterNode, share: string, place: string): Promise<void> {
  await node.stop();
  fs.rmSync(place, { recursive: true });
  fs.cpSync(share, place, { recursive: true });
  const { length } = node.output;
  node.start();
  await until(() => node.output.includes("snapshot backed up", length), "a new chain");
}

test("a restore accepts the directory of a node that has never had a cluster", async () => {
  const { node, place } = await lostNode();
  const restore = () => runBalsa(["restore", `file://${place}`, "--data", node.data]);
  const refuses = async (text: string) => {
    expect(await restore()).toMatchObject({ code: 1, stderr: expect.stringContaining(text) });
    expect(fs.readdirSync(node.data)).toContain("log.db");
  };
  const { args } = node;
  node.args = [...args, "--join", `127.0.0.1:${await freePort()}`];
  const { length } = node.output;
  node.start();
  await until(() => node.output.includes("peers on", length), "the listeners");
  await refuses("stop the service first");
  await node.kill9();

  node.args = args;
  node.start();
  await until(() => !node.isRunning, "the refusal");
  fs.writeFileSync(join(node.data, "letter.txt"), "dear");
  await refuses("is not empty");
  fs.rmSync(join(node.data, "letter.txt"));
  expect(await restore()).toMatchObject({ code: 0 });
  // Either database alone proves that the directory has data.
  for (const lost of [/^(log|witness)/, /^(state|witness)/]) {
    const copy = join(scratchDirectory(), "data");
    fs.cpSync(node.data, copy, { recursive: true });
    for (const name of fs.readdirSync(copy)) {
      if (lost.test(name) || name.endsWith(".json") || name === "snapshots") {
        fs.rmSync(join(copy, name), { recursive: true });
      }
    }
    const { stderr } = await runBalsa(["restore", `file://${place}`, "--data", copy]);
    expect(stderr).toContain("is not empty");
  }
  node.start();
  await node.ready();
  expect(await node.command("GET", "owner")).toBe("lost");
}, 300_000);

test("a cluster that began empty stops when the share appears, until it is resumed", async () => {
  const { node, place } = await lostNode();
  const share = `${place}-share`;
  fs.renameSync(place, share);
  await serve(node, "new");
  fs.cpSync(share, `${place}-copy`, { recursive: true });
  fs.renameSync(place, `${place}-covered`);
  fs.renameSync(`${place}-copy`, place);
  await until(() => node.output.includes("because it began empty"), "the stop", 20_000);
  const read = () => node.command("GET", "owner").catch(() => undefined);
  await until(async () => `${JSON.stringify(await read())}`.includes("CLUSTERDOWN"), "the refusal");

  expect(await runBalsa(["resume", "-p", `${node.port}`])).toMatchObject({ code: 0 });
  await mount(node, share, place);
  expect(await read()).toBe("new");
}, 300_000);

test("a cluster keeps serving beside the backup of one that was lost after its start", async () => {
  const { node, place } = await lostNode();
  fs.rmSync(place, { recursive: true });
  await serve(node, "new");
  await mount(node, (await lostNode()).place, place);
  expect(await node.command("GET", "owner")).toBe("new");
  expect(node.output).not.toContain("stopped serving");
}, 300_000);
