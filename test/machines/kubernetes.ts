// The chart and the plain manifests, as docs/deploy.md describes them.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../system/harness.ts";
import { type Kubernetes, startKubernetes } from "./kubernetes_cluster.ts";
import { eventually, releaseFile, step } from "./steps.ts";

const SECRETS = "--from-literal=password=secret --from-literal=cluster-secret=another";
const ROLLOUT = "kubectl rollout status statefulset/balsa --timeout 30m";
/** The host measures these timeouts, and its clock is much faster than that of a busy guest. */
const PATIENT = "--timeout 40m --set rollout.hookTimeoutSeconds=1800";
/** It writes at its start, and a while after it is asked to stop. */
const APPLICATION = [
  "bash",
  "-ec",
  `count() { REDISCLI_AUTH=secret redis-cli -e INCR "$@"; }
  trap 'sleep 6; count stops; exit' TERM; count starts; sleep infinity & wait`,
];
const KEYS = Array.from({ length: 100 }, (_, at) => `key:${at}`);

/** The release's chart, from its installation to two shards. */
export async function chart(): Promise<void> {
  const archive = releaseFile("balsa-chart-VERSION.tgz");
  const cluster = await startKubernetes();
  const { sh } = cluster;
  const upgrade = (values: string) =>
    sh(`helm upgrade balsa ${archive} --reuse-values ${PATIENT} --set ${values}`);
  const balsa = (words: string) => sh(`kubectl exec balsa-0 -- balsa ${words}`);
  const voters = async () => {
    const status = JSON.parse(await balsa("cli --json RAFT.CLUSTER STATUS"));
    return (status.members as { id: number; role: string }[])
      .filter(({ role }) => role === "voter").map(({ id }) => id);
  };

  await step("the chart with three voters", async () => {
    await sh(`kubectl create secret generic balsa-auth ${SECRETS}
      helm install balsa ${archive} --set auth.existingSecret=balsa-auth; ${ROLLOUT}`);
    assert.equal(await balsa("cli SET hello world"), "OK");
    await writeKeys(cluster);
  });
  await step("an upgrade with its hook replaces all pods", async () => {
    await upgrade("image.tag=next,config.maxmemory=1gb");
    await sh(ROLLOUT);
    await eventually(() => ask(cluster, ["CONFIG GET maxmemory"]), ["maxmemory", `${2 ** 30}`]);
    await expectKeys(cluster);
  });
  await step("a pod that lost its volume replaces its member", async () => {
    const before = await voters();
    await sh("kubectl delete pvc data-balsa-1 --wait=false; kubectl delete pod balsa-1");
    const areOld = async () => (await voters()).map((id) => before.includes(id)).sort();
    await eventually(areOld, [false, true, true]);
    await sh(ROLLOUT);
    assert.match(await balsa("verify -p 6379"), /all members are intact and equal/);
  });
  await step("a second shard gets its share of the keys", async () => {
    await upgrade("shards=2");
    await sh("kubectl wait --for condition=Complete --timeout 30m job --all");
    assert.match((await ask(cluster, ["CLUSTER INFO"])).join("\n"), /cluster_size:2\b/);
    const count = Number(await sh("kubectl exec balsa-s1-0 -- balsa cli DBSIZE 2>/dev/null"));
    assert(count > 0 && count < KEYS.length, `the second shard has ${count} keys`);
    await expectKeys(cluster);
  });
  await step("scaling down to one voter", async () => {
    await upgrade("replicas=1");
    await eventually(async () => (await voters()).length, 1);
    await expectKeys(cluster);
  });
}

/** The manifests in deploy/kubernetes, and the sidecar. */
export async function manifests(): Promise<void> {
  const cluster = await startKubernetes();
  const { sh } = cluster;
  await step("three pods serve", async () => {
    await sh(`kubectl create secret generic balsa ${SECRETS}
      for file in deploy/kubernetes/*.yaml deploy/kubernetes/*/*.yaml; do
        sed 's/image: balsa$/&:next/' "$file" | kubectl apply -f -
      done; ${ROLLOUT}`);
    assert.equal(await sh("kubectl exec balsa-0 -- balsa cli SET hello world"), "OK");
    await writeKeys(cluster);
  });
  await step("the sidecar serves its application from the start", async () => {
    const manifest = readFileSync(join(ROOT, "deploy/sidecar/application.yaml"), "utf8")
      .replace("image: balsa", "$&:next")
      .replace(
        /( +)image: application/,
        `$1image: balsa:next\n$1command: ${JSON.stringify(APPLICATION)}`,
      );
    await sh("kubectl apply -f -", manifest);
    await eventually(() => ask(cluster, ["GET starts"]), ["1"]);
    const restarts = "jsonpath={..containerStatuses[0].restartCount}";
    assert.equal(await sh(`kubectl get pods -l app=application -o '${restarts}'`), "0");
  });
  await step("a rolling update keeps the data", async () => {
    await sh(`kubectl rollout restart statefulset/balsa; ${ROLLOUT}`);
    await expectKeys(cluster);
  });
  await step("the sidecar stops after its application", async () => {
    await sh("kubectl delete deployment application --cascade=foreground");
    assert.deepEqual(await ask(cluster, ["GET stops"]), ["1"]);
  });
}

function writeKeys(cluster: Kubernetes): Promise<void> {
  const writes = KEYS.map((key) => `SET ${key} ${key}`);
  return eventually(() => ask(cluster, writes), KEYS.map(() => "OK"));
}

function expectKeys(cluster: Kubernetes): Promise<void> {
  return eventually(() => ask(cluster, KEYS.map((key) => `GET ${key}`)), KEYS);
}

/** Sends commands from the guest to the Service `balsa`, and returns the lines of the replies. */
async function ask({ guest, sh }: Kubernetes, commands: readonly string[]): Promise<string[]> {
  const address = await sh("kubectl get service balsa -o jsonpath={.spec.clusterIP}");
  const cli = `timeout 60 redis-cli -c -a secret --no-auth-warning -h ${address}`;
  const output = await guest.sh(cli, `${commands.join("\n")}\n`);
  return output.split("\n").filter((line) => !line.startsWith("-> Redirected"));
}
