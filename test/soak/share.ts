import { execFileSync, spawnSync } from "node:child_process";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { runToEnd, scratchDirectory } from "../system/harness.ts";

const SIZE = "32G";

/** The share for backups. To be filled, it is ext4 in a sparse file: a tmpfs counts as memory. */
export class Share {
  readonly #path = scratchDirectory();
  readonly #filler = join(this.#path, "filler");
  readonly #isMounted: boolean;
  readonly url = `file://${this.#path}/balsa`;

  constructor(canFill: boolean) {
    this.#isMounted = canFill;
    if (!canFill) return;
    const image = join(scratchDirectory(), "share");
    execFileSync("mkfs.ext4", ["-q", "-m", "0", "-O", "^has_journal", image, SIZE]);
    execFileSync("mount", ["-o", "loop,noinit_itable", image, this.#path]);
    process.prependListener("exit", () => spawnSync("umount", ["-l", this.#path]));
  }

  /** Takes all free space: on ext4, a failed allocation keeps what it got. */
  async fill(): Promise<void> {
    if (!this.#isMounted) throw new Error("Cannot fill a share that is not mounted");
    await runToEnd(["fallocate", "-l", SIZE, this.#filler]);
  }

  async free(): Promise<void> {
    await rm(this.#filler);
  }
}
