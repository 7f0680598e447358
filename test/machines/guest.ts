// A Debian machine under qemu, with one CPU and no route to any network.
import { existsSync, mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { freePort, launch, type Launched, ROOT, scratchDirectory } from "../system/harness.ts";
import { CACHE, eventually, run } from "./steps.ts";

/** The files of build_guest.sh. */
export const SYSTEM = join(CACHE, "guest");

/** Those of the second line only make the emulation faster. */
const KERNEL_FLAGS = "root=/dev/nvme0n1 rootwait rw console=ttyS0 net.ifnames=0 quiet " +
  "mitigations=off norandmaps cryptomgr.notests systemd.condition_needs_update=0";

export interface GuestOptions {
  readonly memoryMb: number;
  /** Paths of the host, by the name that they have in the guest's /media. */
  readonly files: Readonly<Record<string, string>>;
}

/** Builds the guests' system, unless the cache has it. */
export async function buildSystem(): Promise<void> {
  if (!existsSync(SYSTEM)) await run([join(ROOT, "test/machines/build_guest.sh"), SYSTEM]);
}

/** A guest with a new disk. It ends with `cleanupAll`. */
export class Guest {
  /** The host's port for the guest's 6379. */
  readonly port: number;
  readonly #sshPort: number;
  readonly #options: GuestOptions;
  readonly #folder = scratchDirectory();
  #qemu: Launched | undefined;

  private constructor(options: GuestOptions, port: number, sshPort: number) {
    this.#options = options;
    this.port = port;
    this.#sshPort = sshPort;
  }

  static async start(options: GuestOptions): Promise<Guest> {
    await buildSystem();
    const guest = new Guest(options, await freePort(), await freePort());
    const [disk, media] = ["disk.qcow2", "media"].map((name) => join(guest.#folder, name));
    await run(["qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", `${SYSTEM}/disk.raw`, disk]);
    for (const [name, path] of Object.entries(options.files)) {
      mkdirSync(dirname(join(media, name)), { recursive: true });
      await run(["cp", "-rL", path, join(media, name)]);
    }
    await run(["mke2fs", "-t", "ext4", "-d", media, `${media}.raw`, "4G"]);
    await guest.boot();
    return guest;
  }

  /** Turns the power on, and waits for a login. */
  async boot(): Promise<void> {
    const { memoryMb } = this.#options;
    const forwards = [[this.#sshPort, 22], [this.port, 6379]]
      .map(([host, guest]) => `hostfwd=tcp:127.0.0.1:${host}-:${guest}`);
    const words = [
      ...["qemu-system-x86_64", "-nodefaults", "-display", "none", "-serial", "stdio"],
      // A busy guest's clock follows its instructions, so its timeouts hold on a slow host.
      ...["-accel", "tcg", "-icount", "shift=0", "-cpu", "Westmere", "-m", `${memoryMb}`],
      ...["-kernel", `${SYSTEM}/vmlinuz`, "-append", KERNEL_FLAGS, "-device", "virtio-rng-pci"],
      // The kernel has the driver of NVMe built in.
      ...["-drive", `file=${this.#folder}/disk.qcow2,if=none,id=disk`],
      ...["-device", "nvme,drive=disk,serial=1"],
      ...["-drive", `file=${this.#folder}/media.raw,if=virtio,format=raw`],
      ...["-netdev", `user,id=net,restrict=on,${forwards.join(",")}`],
      ...["-device", "virtio-net-pci,netdev=net,romfile="],
    ];
    const qemu = this.#qemu = launch(words, "", {});
    let hasEnded = false;
    void qemu.server.exited.then(() => hasEnded = true);
    await eventually(async () => hasEnded || await this.sh("mountpoint /media"));
    if (hasEnded) throw new Error(`qemu has ended: ${qemu.output()}`);
  }

  /** Ends the guest at once. It loses what its kernel has not written to the disk. */
  async cutPower(): Promise<void> {
    await this.#qemu?.server.kill9();
  }

  /** Runs a script as root, and returns its output. Throws if one of its commands fails. */
  sh(script: string, input = ""): Promise<string> {
    const shared = ["ControlMaster=auto", `ControlPath=${this.#folder}/ssh`, "ControlPersist=yes"];
    return run([...this.#ssh(shared), `set -e; ${script}`], input);
  }

  /** Makes a loopback port of the host and one of the guest reachable on both machines. */
  sharePorts(ofHost: number, ofGuest: number): void {
    const forwards = [
      `RemoteForward=${ofHost} 127.0.0.1:${ofHost}`,
      `LocalForward=${ofGuest} 127.0.0.1:${ofGuest}`,
    ];
    launch([...this.#ssh(forwards), "sleep infinity"], "", {});
  }

  #ssh(more: readonly string[]): string[] {
    const options = [
      ...["StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null", "LogLevel=ERROR"],
      ...["BatchMode=yes", "ConnectTimeout=30", "KexAlgorithms=curve25519-sha256", ...more],
    ];
    return [
      ...["ssh", "-F", "none", "-i", `${SYSTEM}/key`, "-p", `${this.#sshPort}`],
      ...options.flatMap((option) => ["-o", option]),
      "root@127.0.0.1",
    ];
  }
}
