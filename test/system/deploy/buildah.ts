// Builds and runs the image with Buildah. Each container has its own processes and loopback network.
import { execFileSync, spawnSync } from "node:child_process";
import * as fs from "node:fs";
import { join } from "node:path";
import * as harness from "../harness.ts";

/** A root directory from debootstrap, which stands for the base image. */
const BASE = process.env.IMAGE_BASE ?? "";
const DOCKERFILE = join(harness.ROOT, "deploy/docker/Dockerfile");
const UNSHARE = ["unshare", "--net", "--pid", "--kill-child", "--mount-proc"];
const CONTAINER = "node";

export const IMAGE_REQUIREMENT =
  "root, namespaces, BALSA_RUNTIME=binary and $IMAGE_BASE, which .ci/long installs";
export const CAN_RUN_IMAGE: boolean = BASE !== "" && harness.DEFAULT_RUNTIME === "binary" &&
  spawnSync(UNSHARE[0], [...UNSHARE.slice(1), "true"]).status === 0;

interface ImageConfig {
  readonly Entrypoint: readonly string[];
  readonly Healthcheck: { readonly Test: readonly string[] };
  readonly StopSignal: string;
}

export interface RunOptions {
  /** Flags of `buildah run`. */
  readonly flags?: readonly string[];
  /** The directory for /data; by default a new volume. */
  readonly volume?: string;
}

/** A container whose node is ready. */
export interface Container {
  /** The user ID of the node's process. */
  readonly user: number;
  /** The TCP ports on other addresses than loopback. */
  readonly exposedPorts: readonly number[];
  /** The log until the node was ready. */
  readonly output: string;
  /** Runs a line as `docker exec … sh -c` does. Returns its output; throws if it fails. */
  shell(line: string): string;
  /** Runs the image's health check. Returns its output; throws if it fails. */
  health(): string;
  /** Returns the exit code. */
  stop(signal?: string): Promise<number | null>;
}

function outputOf([program, ...args]: readonly string[]): string {
  return execFileSync(program, args, { encoding: "utf8", stdio: ["ignore", "pipe", "pipe"] })
    .trim();
}

export class Image {
  readonly #buildah: readonly string[];
  readonly #config: ImageConfig;
  /** All containers share it, because the vfs driver would copy it for each. */
  readonly #root: string;
  readonly #running: harness.Launched[] = [];

  /** Builds the image. The executable under test stands for the first stage. */
  constructor() {
    const work = harness.scratchDirectory();
    const storage = [`--root=${work}/root`, `--runroot=${work}/run`, "--storage-driver=vfs"];
    this.#buildah = ["env", `TMPDIR=${work}`, "BUILDAH_ISOLATION=chroot", "buildah", ...storage];
    const buildah = (...args: string[]) => outputOf([...UNSHARE, ...this.#buildah, ...args]);
    const baseName = /^FROM (\S+)$/m.exec(fs.readFileSync(DOCKERFILE, "utf8"))![1];
    const base = buildah("from", "scratch");
    outputOf(["cp", "-a", `${BASE}/.`, buildah("mount", base)]);
    buildah("config", "--env=PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin", base);
    buildah("commit", "--rm", base, baseName);
    fs.cpSync(harness.balsaCommand("binary")![0], join(work, "build/src/dist/balsa"));
    const stage = `--build-context=build=${work}/build`;
    buildah(
      "build",
      "--format=docker",
      "--pull-never",
      stage,
      "-f",
      DOCKERFILE,
      "-t",
      "balsa",
      harness.ROOT,
    );
    this.#config = JSON.parse(buildah("inspect", "--type=image", "balsa")).Docker.config;
    this.#root = buildah("mount", buildah("from", "--pull-never", "--name", CONTAINER, "balsa"));
    // Buildah would mount a volume of its own over that of `run`.
    buildah("config", "--volume=/data-", CONTAINER);
  }

  get stopSignal(): string {
    return this.#config.StopSignal;
  }

  /** As in Docker, a new volume has the owner and mode of the image's directory. */
  newVolume(): string {
    const volume = join(harness.scratchDirectory(), "volume");
    outputOf(["cp", "-a", join(this.#root, "data"), volume]);
    return volume;
  }

  /** Runs a command as `docker run` does. Rejects with the log if the node does not start. */
  async run(command: readonly string[], options: RunOptions = {}): Promise<Container> {
    const { flags = [], volume = this.newVolume() } = options;
    const { Entrypoint, Healthcheck, StopSignal } = this.#config;
    const run = [...this.#buildah, "run", `--volume=${volume}:/data`, ...flags, CONTAINER, "--"];
    const withLoopback = ["sh", "-c", 'ip link set lo up && exec "$@"', "sh"];
    const words = [...UNSHARE, ...withLoopback, ...run, ...Entrypoint, ...command];
    const running = harness.launch(words, volume, {});
    this.#running.push(running);
    await running.waitFor(/Ready to accept connections/);
    const processes = descendantsOf(running.server.pid);
    const { pid, user } = processes.at(-1)!;
    const enter = ["nsenter", `--target=${processes[0].pid}`, "--net", "--pid", "--mount"];
    const addresses = outputOf([...enter, "ss", "-Hltn"]).matchAll(/(\S+):(\d+) /g);
    return {
      user,
      exposedPorts: [...addresses].filter(([, host]) => host !== "127.0.0.1")
        .map(([, , port]) => Number(port)).sort((a, b) => a - b),
      output: running.output(),
      shell: (line) => outputOf([...enter, ...run, "sh", "-c", line]),
      health: () => outputOf([...enter, ...run, ...Healthcheck.Test.slice(1)]),
      async stop(signal = StopSignal) {
        process.kill(pid, signal);
        return (await running.server.exited).code;
      },
    };
  }

  /** Ends all containers. */
  async killAll(): Promise<void> {
    await Promise.all(this.#running.splice(0).map(({ server }) => server.kill9()));
  }
}

/** A process's oldest child, that one's oldest child, and so on. */
function descendantsOf(ancestor: number): { pid: number; user: number }[] {
  const all = outputOf(["ps", "-e", "--sort=start_time", "-o", "pid=,ppid=,uid="]).split("\n")
    .map((line) => line.trim().split(/ +/).map(Number));
  const below = (parent: number): { pid: number; user: number }[] => {
    const [pid, , user] = all.find(([, ppid]) => ppid === parent) ?? [];
    return pid === undefined ? [] : [{ pid, user }, ...below(pid)];
  };
  return below(ancestor);
}
