import { afterAll, expect, test } from "bun:test";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { FolderStore } from "../../../src/node/backups/folder_store.ts";
import { Mount } from "../../../src/node/backups/mount.ts";
import { testOnPosix } from "../../machine.ts";

const directory = mkdtempSync(join(tmpdir(), "balsa-mount-"));
afterAll(() => rmSync(directory, { recursive: true }));
const share = join(directory, "mnt", "share");
const BYTES = new Uint8Array([1]);

/** The store of a node with this data directory, as after a start. */
function storeOf(node: string): FolderStore {
  mkdirSync(join(directory, node), { recursive: true });
  return new FolderStore(share, share, new Mount(share, join(directory, node, "backups")));
}

test("nothing is written to the disk below a share that is not mounted", async () => {
  // A look leaves no mark.
  expect(await storeOf("a").directories("")).toEqual([]);
  expect(existsSync(share)).toBe(false);
  await storeOf("a").put("log/1", BYTES);
  // A node that has only seen the share knows it too.
  const other = storeOf("b");
  while (!existsSync(join(directory, "b", "backups"))) await Bun.sleep(5);

  renameSync(share, `${share}-away`);
  mkdirSync(share);
  for (const store of [storeOf("a"), other, storeOf("b")]) {
    await expect(store.put("log/2", BYTES)).rejects.toThrow(
      "has lost its file balsa-backups: mount",
    );
    await expect(store.directories("")).rejects.toThrow("balsa-backups");
  }
  expect(readdirSync(share)).toEqual([]);

  writeFileSync(join(share, "balsa-backups"), "");
  await storeOf("a").put("log/2", BYTES);
  expect(await Array.fromAsync(other.list("log/"))).toEqual([{ name: "log/2", bytes: 1 }]);

  // The same directory without its files was emptied, and is used again.
  for (const name of readdirSync(share)) rmSync(join(share, name), { recursive: true });
  await storeOf("a").put("log/3", BYTES);
  expect(readdirSync(share).sort()).toEqual(["balsa-backups", "log"]);
});

testOnPosix("nothing is written below a mount point of fstab until it is mounted", async () => {
  const [planned, mounted, point] = ["fstab", "mounts", "a share"].map((name) =>
    join(directory, name)
  );
  const row = `server:/backups ${point.replaceAll(" ", "\\040")} nfs defaults 0 0\n`;
  writeFileSync(planned, `# comment /\n/dev/sda1 / ext4 defaults 0 1\n${row}`);
  writeFileSync(mounted, "/dev/sda1 / ext4 rw 0 0\n");
  mkdirSync(point);
  const path = join(point, "balsa");
  const mount = new Mount(path, join(directory, "memory"), { planned, mounted });
  await expect(mount.mark()).rejects.toThrow("is not mounted");
  expect(readdirSync(point)).toEqual([]);
  writeFileSync(mounted, row.replace(/ \S+/, ` ${realpathSync(point).replaceAll(" ", "\\040")}`));
  await mount.mark();
  expect(readdirSync(path)).toEqual(["balsa-backups"]);
});

test("a listing is in the order of the names, and leaves out empty directories", async () => {
  const path = join(directory, "listed");
  const store = new FolderStore(path);
  const names = ["a1/log/1/1", "a1/log/1/2", "a1/log/2/1", "b2/log/1/1"];
  for (const name of names.toReversed()) await store.put(name, BYTES);
  mkdirSync(join(path, "c3", "log"), { recursive: true });
  const listed = async (after?: string) =>
    (await Array.fromAsync(store.list("a1/", after))).map(({ name }) => name);
  expect(await listed()).toEqual(names.slice(0, 3));
  expect(await listed("a1/log/1/1")).toEqual(names.slice(1, 3));
  expect(await store.directories("")).toEqual(["a1", "b2"]);
  await store.remove("b2/log/1/1");
  expect(existsSync(join(path, "b2"))).toBe(false);
});

test("a long directory is listed in order, from any name on", async () => {
  const path = join(directory, "long");
  mkdirSync(join(path, "a1"), { recursive: true });
  const names = Array.from({ length: 300 }, (_, i) => `a1/${String(i * 37).padStart(16, "0")}`);
  for (const name of [...names, "a1/.tmp-1", "b2"]) writeFileSync(join(path, name), "");
  const store = new FolderStore(path);
  for (const count of [0, 1, 64, 299, 300]) {
    const listed = await Array.fromAsync(store.list("a1/", names[count - 1]));
    expect(listed.map(({ name }) => name)).toEqual(names.slice(count));
  }
  expect(await store.directories("")).toEqual(["a1"]);
});
