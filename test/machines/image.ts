// The image, built with Buildah on stand-ins for its base images, so that no image registry is needed.
import assert from "node:assert/strict";
import { cpSync, existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BALSA_VERSION } from "../../src/constants.ts";
import { ROOT, scratchDirectory } from "../system/harness.ts";
import { buildSystem, SYSTEM } from "./guest.ts";
import { CACHE, run, step } from "./steps.ts";

export const BASE_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

type Architecture = "amd64" | "arm64";

/** Builds the release's image, and returns the path of its archive. */
export async function buildImage(architecture: Architecture): Promise<string> {
  const out = scratchDirectory();
  await withBuildah(architecture, `deploy/release_image.sh ${architecture} ${out} --pull-never`);
  return join(out, `balsa-${BALSA_VERSION}-image-${architecture}.tar`);
}

/** Both stages of the Dockerfile. The first gets its packages from a cache of npm. */
export async function dockerfile(): Promise<void> {
  const added = scratchDirectory();
  const channel = ["--override-channels", "--channel", "conda-forge"];
  await run([
    "micromamba",
    "create",
    "--yes",
    "--prefix",
    `${added}/node`,
    ...channel,
    "nodejs=26",
  ]);
  const project = scratchDirectory();
  await run(["cp", `${ROOT}/package.json`, `${ROOT}/package-lock.json`, project]);
  cpSync(`${ROOT}/deploy/deno`, `${project}/deploy/deno`, { recursive: true });
  await run([
    "npm",
    "ci",
    "--ignore-scripts",
    "--no-audit",
    `--prefix=${project}`,
    `--cache=${added}/root/.npm`,
  ]);
  for (const flags of ["", "--aot"]) {
    await step(`both stages build, and the image runs ${flags}`, async () => {
      const output = await withBuildah(
        "amd64",
        `node=$(buildah from --pull-never debian:13-slim)
      cp -a ${added}/. "$(buildah mount "$node")"
      buildah config --env PATH=/node/bin:${BASE_PATH} --env npm_config_offline=true "$node"
      buildah commit --quiet --rm "$node" node:26-slim
      file=deploy/docker/Dockerfile
      buildah build --format docker --pull-never --ignorefile $file.dockerignore -f $file \\
        -t balsa --build-arg COMPILE_FLAGS=${flags} .
      buildah run "$(buildah from --pull-never balsa)" docker-entrypoint.sh version`,
      );
      const version = output.split("\n").at(-1)!;
      assert(version.includes(BALSA_VERSION), output);
      assert(version.includes("+aot") === (flags === "--aot"), output);
    });
  }
}

/** The release's images. That for arm64 is built and run under qemu's emulation of one process. */
export async function images(): Promise<void> {
  for (const [architecture, cpu] of [["amd64", "x86_64"], ["arm64", "aarch64"]] as const) {
    await step(`the image for ${architecture} serves, and keeps its data`, async () => {
      const archive = await buildImage(architecture);
      const output = await withBuildah(architecture, `test/machines/run_image.sh ${archive}`);
      assert.deepEqual(output.split("\n").slice(-5), [architecture, cpu, "1", "2", "10001"]);
    });
  }
}

/** Returns the path of a tar file with a minimal Debian system. */
async function baseSystem(architecture: Architecture): Promise<string> {
  if (architecture === "amd64") {
    await buildSystem();
    return join(SYSTEM, "base.tar");
  }
  const path = join(CACHE, "base-arm64.tar");
  if (!existsSync(path)) await run(["test/machines/build_arm64_base.sh", path]);
  return path;
}

/** Runs a script without a network, with a new storage that has the last stage's base. */
async function withBuildah(architecture: Architecture, script: string): Promise<string> {
  const system = await baseSystem(architecture);
  const work = scratchDirectory();
  const storage = join(work, "storage.conf");
  const settings = `driver = "vfs"\ngraphroot = "${work}/root"\nrunroot = "${work}/run"`;
  writeFileSync(storage, `[storage]\n${settings}\n`);
  const variables = [`CONTAINERS_STORAGE_CONF=${storage}`, "BUILDAH_ISOLATION=chroot"];
  return await run([
    ...architecture === "arm64" ? ["test/machines/with_arm64.sh"] : [],
    ...["unshare", "--net", "--mount", "env", ...variables, "sh", "-ec"],
    `base=$(buildah from scratch)
    buildah add --quiet "$base" ${system} /
    buildah config --arch ${architecture} --env PATH=${BASE_PATH} "$base"
    buildah commit --quiet --rm "$base" debian:13-slim
    ${script}`,
  ]);
}
