// `bun run machines [PART…]`: runs the files of a release on emulated machines.
import process from "node:process";
import { cleanupAll, hasProgram } from "../system/harness.ts";
import { arm64, withoutAvx } from "./cpus.ts";
import { docker } from "./docker.ts";
import { dockerfile, images } from "./image.ts";
import { chart, manifests } from "./kubernetes.ts";
import { memory } from "./memory.ts";
import { power } from "./power.ts";
import { systemd } from "./systemd.ts";
import { small } from "./small.ts";

interface Part {
  readonly run: () => Promise<void>;
  readonly programs: readonly string[];
}

const FOR_GUESTS = ["qemu-system-x86_64", "qemu-img", "debootstrap", "mke2fs", "ssh"];
const FOR_KUBERNETES = [...FOR_GUESTS, "buildah", "micromamba"];

const PARTS: Readonly<Record<string, Part>> = {
  "arm64": { run: arm64, programs: ["qemu-aarch64-static", "redis-cli"] },
  "without-avx": { run: withoutAvx, programs: ["qemu-x86_64-static"] },
  "systemd": { run: systemd, programs: FOR_GUESTS },
  "memory": { run: memory, programs: FOR_GUESTS },
  "small": { run: small, programs: FOR_GUESTS },
  "power": { run: power, programs: FOR_GUESTS },
  "dockerfile": { run: dockerfile, programs: ["debootstrap", "buildah", "micromamba"] },
  "images": { run: images, programs: ["debootstrap", "buildah", "qemu-aarch64-static", "ip"] },
  "docker": { run: docker, programs: FOR_GUESTS },
  "chart": { run: chart, programs: FOR_KUBERNETES },
  "manifests": { run: manifests, programs: FOR_KUBERNETES },
};

const given = process.argv.slice(2);
if (given.some((name) => !Object.hasOwn(PARTS, name))) {
  console.error(`Usage: bun run machines [PART…]\n\nParts: ${Object.keys(PARTS).join(", ")}`);
  process.exit(given.includes("--help") ? 0 : 2);
}
// An exit ends the guests.
for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => process.exit(1));

const names = given.length > 0 ? given : Object.keys(PARTS);
let failed = 0;
for (const name of names) {
  console.log(name);
  try {
    const missing = PARTS[name].programs.filter((program) => !hasProgram(program));
    if (missing.length > 0) {
      throw new Error(`install ${missing.join(", ")}: see docs/internals/testing.md`);
    }
    await PARTS[name].run();
  } catch (error) {
    console.log(`FAILED  ${(error as Error).message}`);
    failed++;
  }
  cleanupAll();
}
console.log(`${names.length - failed} passed, ${failed} failed`);
process.exit(failed > 0 ? 1 : 0);
