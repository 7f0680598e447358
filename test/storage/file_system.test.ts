import { expect, test } from "bun:test";
import { statfsSync } from "node:fs";
import { tmpdir } from "node:os";
import process from "node:process";
import { networkTypeIn, spaceOf } from "../../src/storage/file_system.ts";
import { testWhere } from "../machine.ts";

const VIRTIOFS = { type: 0x65735546, bsize: 1024 * 1024, blocks: 1000, bavail: 10 };

test("spaceOf counts blocks in units of frsize", () => {
  expect(spaceOf("/", { ...VIRTIOFS, frsize: 4096 }))
    .toEqual({ freeBytes: 40_960, totalBytes: 4_096_000 });
  expect(spaceOf("/", { type: 1, bsize: 512, frsize: 0, blocks: 4, bavail: 2 }).freeBytes).toBe(
    1024,
  );
});

testWhere(process.platform === "linux", "Linux")(
  "spaceOf finds frsize if the runtime lacks it or repeats bsize",
  () => {
    const unitBytes = spaceOf(tmpdir()).totalBytes / statfsSync(tmpdir()).blocks;
    for (const frsize of [undefined, VIRTIOFS.bsize]) {
      expect(spaceOf(tmpdir(), { ...VIRTIOFS, type: 1, frsize }).freeBytes).toBe(10 * unitBytes);
    }
    // `stat` fails for this path.
    expect(spaceOf("/no/such/path", VIRTIOFS).freeBytes).toBe(40_960);
  },
);

test.each([
  ["/var/lib/balsa", undefined],
  ["/mnt/share", "nfs4"],
  ["/mnt/share/data", "nfs4"],
  ["/mnt/shared", undefined],
  ["/mnt/share/local/data", undefined],
  ["/mnt/my files/data", "cifs"],
  ["/mnt/ssh/data", "fuse.sshfs"],
])("networkTypeIn finds the mount of %s", (path, type) => {
  const mounts = `/dev/vda / ext4 rw 0 0
systemd-1 /mnt/share autofs rw 0 0
host:/export /mnt/share nfs4 rw 0 0
/dev/vdb /mnt/share/local xfs rw 0 0
//host/files /mnt/my\\040files cifs rw 0 0
me@host: /mnt/ssh fuse.sshfs rw 0 0
`;
  expect(networkTypeIn(mounts, path)).toBe(type);
});
