import { afterAll, expect } from "bun:test";
import { spawnSync } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import { testWhere, TURNS } from "../../machine.ts";
import { cleanupAll, scratchDirectory, startBalsa, until } from "../harness.ts";
import { backedUp } from "./backed_up.ts";

afterAll(cleanupAll);

const MOUNT = 'mount -t tmpfs -o size=10m,nr_inodes=1000 none "$0" && exec "$@"';
const wrapperFor = (share: string): string[] => ["unshare", "-m", "sh", "-c", MOUNT, share];
const mayMount = spawnSync("env", [...wrapperFor(scratchDirectory()), "true"]).status === 0;

for (const { runtime, isMissing, title } of TURNS.slice(0, 2)) {
  testWhere(mayMount && !isMissing, "its runtime, and the permission to mount a file system")(
    `health warns before a share runs out of bytes or inodes ${title}`,
    async () => {
      const share = scratchDirectory();
      const args = ["--backup-to", `file://${share}`];
      const node = await startBalsa({ runtime, args, wrapper: wrapperFor(share) });
      const health = async () => (await fetch(`http://127.0.0.1:${node.httpPort}/cluster`)).text();
      const shows = (text: RegExp) => until(async () => text.test(await health()), String(text));
      await backedUp(node);
      expect(await health()).not.toContain("backup_space_low");

      const filler = `/proc/${node.pid}/root${share}/filler`;
      writeFileSync(filler, new Uint8Array(9 * 1024 * 1024));
      await shows(/backup_space_low[^}]*KiB free/);
      rmSync(filler);
      for (let i = 0; i < 900; i++) writeFileSync(`${filler}-${i}`, "");
      await shows(/backup_space_low[^}]*inodes free/);
      await backedUp(node);
      await node.stop();
    },
    300_000,
  );
}
