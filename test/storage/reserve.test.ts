import { afterEach, expect, test } from "bun:test";
import { mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { SYSTEM_DISK } from "../../src/storage/disk.ts";
import { type Disk } from "../../src/storage/disk_interface.ts";
import { DiskReserve } from "../../src/storage/reserve.ts";

const TOTAL_BYTES = 20 * 1024 * 1024;
const WHOLE_BYTES = TOTAL_BYTES / 20;

const directory = mkdtempSync(join(tmpdir(), "balsa-reserve-"));
const sizeOf = () => statSync(join(directory, "reserve"), { throwIfNoEntry: false })?.size ?? 0;

afterEach(() => rmSync(join(directory, "reserve"), { force: true }));
process.on("exit", () => rmSync(directory, { recursive: true }));

/** A disk with space for this number of writes. */
function diskWith(room: { writes: number }): Disk {
  return {
    ...SYSTEM_DISK,
    totalBytes: () => TOTAL_BYTES,
    write(...words) {
      if (room.writes-- <= 0) throw Object.assign(new Error("no room"), { code: "ENOSPC" });
      return SYSTEM_DISK.write(...words);
    },
  };
}

test("the reserve is filled in parts, and found again by the next run", () => {
  const disk = diskWith({ writes: Infinity });
  const reserve = new DiskReserve(disk, directory);
  while (reserve.refillPart());
  expect([reserve.missingBytes, sizeOf()]).toEqual([0, WHOLE_BYTES]);
  expect(new DiskReserve(disk, directory).missingBytes).toBe(0);
});

test("appends get a quarter of the reserve, state.db more, and the node itself the rest", () => {
  const reserve = new DiskReserve(diskWith({ writes: Infinity }), directory);
  expect(reserve.release("node")).toBe(false);
  while (reserve.refillPart());
  const left: number[] = [];
  for (const use of ["append", "flush", "node"] as const) {
    while (reserve.release(use));
    left.push(sizeOf() / WHOLE_BYTES);
  }
  expect(left).toEqual([3 / 4, 1 / 4, 0]);
  expect(reserve.isSpent).toBe(true);
  while (reserve.refillPart());
  expect([reserve.isSpent, sizeOf()]).toEqual([false, WHOLE_BYTES]);
});

test("without space for another part it stays as it is", () => {
  const room = { writes: 3 };
  const reserve = new DiskReserve(diskWith(room), directory);
  while (reserve.refillPart());
  expect(sizeOf()).toBe(WHOLE_BYTES * 3 / 64);
  room.writes = Infinity;
  while (reserve.refillPart());
  expect(sizeOf()).toBe(WHOLE_BYTES);
});

test("a write that needs more than is left gets nothing", () => {
  const reserve = new DiskReserve(diskWith({ writes: Infinity }), directory);
  while (reserve.refillPart());
  expect(reserve.release("flush", WHOLE_BYTES / 2)).toBe(false);
  expect(sizeOf()).toBe(WHOLE_BYTES);
  expect(reserve.release("flush", WHOLE_BYTES / 4)).toBe(true);
  expect(sizeOf()).toBe(WHOLE_BYTES * 47 / 64);
});

test("a database has space for a checkpoint if the free space holds what it grows by", () => {
  const path = join(directory, "some.db");
  writeFileSync(path, new Uint8Array(1000));
  const disk = { ...diskWith({ writes: Infinity }), freeBytes: () => 500 };
  const reserve = new DiskReserve(disk, directory);
  const [shorter, fitting, longer] = [900, 1500, 1501].map((bytes) => ({
    growth: reserve.growthBytes(path, bytes),
    hasSpace: reserve.hasSpaceToGrow(path, bytes),
  }));
  expect(shorter).toEqual({ growth: 0, hasSpace: true });
  expect(fitting).toEqual({ growth: 500, hasSpace: true });
  expect(longer).toEqual({ growth: 501, hasSpace: false });
});
