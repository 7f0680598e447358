// The command lines, variables, volumes and health checks of deployments that use the redis image.
import { afterAll, describe, expect, test } from "bun:test";
import { execFileSync, spawnSync } from "node:child_process";
import * as fs from "node:fs";
import { join } from "node:path";
import { describeWhere, describeWith, serverPath, testWithServer } from "../../machine.ts";
import {
  balsaCommand,
  cleanupAll,
  DEFAULT_RUNTIME,
  freePort,
  hasProgram,
  launch,
  ROOT,
  scratchDirectory,
  startRedis,
  until,
} from "../harness.ts";
import { RespClient } from "../resp_client.ts";

afterAll(cleanupAll);

const BALSA = balsaCommand(DEFAULT_RUNTIME)!;
type Environment = Record<string, string>;

/** The environment of a container: the Dockerfile's, with free ports and a volume. */
async function container(data = scratchDirectory(), more: Environment = {}) {
  const port = await freePort();
  const env = {
    BALSA_DATA: data,
    BALSA_HOST: "0.0.0.0",
    BALSA_PORT: `${port}`,
    BALSA_HTTP_PORT: "0",
    BALSA_PEER_PORT: "0",
    ...more,
  };
  const exec = (args: readonly string[], input?: string) => {
    const options = { env: { ...process.env, ...env }, encoding: "utf8", input } as const;
    return spawnSync(BALSA[0], [...BALSA.slice(1), ...args], options);
  };
  const start = async (args: readonly string[], program = BALSA, input?: string) => {
    const running = launch([...program, ...args], data, env, input);
    await running.waitFor(/\* Ready to accept connections.*\nbalsa is ready to accept/);
    return running.server;
  };
  const cli = (...args: string[]) => exec(["redis-cli", ...args]).stdout;
  return { data, port, exec, start, cli };
}

function fileWith(text: string): string {
  const path = join(scratchDirectory(), "redis.conf");
  fs.writeFileSync(path, text);
  return path;
}

describe("command lines", () => {
  test.each([
    ["redis-server --requirepass x --appendonly yes --save 60 1", "60 1"],
    ["valkey-server --save 9 1 --save 3 10 --bind * -::* --requirepass x", "9 1 3 10"],
    ["--save --loglevel warning --requirepass x --client-output-buffer-limit pubsub 1mb 0 0", ""],
  ])("%s", async (line, save) => {
    const { start, exec, cli } = await container();
    const server = await start(line.split(" "));
    expect(cli("-a", "x", "--raw", "incr", "ping")).toBe("1\n");
    expect(cli("-a", "x", "config", "get", "save")).toBe(`save\n${save}\n`);
    const { status, stdout } = exec(["valkey-cli", "ping"]);
    expect([status, stdout]).toEqual([0, expect.stringContaining("NOAUTH")]);
    expect(exec(["redis-cli", "-e", "ping"]).status).toBe(1);
    await server.stop();
  });

  test("a flag and its value in one argument, and a password that begins with a dash", async () => {
    const { start, cli } = await container();
    const server = await start(["--maxmemory 1mb", "--save ''", "--requirepass", "-x"]);
    expect(cli("-a", "-x", "config", "get", "maxmemory")).toBe("maxmemory\n1048576\n");
    await server.stop();
  });

  test("a file overrides the environment, flags override it, and - is standard input", async () => {
    const { start, exec, cli } = await container(undefined, { REDIS_PASSWORD: "env" });
    const port = `${await freePort()}`;
    const text = `port ${port}\nrequirepass file\nmaxmemory 1mb\n`;
    for (const [file, input] of [[fileWith(text)], ["-", text]]) {
      const server = await start(["redis-server", file, "--maxmemory", "2mb"], BALSA, input);
      expect(cli("-p", port, "-a", "file", "config", "get", "maxmemory")).toEndWith("\n2097152\n");
      expect(exec(["healthcheck"]).status).toBe(0);
      await server.stop();
    }
    expect(exec(["healthcheck"]).status).toBe(1);
  });

  test("REDIS_PASSWORD is the password, and the health check survives its change", async () => {
    const { start, exec, cli } = await container(undefined, { REDIS_PASSWORD: "x" });
    const server = await start(["redis-server"]);
    expect(cli("-a", "", "ping")).toContain("NOAUTH");
    expect(cli("config", "set", "requirepass", "y")).toBe("OK\n");
    expect(exec(["healthcheck"]).status).toBe(0);
    await server.stop();
  });

  test("the refusal to run without a password names a variable that allows it", async () => {
    const { stderr, status } = (await container()).exec(["redis-server"]);
    expect([status, stderr]).toEqual([2, expect.stringContaining("BALSA_INSECURE=true")]);
    const { start, cli } = await container(undefined, { BALSA_INSECURE: "true" });
    const server = await start(["redis-server"]);
    expect(cli("ping")).toBe("PONG\n");
    await server.stop();
  });

  test("directives that restrict access are never ignored", async () => {
    const { exec, start, cli } = await container();
    expect(exec(["--loadmodule", "/lib/auth.so"]).stderr).toContain("there are no modules");
    const fileOf = (rules: string) => fileWith(`requirepass x\nuser default ${rules}\n`);
    expect(exec(["redis-server", fileOf("on nopass ~* +@all")]).stderr).toContain("nopass");
    for (const rules of ["on >x ~* +@all -get", "on >x +@all"]) {
      const server = await start(["redis-server", fileOf(rules)]);
      expect(cli("-a", "x", "get", "a")).toStartWith("NOPERM");
      await server.stop();
    }
  });

  test("a Unix socket alone, and --daemonize", async () => {
    // With `bun test --no-orphans`, Bun would end the daemon together with its parent.
    const { exec, cli } = await container(undefined, { BUN_FEATURE_FLAG_NO_ORPHANS: "0" });
    const path = join(scratchDirectory(), "redis.sock");
    const socket = ["--port", "0", "--unixsocket", path, "--unixsocketperm", "770"];
    const { status, stdout } = exec(["redis-server", ...socket, "--daemonize", "yes"]);
    try {
      expect([status, stdout]).toEqual([0, expect.not.stringContaining("RESP on")]);
      expect(fs.statSync(path).mode & 0o777).toBe(0o770);
      expect(cli("-s", path, "ping")).toBe("PONG\n");
      expect(exec(["healthcheck"]).status).toBe(0);
    } finally {
      cli("-s", path, "shutdown");
    }
  });

  test("the health check passes with TLS alone and client certificates", async () => {
    const { start, exec, cli } = await container(undefined, { BALSA_PASSWORD: "x" });
    const folder = join(scratchDirectory(), "certs");
    expect(exec(["certs", "--out", folder, "--host", "redis"]).status).toBe(0);
    const [cert, key, ca] = ["redis.pem", "redis.key", "ca.pem"].map((name) => join(folder, name));
    const port = `${await freePort()}`;
    const files = ["--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", ca];
    const server = await start(["redis-server", "--port", "0", "--tls-port", port, ...files]);
    expect(exec(["healthcheck"]).status).toBe(0);
    expect(cli("-p", port, "--tls", "--cacert", ca, "--cert", cert, "--key", key, "ping"))
      .toBe("PONG\n");
    await server.stop();
  });
});

for (const variable of ["REDIS8", "VALKEY"] as const) {
  testWithServer(variable)(`a file that the server in ${variable} has rewritten`, async () => {
    const { start, cli, data, port } = await container();
    const file = fileWith(`port ${port}\nbind 127.0.0.1\ndir ${data}\nrequirepass x\n`);
    const original = launch([serverPath(variable), file], data, {});
    await original.waitFor(/Ready to accept/);
    expect(cli("-a", "x", "config", "rewrite")).toBe("OK\n");
    await original.server.stop();
    fs.appendFileSync(file, "loadmodule /usr/local/lib/redis/modules/redisbloom.so\n");
    const first = await start(["redis-server", file]);
    expect(cli("-a", "x", "config", "set", "requirepass", "y")).toBe("OK\n");
    expect(cli("-a", "y", "config", "rewrite")).toBe("OK\n");
    await first.stop();
    const second = await start([file]);
    expect(cli("-a", "y", "ping")).toBe("PONG\n");
    await second.stop();
  });
}

/** A directory of a redis-server: the dump has a=1, and a log, if enabled, has a=2. */
async function redisVolume(...args: string[]): Promise<string> {
  const redis = await startRedis(args);
  const client = await RespClient.open(redis.port);
  await client.pipeline([["SET", "a", "1"], ["SAVE"], ["SET", "a", "2"]]);
  await redis.stop();
  return redis.data;
}

function contentsOf(volume: string): string[] {
  return fs.readdirSync(volume, { recursive: true, encoding: "utf8" }).sort()
    .filter((name) => !name.startsWith("balsa-data") && fs.statSync(join(volume, name)).isFile())
    .map((name) => `${name} ${fs.readFileSync(join(volume, name), "hex")}`);
}

describeWith("redis-server")("a volume of Redis", () => {
  const withPassword = { REDIS_PASSWORD: "x" };

  test.each([
    ["", "serve", "1"],
    ["--appendonly yes", "redis-server --appendonly yes", "2"],
    ["--appendonly yes", "redis-server --appendonly no", "1"],
    ["--dbfilename other.rdb", "redis-server --dbfilename other.rdb", "1"],
  ])("written with '%s' is imported once by '%s'", async (flags, line, value) => {
    const volume = await redisVolume(...flags.split(" ").filter(Boolean));
    const before = contentsOf(volume);
    // An interrupted import leaves this.
    fs.mkdirSync(join(volume, "balsa-data.importing/data"), { recursive: true });
    const { start, cli } = await container(volume, withPassword);
    const first = await start(line.split(" "));
    expect(cli("getset", "a", "new")).toBe(`${value}\n`);
    await until(() => first.output().includes("renamed an outdated file"), "the renaming");
    await first.kill9();
    const second = await start(line.split(" "));
    expect(cli("get", "a")).toBe("new\n");
    await second.stop();
    // The write has outdated Redis's files, so they have other names.
    expect(contentsOf(volume)).toEqual(before.map((file) => file.replace(/[/ ]/, ".replaced$&")));
    expect(second.output()).not.toContain("NOT loaded");
  });

  test("gets the dump of SAVE, and keeps the imported one", async () => {
    const volume = await redisVolume();
    const dump = join(volume, "dump.rdb");
    const imported = fs.readFileSync(dump, "latin1");
    const { start, cli } = await container(volume, withPassword);
    const server = await start(["redis-server"]);
    expect(cli("config", "get", "dir")).toBe(`dir\n${volume}\n`);
    for (const value of ["second", "third"]) {
      expect(cli("set", "a", value) + cli("save")).toBe("OK\nOK\n");
      expect(fs.readFileSync(dump, "latin1")).toContain(value);
      expect(fs.readFileSync(`${dump}.replaced`, "latin1")).toBe(imported);
    }
    await server.stop();
    const again = await start(["redis-server"]);
    await again.stop();
    expect(again.output()).not.toContain("NOT loaded");
  });

  test("with a dump that was put back, warns, and its remedy loads the dump", async () => {
    const { start, cli, exec, data } = await container(undefined, withPassword);
    const dump = join(data, "dump.rdb");
    const first = await start(["redis-server"]);
    expect(cli("set", "a", "saved") + cli("save") + cli("set", "a", "later")).toBe(
      "OK\n".repeat(3),
    );
    await first.stop();
    // The same content, written later.
    fs.utimesSync(dump, new Date(), new Date(Date.now() + 5000));
    const second = await start(["redis-server"]);
    expect(second.output()).toMatch(/warn.*dump.rdb is NOT loaded.*FLUSHALL.*balsa import /);
    expect(cli("get", "a") + cli("flushall")).toBe("later\nOK\n");
    expect(exec(["import", dump]).status).toBe(0);
    expect(cli("get", "a")).toBe("saved\n");
    await second.stop();
  });

  test.each([["no", "dump.rdb"], ["yes", "appendonly.aof.manifest"]])(
    "warns after a return to Redis with appendonly %s",
    async (appendonly, name) => {
      const flags = ["--appendonly", appendonly];
      const volume = await redisVolume(...flags);
      const { start, cli } = await container(volume, withPassword);
      await (await start(["redis-server", ...flags])).stop();
      const redis = await startRedis([...flags, "--dir", volume]);
      await (await RespClient.open(redis.port)).pipeline([["SET", "b", "1"], ["SAVE"]]);
      await redis.stop();
      const server = await start(["redis-server", ...flags]);
      expect(server.output()).toContain(`${name} is NOT loaded`);
      expect(cli("exists", "b")).toBe("0\n");
      await server.stop();
    },
  );

  test("with a damaged dump, or for a node with --join, stops the start", async () => {
    const volume = await redisVolume();
    const { exec } = await container(volume, { ...withPassword, BALSA_HOST: "127.0.0.1" });
    expect(exec(["--join", `127.0.0.1:${await freePort()}`]).stderr).toContain("without --join");
    const dump = join(volume, "dump.rdb");
    fs.truncateSync(dump, fs.statSync(dump).size - 12);
    const { status, stderr } = exec(["redis-server"]);
    expect(status).toBe(1);
    expect(stderr).toContain(`cannot import ${dump}: the file is cut off at byte`);
    expect(stderr).toContain("Replace it with an intact copy");
    expect(stderr).not.toContain(".importing");
    expect(fs.readdirSync(volume)).toEqual(["dump.rdb"]);
  });
});

const canChangeUser = DEFAULT_RUNTIME === "binary" && process.getuid?.() === 0 &&
  hasProgram("setpriv") && hasProgram("redis-server");

describeWhere(canChangeUser, "root, setpriv, redis-server and BALSA_RUNTIME=binary")(
  "the entry point",
  () => {
    const ENTRY = [join(ROOT, "deploy/docker/entrypoint.sh")];

    function installed(): Environment {
      const bin = scratchDirectory();
      fs.chmodSync(bin, 0o755);
      fs.copyFileSync(BALSA[0], join(bin, "balsa"));
      for (const name of ["redis-server", "redis-cli"]) fs.symlinkSync("balsa", join(bin, name));
      return { PATH: `${bin}:${process.env.PATH}`, REDIS_PASSWORD: "x" };
    }
    const userOf = (pid: number) =>
      /^Uid:\s+(\d+)/m.exec(fs.readFileSync(`/proc/${pid}/status`, "utf8"))?.[1];

    test("runs the node as the owner of Redis's files", async () => {
      const volume = await redisVolume();
      execFileSync("chown", ["-R", "999:999", volume]);
      fs.chmodSync(join(volume, "dump.rdb"), 0o600);
      const env = installed();
      const { start, port } = await container(volume, env);
      const server = await start(["redis-server", "--save", "60", "1"], ENTRY);
      expect(userOf(server.pid)).toBe("999");
      const get = ["sh", "-c", `redis-cli -p ${port} get a`];
      expect(execFileSync(ENTRY[0], get, { env, encoding: "utf8" })).toBe("1\n");
      await server.stop();
    });

    test.each(["serve", "--appendonly=yes"])(
      "runs %s as balsa on a new volume of root",
      async (word) => {
        const server = await (await container(undefined, installed())).start([word], ENTRY);
        expect(userOf(server.pid)).toBe("10001");
        await server.stop();
      },
    );

    test("as another user, names the owner", async () => {
      const volume = await redisVolume();
      execFileSync("chown", ["-R", "999:999", volume]);
      fs.chmodSync(volume, 0o755);
      const { start } = await container(volume, installed());
      const asOther = [
        "setpriv",
        "--reuid",
        "10001",
        "--regid",
        "10001",
        "--clear-groups",
        "balsa",
      ];
      await expect(start(["serve"], asOther)).rejects.toThrow("docker run --user 999");
    });
  },
);

describe("balsa cli", () => {
  test("--bigkeys, --latency and --stat", async () => {
    const { start, exec, port } = await container(undefined, { BALSA_HOST: "127.0.0.1" });
    const server = await start(["serve"]);
    exec(["cli"], "SET a 12\nSET b 1234\nRPUSH l x y z\nJSON.SET j $ 1\n");
    const summary = exec(["cli", "--bigkeys"]).stdout;
    expect(summary).toContain('Biggest string found "b" has 4 bytes\n');
    expect(summary).toContain("1 lists with 3 items (25.00% of keys, avg size 3.00)\n");
    expect(exec(["cli", "--latency", "-i", "0.1"]).stdout).toMatch(/^\d+ \d+ \d+\.\d\d \d+\n$/);
    const stat = launch([...BALSA, "cli", "-p", `${port}`, "--stat", "-i", "0.05"], "", {});
    await stat.waitFor(/\n4 .*\(\+0\).*\n4 .*\(\+\d+\)/);
    stat.kill();
    await server.stop();
  });

  describeWith("redis-server")("at a Redis Cluster", () => {
    test("-c follows MOVED", async () => {
      const busPorts = [await freePort(), await freePort()];
      const nodes = await Promise.all(
        busPorts.map((bus) => startRedis(["--cluster-enabled", "yes", "--cluster-port", `${bus}`])),
      );
      const clients = await Promise.all(nodes.map(({ port }) => RespClient.open(port)));
      await clients[0].command("CLUSTER", "ADDSLOTSRANGE", "0", "16383");
      await clients[1].command(
        "CLUSTER",
        "MEET",
        "127.0.0.1",
        `${nodes[0].port}`,
        `${busPorts[0]}`,
      );
      for (const client of clients) {
        const isUp = async () =>
          String(await client.command("CLUSTER", "INFO")).includes("state:ok");
        await until(isUp, "the cluster");
      }
      const { cli } = await container();
      expect(cli("-p", `${nodes[1].port}`, "set", "a", "1")).toStartWith("MOVED");
      expect(cli("-c", "-p", `${nodes[1].port}`, "set", "a", "1")).toBe("OK\n");
    });
  });
});
