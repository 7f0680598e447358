import { expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { BALSA_VERSION } from "../../../src/constants.ts";
import { serverPath, testWithServer } from "../../machine.ts";
import { ROOT, scratchDirectory, startBalsa } from "../harness.ts";

const read = (path: string) => readFileSync(join(ROOT, path), "utf8");

test("the package, the chart and the changelog have the program's version", () => {
  const chart = Bun.YAML.parse(read("deploy/helm/balsa/Chart.yaml")) as Record<string, string>;
  const versions = [
    JSON.parse(read("package.json")).version,
    JSON.parse(read("package-lock.json")).version,
    chart.version,
    chart.appVersion,
    /^## (\d\S+)/m.exec(read("CHANGELOG.md"))?.[1],
  ];
  expect(versions).toEqual(versions.map(() => BALSA_VERSION));
});

test("Railway's Dockerfile is Docker's without its volume", () => {
  const [docker, railway] = ["docker", "railway"]
    .map((folder) => read(`deploy/${folder}/Dockerfile`).replace(/^(#.*\n)+/, ""));
  expect(docker).toContain("\nVOLUME /data\n");
  expect(railway).toBe(docker.replace("VOLUME /data\n", ""));
});

test("on Railway, a node starts only with its data on a volume", async () => {
  const data = join(scratchDirectory(), "data");
  const start = (RAILWAY_VOLUME_MOUNT_PATH: string) =>
    startBalsa({ data, env: { RAILWAY_DEPLOYMENT_ID: "1", RAILWAY_VOLUME_MOUNT_PATH } });
  for (const mount of ["", "/elsewhere", data.slice(0, -1)]) {
    await expect(start(mount)).rejects.toThrow("attach a volume");
  }
  await (await start(data)).stop();
});

test("the release workflow checks each executable that is built", () => {
  const built = [...read("deploy/release.sh").matchAll(/^ {2}"(\S+) (?:bun|deno) \S+"$/gm)];
  const checked = [...read(".github/workflows/release.yml").matchAll(/executable: (\S+) \}/g)];
  expect(built.length).toBeGreaterThan(0);
  expect(checked.map(([, name]) => name)).toEqual(built.map(([, name]) => name));
});

testWithServer("ACTIONLINT")("the workflows pass actionlint", () => {
  const { status, stdout } = spawnSync(serverPath("ACTIONLINT"), { cwd: ROOT, encoding: "utf8" });
  expect([status, stdout]).toEqual([0, ""]);
});
