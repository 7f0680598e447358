// The image, built with Buildah on stand-ins for its base images, so that no image registry is needed.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT, scratchDirectory } from "../system/harness.ts";
import { buildSystem, SYSTEM } from "./guest.ts";
import assert from "node:assert/strict";
import { BALSA_VERSION } from "../../src/constants.ts";
import { run, step } from "./steps.ts";

const BASE_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/** Returns the path of the release's image for amd64. */
async function buildImage(): Promise<string> {
  const out = scratchDirectory();
  await withBuildah(`deploy/release_image.sh amd64 ${out} --pull-never`);
  return join(out, `balsa-${BALSA_VERSION}-image-amd64.tar`);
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
    "nodejs=24",
  ]);
  const project = scratchDirectory();
  await run(["cp", `${ROOT}/package.json`, `${ROOT}/package-lock.json`, project]);
  await run([
    "npm",
    "ci",
    "--ignore-scripts",
    "--no-audit",
    `--prefix=${project}`,
    `--cache=${added}/root/.npm`,
  ]);
  await step("both stages build, and the image runs", async () => {
    const output = await withBuildah(`node=$(buildah from --pull-never debian:13-slim)
      cp -a ${added}/. "$(buildah mount "$node")"
      buildah config --env PATH=/node/bin:${BASE_PATH} --env npm_config_offline=true "$node"
      buildah commit --quiet --rm "$node" node:24-slim
      file=deploy/docker/Dockerfile
      buildah build --format docker --pull-never --ignorefile $file.dockerignore -f $file -t balsa .
      buildah run "$(buildah from --pull-never balsa)" docker-entrypoint.sh version`);
    assert(output.split("\n").at(-1)!.includes(BALSA_VERSION), output);
  });
  await step("the release's image runs", runReleasedImage);
}

/** Loads the archive of the release's image, and runs it. */
async function runReleasedImage(): Promise<void> {
  const container = `"$(buildah from --quiet docker-archive:${await buildImage()})"`;
  const output = await withBuildah(`buildah run ${container} docker-entrypoint.sh version`);
  assert(output.split("\n").at(-1)!.includes(BALSA_VERSION), output);
}

/** Runs a script without a network, with a new storage that has the last stage's base. */
async function withBuildah(script: string): Promise<string> {
  await buildSystem();
  const work = scratchDirectory();
  const storage = join(work, "storage.conf");
  const settings = `driver = "vfs"\ngraphroot = "${work}/root"\nrunroot = "${work}/run"`;
  writeFileSync(storage, `[storage]\n${settings}\n`);
  const variables = [`CONTAINERS_STORAGE_CONF=${storage}`, "BUILDAH_ISOLATION=chroot"];
  return await run([
    ...["unshare", "--net", "--mount", "env", ...variables, "sh", "-ec"],
    `base=$(buildah from scratch)
    buildah add --quiet "$base" ${SYSTEM}/base.tar /
    buildah config --env PATH=${BASE_PATH} "$base"
    buildah commit --quiet --rm "$base" debian:13-slim
    ${script}`,
  ]);
}
