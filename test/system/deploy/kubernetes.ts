// A Kubernetes API server on loopback, without kubelets.
import { generateKeyPairSync } from "node:crypto";
import { writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { serverPath } from "../../machine.ts";
import { freePort, launch, type Launched, scratchDirectory, until } from "../harness.ts";

const TOKEN = "test-token";

export interface ApiServer {
  readonly kubeconfig: string;
  request(path: string, method?: string, body?: unknown): Promise<Response>;
}

/** Starts etcd and kube-apiserver, which end with `cleanupAll`. */
export async function startApiServer(): Promise<ApiServer> {
  const folder = scratchDirectory();
  const file = (name: string, text: string) => {
    writeFileSync(join(folder, name), text, { mode: 0o600 });
    return join(folder, name);
  };
  const [store, peer] = [await freePort(), await freePort()].map((p) => `http://127.0.0.1:${p}`);
  launch(
    [
      ...[serverPath("ETCD"), `--data-dir=${folder}/etcd`, `--listen-client-urls=${store}`],
      ...[`--advertise-client-urls=${store}`, `--listen-peer-urls=${peer}`, "--unsafe-no-fsync"],
      ...[`--initial-advertise-peer-urls=${peer}`, `--initial-cluster=default=${peer}`],
    ],
    folder,
    {},
  );
  const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  const key = file("key.pem", String(privateKey.export({ type: "pkcs1", format: "pem" })));
  const port = await freePort();
  const server = `https://127.0.0.1:${port}`;
  launch(
    [
      ...[serverPath("KUBE_APISERVER"), `--etcd-servers=${store}`, `--cert-dir=${folder}`],
      ...["--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", `--secure-port=${port}`],
      ...["--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/24"],
      ...[`--service-account-key-file=${key}`, `--service-account-signing-key-file=${key}`],
      `--service-account-issuer=${server}`,
      `--token-auth-file=${file("tokens", `${TOKEN},admin,1,system:masters\n`)}`,
    ],
    folder,
    {},
  );
  const request: ApiServer["request"] = (path, method = "GET", body) =>
    fetch(server + path, {
      method,
      headers: {
        Authorization: `Bearer ${TOKEN}`,
        "Content-Type": `application/${method === "PATCH" ? "merge-patch+" : ""}json`,
      },
      body: body === undefined ? undefined : JSON.stringify(body),
      tls: { rejectUnauthorized: false },
    } as RequestInit);
  await until(() => request("/readyz").then(({ ok }) => ok, () => false), "the API server");
  const kubeconfig = file(
    "kubeconfig",
    JSON.stringify({
      apiVersion: "v1",
      kind: "Config",
      clusters: [{ name: "test", cluster: { server, "insecure-skip-tls-verify": true } }],
      users: [{ name: "test", user: { token: TOKEN } }],
      contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
      "current-context": "test",
    }),
  );
  return { kubeconfig, request };
}

/** Starts the controllers of StatefulSets and of garbage, which come with kube-apiserver. */
export function startControllers({ kubeconfig }: ApiServer): Launched {
  const program = join(dirname(serverPath("KUBE_APISERVER")), "kube-controller-manager");
  const flags = ["--controllers=statefulset,garbagecollector", "--leader-elect=false"];
  return launch([program, `--kubeconfig=${kubeconfig}`, "--secure-port=0", ...flags], "", {});
}

/** Starts the scheduler. No volumes are provisioned, so it leaves them out of the placement. */
export function startScheduler({ kubeconfig }: ApiServer): Launched {
  const file = join(scratchDirectory(), "scheduler.json");
  const disabled = ["VolumeBinding", "VolumeZone"].map((name) => ({ name }));
  const configuration = {
    apiVersion: "kubescheduler.config.k8s.io/v1",
    kind: "KubeSchedulerConfiguration",
    leaderElection: { leaderElect: false },
    clientConnection: { kubeconfig },
    profiles: [{ plugins: { multiPoint: { disabled } } }],
  };
  writeFileSync(file, JSON.stringify(configuration));
  const program = join(dirname(serverPath("KUBE_APISERVER")), "kube-scheduler");
  return launch([program, `--config=${file}`, "--secure-port=0"], "", {});
}

/** Adds a machine that is ready and has no zone. */
export async function addMachine(api: ApiServer, name: string, memory: string): Promise<void> {
  const allocatable = { cpu: "4", memory, pods: "110" };
  const metadata = { name, labels: { "kubernetes.io/hostname": name } };
  await api.request("/api/v1/nodes", "POST", { metadata, status: { allocatable } });
  await api.request(`/api/v1/nodes/${name}`, "PATCH", { spec: { taints: null } });
}

/** Reports a pod as running and ready, as its kubelet would. */
export async function setReady(api: ApiServer, pod: string): Promise<void> {
  const conditions = [{ type: "Ready", status: "True" }];
  const path = `/api/v1/namespaces/default/pods/${pod}/status`;
  const response = await api.request(path, "PATCH", { status: { phase: "Running", conditions } });
  if (!response.ok) throw new Error(await response.text());
}

/** Defines a kind of the Prometheus Operator, with any fields. */
export async function defineMonitoringKind(api: ApiServer, kind: string): Promise<void> {
  const group = "monitoring.coreos.com";
  const plural = `${kind.toLowerCase()}s`;
  const schema = {
    openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true },
  };
  await api.request("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", "POST", {
    metadata: { name: `${plural}.${group}` },
    spec: {
      group,
      scope: "Namespaced",
      names: { kind, plural },
      versions: [{ name: "v1", served: true, storage: true, schema }],
    },
  });
  await until(
    async () => (await (await api.request(`/apis/${group}/v1`)).text()).includes(kind),
    kind,
  );
}
