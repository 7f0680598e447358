import { spawnSync } from "node:child_process";
import { closeSync, ftruncateSync, mkdirSync, openSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { scratchDirectory } from "../system/harness.ts";
import { messageOf } from "../../src/base/errors.ts";

const DISK_MIB = 192;
/** FS_IOC_SHUTDOWN of linux/fs.h, and its flag "do not flush": unsynced data are lost. */
const SHUTDOWN = 0x8004587d;
const NO_LOG_FLUSH = 2;

/** The disk of one node. */
export interface Disk {
  /** Its data directory. */
  readonly data: string;
  /** Whether these faults are possible on this disk. */
  readonly canLosePower: boolean;
  readonly canFill: boolean;
  /** From now on, no write reaches the disk, and everything that was not synced is lost. */
  cutPower(): void;
  /** Brings the disk back as it is after the power loss. Its node must have ended. */
  restorePower(): void;
  /** Fills the disk, and frees it again. */
  fill(): void;
  free(): void;
  /** Removes the disk with its data. */
  close(): void;
}

/** Makes disks of the best kind that the system allows, and logs what they cannot do. */
export class Disks {
  readonly name: string;
  readonly #make: () => Disk;
  readonly #made: Disk[] = [];

  constructor(log: (text: string) => void) {
    process.on("exit", () => this.close());
    try {
      const disk = new MountedDisk("ext4");
      this.#made.push(disk);
      disk.cutPower();
      disk.restorePower();
      this.name = "ext4 on loop devices";
      this.#make = () => new MountedDisk("ext4");
      return;
    } catch (error) {
      log(`power loss: skipped, there can be no disk that is cut off here (${messageOf(error)})`);
    }
    try {
      this.#made.push(new MountedDisk("tmpfs"));
      this.name = "tmpfs";
      this.#make = () => new MountedDisk("tmpfs");
    } catch (error) {
      log(`full disk: skipped, a small file system cannot be mounted here (${messageOf(error)})`);
      this.name = "plain directories";
      this.#make = () => new PlainDisk();
    }
  }

  make(): Disk {
    const disk = this.#make();
    this.#made.push(disk);
    return disk;
  }

  close(): void {
    for (const disk of this.#made.splice(0)) disk.close();
  }
}

/** A plain directory. */
class PlainDisk implements Disk {
  readonly data = join(scratchDirectory(), "data");
  readonly canLosePower: boolean = false;
  readonly canFill: boolean = false;
  cutPower(): void {}
  restorePower(): void {}
  fill(): void {}
  free(): void {}
  close(): void {
    rmSync(this.data, { recursive: true, force: true });
  }
}

/** A file system of its own, with little space. */
class MountedDisk implements Disk {
  readonly #mount = scratchDirectory();
  /** The file that holds an ext4 file system; undefined: a tmpfs. */
  readonly #image: string | undefined;
  readonly data = join(this.#mount, "data");
  readonly canLosePower: boolean;
  readonly canFill = true;

  constructor(kind: "ext4" | "tmpfs") {
    this.canLosePower = kind === "ext4";
    if (kind === "tmpfs") {
      run("mount", "-t", "tmpfs", "-o", `size=${DISK_MIB / 2}m`, "tmpfs", this.#mount);
    } else {
      this.#image = join(scratchDirectory(), "disk");
      const file = openSync(this.#image, "w");
      ftruncateSync(file, DISK_MIB * 1024 * 1024);
      closeSync(file);
      run("mkfs.ext4", "-q", "-F", this.#image);
      run("mount", "-o", "loop", this.#image, this.#mount);
    }
    mkdirSync(this.data);
  }

  cutPower(): void {
    const script = `sysopen(F, $ARGV[0], 0) or die "open: $!"; ` +
      `my $how = pack("L", ${NO_LOG_FLUSH}); ioctl(F, ${SHUTDOWN}, $how) or die "ioctl: $!"`;
    run("perl", "-e", script, this.#mount);
  }

  restorePower(): void {
    if (this.#image === undefined) return;
    run("umount", this.#mount);
    // A mount namespace that any process has made meanwhile keeps the file system that was shut
    // down, and a mount of the same file would get that again.
    run("cp", "--sparse=always", this.#image, `${this.#image}.new`);
    renameSync(`${this.#image}.new`, this.#image);
    run("mount", "-o", "loop", this.#image, this.#mount);
  }

  fill(): void {
    spawnSync("dd", ["if=/dev/zero", `of=${this.#filler}`, "bs=64k"]);
  }

  free(): void {
    rmSync(this.#filler, { force: true });
  }

  close(): void {
    spawnSync("umount", ["-l", this.#mount]);
    if (this.#image !== undefined) rmSync(this.#image, { force: true });
  }

  get #filler(): string {
    return join(this.#mount, "filler");
  }
}

function run(...words: string[]): void {
  const { status, stderr, error } = spawnSync(words[0], words.slice(1), { encoding: "utf8" });
  if (status === 0 && error === undefined) return;
  throw new Error(`${words[0]}: ${error?.message ?? stderr.trim()}`);
}
