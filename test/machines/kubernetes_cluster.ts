// Kubernetes with one node, which is a guest. The control plane runs on the host, for speed.
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { startApiServer } from "../system/deploy/kubernetes.ts";
import { freePort, launch, ROOT } from "../system/harness.ts";
import { Guest } from "./guest.ts";
import { buildImage } from "./image.ts";
import { CACHE, eventually, run } from "./steps.ts";

const PREFIX = join(CACHE, "kubernetes");
const PACKAGES = [
  ...["kubernetes-server", "kubernetes-node", "kubernetes-client", "kubernetes-helm"],
  ...["etcd", "coredns"],
];
const VOLUMES = 10;

export interface Kubernetes {
  readonly guest: Guest;
  /** Runs a script in the repository, with kubectl and helm. Returns its output. */
  sh(script: string, input?: string): Promise<string>;
}

/** Starts a cluster that has the release's image, and volumes for claims. */
export async function startKubernetes(): Promise<Kubernetes> {
  if (!existsSync(PREFIX)) {
    const channel = ["--override-channels", "--channel", "conda-forge"];
    await run(["micromamba", "create", "--yes", "--prefix", PREFIX, ...channel, ...PACKAGES]);
  }
  const program = (name: string) => join(PREFIX, "bin", name);
  const files = {
    ...Object.fromEntries(["kubelet", "kube-proxy", "coredns"].map((n) => [n, program(n)])),
    "image.tar": await buildImage("amd64"),
    "node.sh": join(ROOT, "test/machines/kubernetes_node.sh"),
  };
  const guest = await Guest.start({ memoryMb: 3072, files });

  Object.assign(process.env, { ETCD: program("etcd"), KUBE_APISERVER: program("kube-apiserver") });
  const { kubeconfig } = await startApiServer();
  const alone = [`--kubeconfig=${kubeconfig}`, "--secure-port=0", "--leader-elect=false"];
  // The guest's clock is slow while it is busy.
  launch([program("kube-controller-manager"), ...alone, "--node-monitor-grace-period=1h"], "", {});
  launch([program("kube-scheduler"), ...alone], "", {});
  const variables = [`KUBECONFIG=${kubeconfig}`, `PATH=${PREFIX}/bin:${process.env.PATH}`];
  const sh: Kubernetes["sh"] = (script, input) =>
    run(["env", ...variables, "sh", "-ec", script], input);

  const config = readFileSync(kubeconfig, "utf8");
  const kubeletPort = await freePort();
  guest.sharePorts(Number(/127\.0\.0\.1:(\d+)/.exec(config)![1]), kubeletPort);
  await guest.sh(`cat >kubeconfig; bash /media/node.sh ${VOLUMES} ${kubeletPort}`, config);
  const items = Array.from({ length: VOLUMES }, (_, at) => ({
    apiVersion: "v1",
    kind: "PersistentVolume",
    metadata: { name: `volume-${at + 1}` },
    spec: {
      capacity: { storage: "10Gi" },
      accessModes: ["ReadWriteOnce"],
      hostPath: { path: `/volumes/${at + 1}` },
    },
  }));
  await sh("kubectl apply -f -", JSON.stringify({ apiVersion: "v1", kind: "List", items }));
  await eventually(() => sh("kubectl wait --for condition=Ready node/localhost"));
  return { guest, sh };
}
