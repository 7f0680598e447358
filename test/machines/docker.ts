import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../system/harness.ts";
import { Guest, SYSTEM } from "./guest.ts";
import { BASE_PATH } from "./image.ts";
import { eventually, executable, step } from "./steps.ts";

const CLI = "redis-cli -a secret --no-auth-warning";
const COMPOSE = "BALSA_PASSWORD=secret BALSA_CLUSTER_SECRET=another " +
  "docker compose -f /media/context/deploy/compose/compose.yaml -f stage.yaml";
/** Replaces the first stage of the build. */
const STAGE = "services: { a: { build: { additional_contexts: { build: /media/build } } } }";

const MANUAL = readFileSync(join(ROOT, "docs/deploy.md"), "utf8");
const REDIS_COMPOSE = /```yaml\n(services:\n {2}redis:[^`]*)```/.exec(MANUAL)![1];

/** Leaves a volume as redis:8 does. Debian's redis-check-rdb is Redis's server under another name. */
const WRITE_REDIS_VOLUME = `docker volume create app_redis-data
  data=$(docker volume inspect -f '{{.Mountpoint}}' app_redis-data)
  ln -sf /usr/bin/redis-check-rdb redis-server
  ./redis-server --port 7000 --dir "$data" --appendonly yes >/dev/null &
  until [ "$(redis-cli -p 7000 SET origin redis)" = OK ]; do kill -0 $!; sleep 1; done
  redis-cli -p 7000 SHUTDOWN; wait
  chown -R 999:999 "$data"`;

/** Docker and Compose as in docs/deploy.md. The release's executable stands for the first stage. */
export async function docker(): Promise<void> {
  const files = {
    "base.tar": `${SYSTEM}/base.tar`,
    "build/src/dist/balsa": executable("x64"),
    "context/deploy": join(ROOT, "deploy"),
  };
  const guest = await Guest.start({ memoryMb: 2048, files });
  const prints = (script: string, text: string) => eventually(() => guest.sh(script), text);
  const state = (container: string, field: string) =>
    `docker inspect -f '{{.State.${field}}}' ${container}`;
  const expectCleanStop = async (container: string) => {
    await guest.sh(`docker stop ${container}`);
    assert.equal(await guest.sh(state(container, "ExitCode")), "0");
  };

  await step("docker build of the last stage", () =>
    guest.sh(`systemctl start docker; cd /media
      docker import --change "ENV PATH=${BASE_PATH}" base.tar debian:13-slim
      docker build --build-context build=build -f context/deploy/docker/Dockerfile -t balsa context`));
  await step("docker run, exec and stop", async () => {
    await guest.sh(
      "docker run -d --name balsa -e BALSA_PASSWORD=secret -p 127.0.0.1:6379:6379 -v balsa:/data balsa",
    );
    await prints(state("balsa", "Health.Status"), "healthy");
    assert.equal(await guest.sh("docker exec balsa balsa cli SET hello world"), "OK");
    assert.equal(await guest.sh(`${CLI} GET hello`), "world");
    assert.match(await guest.sh("docker top balsa -o uid,pid"), /^UID +PID\n10001 +\d+$/);
    await expectCleanStop("balsa");
  });
  await step("Compose builds the image, and starts a healthy cluster with its proxy", async () => {
    await guest.sh(`cat >stage.yaml; docker rm balsa; docker rmi balsa; ${COMPOSE} up -d`, STAGE);
    await prints(state("balsa-proxy-1", "Health.Status"), "healthy");
    assert.equal(await guest.sh(`${CLI} -p 7379 INCR visits`), "1");
    await prints(`${CLI} -p 6380 SET hello world`, "OK");
    await prints(state("balsa-a-1", "Health.Status"), "healthy");
  });
  await step("writes go on without the leader", async () => {
    const status = await guest.sh("docker exec balsa-a-1 balsa status");
    const leader = / ([abc]):16379 +leader /.exec(status)?.[1];
    assert(leader !== undefined && !status.includes("*:"), status);
    await guest.sh(`docker kill balsa-${leader}-1`);
    await prints(`${CLI} -p ${leader === "a" ? 6380 : 6379} SET hello again`, "OK");
    assert.equal(await guest.sh(`${CLI} -p 7379 INCR visits`), "2");
  });
  await step("a worker finishes its job while Compose stops", async () => {
    const replies = await guest.sh(`{ echo PING; until [ -s replies ]; do sleep 1; done
        ${COMPOSE} stop >/dev/null 2>&1 &
        until docker logs balsa-proxy-1 2>&1 | grep -q SIGTERM; do sleep 1; done
        sleep 6; echo INCR visits
      } | stdbuf -oL ${CLI} -p 7379 >replies; cat replies; docker wait balsa-proxy-1`);
    assert.equal(replies, "PONG\n3\n0");
    await guest.sh("docker wait balsa-a-1 balsa-b-1 balsa-c-1");
  });
  await step("new containers keep the data", async () => {
    await guest.sh(`${COMPOSE} down; ${COMPOSE} up -d`);
    await prints(`${CLI} GET hello`, "again");
    await eventually(() => guest.sh("docker exec balsa-a-1 balsa verify -p 6379"));
    await guest.sh(`${COMPOSE} down`);
  });
  await step("the image replaces redis:8, and imports its volume", async () => {
    await guest.sh(WRITE_REDIS_VOLUME);
    await guest.sh("mkdir -p app; cd app; cat >compose.yaml; docker compose up -d", REDIS_COMPOSE);
    const cli = `docker exec app-redis-1 ${CLI}`;
    await prints(`${cli} GET origin`, "redis");
    assert.match(await guest.sh("docker top app-redis-1 -o uid,pid"), /^UID +PID\n999 +\d+$/);
    await prints(`${cli} SET hello world`, "OK");
    await prints(state("app-redis-1", "Health.Status"), "healthy");
    await expectCleanStop("app-redis-1");
    await guest.sh("docker start app-redis-1");
    await prints(`${cli} GET hello`, "world");
  });
}
