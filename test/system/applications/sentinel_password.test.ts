// The Sentinel lines of docs/sentinel.md, at a node with a password.
import { afterAll, beforeAll, expect } from "bun:test";
import { spawnSync } from "node:child_process";
import { testWhere } from "../../machine.ts";
import { cleanupAll, freePort, runToEnd, startBalsa } from "../harness.ts";

const PYTHON = process.env.BALSA_PYTHON ?? "/usr/bin/python3";

/** For each client: its interpreter, code that loads it, and a program that prints "done". */
const CLIENTS = [
  [
    "redis-py",
    [PYTHON, "-c"],
    "from redis.sentinel import Sentinel",
    `
sentinel = Sentinel([("127.0.0.1", PORT)], password="pw", sentinel_kwargs={"password": "pw"})
print(sentinel.master_for("mymaster").echo("done"))`,
  ],
  [
    "Celery",
    [PYTHON, "-c"],
    "import redis; from celery import Celery",
    `
app = Celery(broker="sentinel://:pw@127.0.0.1:PORT/0")
app.conf.broker_transport_options = {"master_name": "mymaster", "sentinel_kwargs": {"password": "pw"}}
app.send_task("add")
print("done")`,
  ],
  [
    "Sidekiq",
    ["ruby", "-e"],
    'require "sidekiq"',
    `
password = "pw"
sentinels = [{ host: "127.0.0.1", port: PORT, password: }]
Sidekiq.configure_client { |config| config.redis = { url: "redis://mymaster", password:, sentinels: } }
puts Sidekiq.redis { |connection| connection.echo("done") }`,
  ],
  [
    "phpredis",
    ["php", "-r"],
    "new ReflectionClass('RedisSentinel');",
    `
$sentinel = new RedisSentinel("127.0.0.1", PORT, 1.0, null, 0, 0, "pw");
echo $sentinel->getMasterAddrByName("mymaster") ? "done" : "failed";`,
  ],
] as const;

let ports: readonly number[];

beforeAll(async () => {
  const sentinelPort = await freePort();
  const args = ["--password", "pw", "--sentinel-port", `${sentinelPort}`];
  ports = [(await startBalsa({ args })).port, sentinelPort];
});
afterAll(cleanupAll);

for (const [name, [program, flag], load, code] of CLIENTS) {
  testWhere(spawnSync(program, [flag, load]).status === 0, name)(`${name} connects`, async () => {
    for (const port of ports) {
      const exit = await runToEnd([program, flag, load + code.replace("PORT", `${port}`)]);
      expect(exit).toMatchObject({ code: 0, output: expect.stringContaining("done") });
    }
  });
}
