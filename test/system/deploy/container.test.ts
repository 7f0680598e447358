// The last stage of the Dockerfile, built and run with Buildah, which needs no container engine.
import { afterAll, afterEach, beforeAll, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import * as fs from "node:fs";
import { join } from "node:path";
import { describeWhere, testWhere } from "../../machine.ts";
import { cleanupAll, scratchDirectory, startRedis } from "../harness.ts";
import { RespClient } from "../resp_client.ts";
import { CAN_RUN_IMAGE, Image, IMAGE_REQUIREMENT } from "./buildah.ts";
import { sample } from "../../sample.ts";

afterAll(cleanupAll);

const PASSWORD = ["--requirepass", "x"];
const CLI = "redis-cli --no-auth-warning -a x";
const NO_CAPABILITIES = ["--cap-drop", "ALL"];

/** A directory with these files, which only their owner may read. */
function volumeOf(owner: number, files: Readonly<Record<string, string | Uint8Array>>): string {
  const volume = scratchDirectory();
  for (const [name, content] of Object.entries(files)) {
    fs.writeFileSync(join(volume, name), content, { mode: 0o600 });
  }
  execFileSync("chown", ["-R", `${owner}:${owner}`, volume]);
  return volume;
}

describeWhere(CAN_RUN_IMAGE, IMAGE_REQUIREMENT)("the image", () => {
  let image: Image;
  let dump: Uint8Array;
  beforeAll(async () => {
    image = new Image();
    const redis = await startRedis();
    await (await RespClient.open(redis.port)).pipeline([["SET", "a", "41"], ["SAVE"]]);
    await redis.stop();
    dump = fs.readFileSync(join(redis.data, "dump.rdb"));
  }, 600_000);
  afterEach(() => image.killAll());

  test("without a password, refuses to start and says what to set", async () => {
    await expect(image.run([])).rejects.toThrow("or set ALLOW_EMPTY_PASSWORD=yes");
    const node = await image.run([], { flags: ["--env", "ALLOW_EMPTY_PASSWORD=yes"] });
    expect([node.exposedPorts, node.shell("redis-cli ping")]).toEqual([[6379], "PONG"]);
  });

  test("appends VALKEY_EXTRA_FLAGS", async () => {
    const flags = ["--env", "VALKEY_EXTRA_FLAGS=--bind * --requirepass x"];
    const node = await image.run([], { flags, volume: volumeOf(0, { "notes.txt": "" }) });
    expect(node.shell(`${CLI} config get requirepass`)).toBe("requirepass\nx");
  });

  test("with Redis's flags, exposes one port, and keeps its data over a stop and a kill", async () => {
    const volume = image.newVolume();
    for (const [i, signal] of [image.stopSignal, "SIGKILL", image.stopSignal].entries()) {
      const node = await image.run([...PASSWORD, "--save", "60", "1"], { volume });
      expect([node.user, node.exposedPorts, node.health()]).toEqual([10001, [6379], "healthy"]);
      expect(node.shell(`${CLI} incr starts`)).toBe(`${i + 1}`);
      expect(await node.stop(signal) === 0).toBe(signal !== "SIGKILL");
    }
  });

  testWhere(fs.existsSync("/proc/net/if_inet6"), "IPv6")("listens on IPv6", async () => {
    const node = await image.run(["redis-server", ...PASSWORD]);
    expect(node.shell(`${CLI} -h ::1 ping`)).toBe("PONG");
  });

  test("with a variable of Balsa, also serves HTTP", async () => {
    const node = await image.run([], { flags: ["--env", "BALSA_PASSWORD=x"] });
    expect([node.exposedPorts, node.shell("balsa cli set a 1")]).toEqual([[6379, 8080], "OK"]);
  });

  test("with a Unix socket alone, exposes no port", async () => {
    const node = await image.run(["--port", "0", "--unixsocket", "/data/redis.sock"]);
    expect([node.exposedPorts, node.health()]).toEqual([[], "healthy"]);
    expect(node.shell("redis-cli -s /data/redis.sock ping")).toBe("PONG");
  });

  test("with another directory and port, is healthy", async () => {
    const flags = ["--volume", `${volumeOf(0, {})}:/srv`];
    const node = await image.run([...PASSWORD, "--dir", "/srv", "--port", "6380"], { flags });
    expect([node.exposedPorts, node.health()]).toEqual([[6380], "healthy"]);
  });

  test.each(sample<[string[], number]>(
    [
      [NO_CAPABILITIES, 0],
      [["--cap-drop", "CAP_CHOWN,CAP_DAC_OVERRIDE,CAP_FOWNER"], 10001],
      [["--user", "redis", ...NO_CAPABILITIES], 999],
      [["--user", "1234:1234"], 1234],
      [["--env", "SKIP_DROP_PRIVS=1"], 0],
    ],
    3,
    2,
  ))("with %j, runs twice on a new volume as user %d", async (flags, user) => {
    const volume = image.newVolume();
    for (const count of ["1", "2"]) {
      const node = await image.run(["redis-server", ...PASSWORD], { flags, volume });
      expect([node.user, node.health()]).toEqual([user, "healthy"]);
      expect(node.shell(`${CLI} incr a`)).toBe(count);
      await node.stop();
    }
  });

  test.each(sample([[0, 10001], [1000, 1000]], 2))(
    "on a volume with other files of user %d, runs as %d and leaves them alone",
    async (owner, user) => {
      const volume = volumeOf(owner, { ".gitkeep": "", "notes.txt": "text" });
      const node = await image.run(PASSWORD, { volume });
      expect([node.user, node.shell(`${CLI} save`), node.health()]).toEqual([
        user,
        "OK",
        "healthy",
      ]);
      expect(fs.statSync(join(volume, "notes.txt"))).toMatchObject({ uid: owner, size: 4 });
    },
  );

  test.each(sample([999, 0], 2))(
    "imports a dump of user %d, saves over it, and reports its return",
    async (owner) => {
      const volume = volumeOf(owner, { "dump.rdb": dump });
      const first = await image.run(PASSWORD, { volume });
      expect([first.user, first.shell(`${CLI} getset a later; ${CLI} save`)]).toEqual([
        owner,
        "41\nOK",
      ]);
      expect(fs.readFileSync(join(volume, "dump.rdb"), "latin1")).toContain("later");
      await first.stop();
      fs.writeFileSync(join(volume, "dump.rdb"), dump);
      const second = await image.run(PASSWORD, { volume });
      expect(second.output).toContain("/data/dump.rdb is NOT loaded");
      expect(second.shell(`${CLI} get a`)).toBe("later");
    },
  );

  test("reads a configuration and an ACL file that only the user redis may read", async () => {
    const folder = volumeOf(999, {
      "redis.conf": "bind * -::*\naclfile /srv/users.acl\n",
      "users.acl": "user default off\nuser app on >x ~app:* +@all\n",
    });
    const node = await image.run(["/srv/redis.conf"], { flags: ["--volume", `${folder}:/srv:ro`] });
    expect([node.user, node.health()]).toEqual([999, "healthy"]);
    expect(node.shell(`${CLI} --user app incr app:1; ${CLI} --user app get b; redis-cli ping`))
      .toMatch(/^1\nNOPERM.*\s+NOAUTH/);
  });

  test("runs a shell's command", async () => {
    const line = 'exec valkey-server --user default on ">$SECRET" allkeys +@all';
    const node = await image.run(["sh", "-c", line], { flags: ["--env", "SECRET=x"] });
    expect(node.shell("REDISCLI_AUTH=x valkey-cli ping | grep PONG")).toBe("PONG");
  });
});
