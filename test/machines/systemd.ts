import assert from "node:assert/strict";
import { eventually, step } from "./steps.ts";
import { configure, guestWithUnit } from "./unit.ts";

const CERTS = "/etc/balsa/certs";
const TLS = [
  ...["PORT=0", "TLS_PORT=6379", "HTTP_PORT=0", "HTTPS_PORT=8443", "TLS_AUTH_CLIENTS=no"],
  ...[`TLS_CERT_FILE=${CERTS}/node-1.internal.pem`, `TLS_KEY_FILE=${CERTS}/node-1.internal.key`],
  ...[`TLS_CA_CERT_FILE=${CERTS}/ca.pem`, "TLS_PEERS=required"],
];

const PROXY_FLAGS = "--nodes 127.0.0.1 --port 7379 --tls --cacert /etc/balsa-proxy/ca.pem";

/** The units as docs/deploy.md describes them. */
export async function systemd(): Promise<void> {
  const guest = await guestWithUnit();
  const prints = async (script: string, text: string) => assert.equal(await guest.sh(script), text);
  const get = "redis-cli GET hello";
  const show = (property: string) => `systemctl show -P ${property} balsa`;

  await step("a write right after the start", () => prints("redis-cli SET hello world", "OK"));
  await step("a stop is clean", () => prints(`systemctl stop balsa; ${show("Result")}`, "success"));
  await step("a start waits for the port", () => prints(`systemctl start balsa; ${get}`, "world"));
  await step("the node returns after kill -9", async () => {
    await guest.sh(`kill -9 $(${show("MainPID")})`);
    await eventually(() => guest.sh(`${get}; ${show("NRestarts")}`), "world\n1");
  });
  await step("the node returns after a reboot", async () => {
    const bootId = "/proc/sys/kernel/random/boot_id";
    const before = await guest.sh(`cat ${bootId}; systemd-run -q --on-active=1 systemctl reboot`);
    await eventually(() => guest.sh(`grep -qv ${before} ${bootId}; ${get}`), "world");
  });
  await step("a permanent user keeps the data, and writes backups", async () => {
    await configure(guest, ["BACKUP_TO=file:///mnt/backups/balsa"]);
    await prints(
      `systemctl stop balsa
      useradd --system --no-create-home balsa
      install -d -o balsa -g balsa -m 700 /mnt/backups/balsa
      systemctl start balsa; ${get}`,
      "world",
    );
    await eventually(() => guest.sh("balsa backup-check file:///mnt/backups/balsa"));
  });
  await step("TLS, also after a reload", async () => {
    await guest.sh(
      `balsa certs --out ${CERTS} --host node-1.internal,127.0.0.1; chown -R balsa ${CERTS}`,
    );
    await configure(guest, TLS);
    const secureGet = `redis-cli --tls --cacert ${CERTS}/ca.pem GET hello`;
    await prints(`systemctl restart balsa; ${secureGet}`, "world");
    const pid = await guest.sh(show("MainPID"));
    await prints(`systemctl reload balsa; ${secureGet}; ${show("MainPID")}`, `world\n${pid}`);
  });
  await step("the proxy listens when it counts as started", () =>
    prints(
      `install -m 644 /media/deploy/systemd/balsa-proxy.service /etc/systemd/system/
      install -D -m 644 ${CERTS}/ca.pem /etc/balsa-proxy/ca.pem
      echo 'PROXY_FLAGS="${PROXY_FLAGS}"' >/etc/balsa-proxy/proxy.env
      systemctl start balsa-proxy; redis-cli -p 7379 GET hello`,
      "world",
    ));
  await step("both units return after many quick failures", async () => {
    for (const unit of ["balsa", "balsa-proxy"]) {
      await guest.sh(`until [ $(systemctl show -P NRestarts ${unit}) -ge 7 ]; do
        test $(systemctl show -P ActiveState ${unit}) != failed
        systemctl kill -s KILL ${unit} 2>/dev/null || sleep 0.1
      done`);
    }
    await eventually(
      () => guest.sh("systemctl is-active balsa-proxy; redis-cli -p 7379 GET hello"),
      "active\nworld",
    );
  });
  // Unlike a shutdown, systemctl queues the jobs one by one. The node's must wait for the proxy's.
  await step("a worker finishes its job while both units stop", () =>
    prints(
      `{ echo PING; until [ -s replies ]; do sleep 1; done
        systemctl stop --no-block balsa-proxy balsa; sleep 8; echo INCR jobs
      } | stdbuf -oL redis-cli -p 7379 >replies
      systemctl stop balsa balsa-proxy; cat replies; systemctl show -P Result balsa-proxy`,
      "PONG\n1\nsuccess",
    ));
  await step("a start with refused settings fails", async () => {
    await configure(guest, ["HOST=0.0.0.0"]);
    await assert.rejects(guest.sh("systemctl restart balsa"), /Job for balsa.service failed/);
  });
}
