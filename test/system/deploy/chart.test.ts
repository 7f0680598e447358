import { afterAll, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { FAMILIES } from "../../../src/node/metric_families.ts";
import { serverPath, testWhere, testWithServer } from "../../machine.ts";
import { ClusterNode } from "../cluster/cluster.ts";
import {
  balsaCommand,
  cleanupAll,
  DEFAULT_RUNTIME,
  freePort,
  launch,
  ROOT,
  runToEnd,
  scratchDirectory,
  until,
} from "../harness.ts";
import { defineMonitoringKind, startApiServer } from "./kubernetes.ts";

afterAll(cleanupAll);

const CHART = join(ROOT, "deploy/helm/balsa");
const BALSA = balsaCommand(DEFAULT_RUNTIME)!;
const EVERYTHING = [
  "readReplicas=2,sentinel.enabled=true,auth.existingSecret=mine,networkPolicy.enabled=true",
  "tls.enabled=true,tls.existingSecret=certs,tls.authClients=true,persistence.storageClass=fast",
  "backup.to=file:///backups/a,backup.existingClaim=shared,backup.encryptionSecret=key",
  "backup.keep=3d,backup.existingSecret=aws,podLabels.team=a,podAnnotations.note=b",
  "metrics.serviceMonitor.enabled=true,metrics.prometheusRule.enabled=true",
  "metrics.dashboard.enabled=true,config.maxmemory=2000000000,config.latency-tracking=false",
].flatMap((values) => ["--set", values]);

/** Runs Helm without the machine's Kubernetes configuration. */
function helm(args: readonly string[], kubeconfig = join(scratchDirectory(), "none")) {
  const env = { HOME: scratchDirectory(), KUBECONFIG: kubeconfig };
  const { status, stdout, stderr } = spawnSync(serverPath("HELM"), args, { env, encoding: "utf8" });
  return { status, output: stdout + stderr };
}

interface Manifest {
  readonly kind: string;
  readonly apiVersion: string;
  readonly spec: { template: { spec: { containers: { args: string[] }[] } } };
}

function manifestsOf(yaml: string): Manifest[] {
  return (Bun.YAML.parse(yaml) as Manifest[]).filter(Boolean);
}

testWithServer("HELM")("the chart passes helm lint, and its schema refuses wrong values", () => {
  for (const values of [[], EVERYTHING]) {
    expect(helm(["lint", "--strict", CHART, ...values])).toMatchObject({ status: 0 });
  }
  for (
    const wrong of ["replicas=0", "replica=3", "tls.enabled=true", "backup.to=file:///backups/a"]
  ) {
    expect(helm(["template", CHART, "--set", wrong]).output).toContain("schema");
  }
});

test("the alerts and the dashboard use metrics that exist", () => {
  const names = FAMILIES.map(({ name }) => name);
  for (const file of ["templates/prometheusrule.yaml", "files/dashboard.json"]) {
    const used = readFileSync(join(CHART, file), "utf8").match(/\bbalsa_\w+/g)!;
    expect(used.filter((name) => !names.includes(name.replace(/_(bucket|count)$/, "")))).toEqual(
      [],
    );
  }
});

testWithServer("HELM")("a node starts with the chart's arguments", async () => {
  const { output } = helm(["template", CHART, ...EVERYTHING]);
  const { args } = manifestsOf(output).findLast(({ kind }) => kind === "StatefulSet")!
    .spec.template.spec.containers[0];
  expect(args).toContain("--maxmemory=2000000000");
  const folder = scratchDirectory();
  await runToEnd([...BALSA, "certs", "--out", folder, "--host", "tls"]);
  for (const name of ["tls", "ca"]) copyFileSync(`${folder}/${name}.pem`, `${folder}/${name}.crt`);
  writeFileSync(join(folder, "key"), "ab".repeat(32));
  const local: string[] = [];
  for (const arg of args) {
    local.push(
      arg.replace(/\/(tls|backups|backup-key)\//, `${folder}/`)
        .replace(/(?<=port=)\d\d+/, `${await freePort()}`),
    );
  }
  const node = launch([...BALSA, ...local, `--data=${folder}/data`, "--peer-port=0"], folder, {});
  await node.waitFor(/ready to accept/);
  expect(node.output()).not.toContain("has no effect");
  await node.server.stop();
});

testWithServer("HELM", "KUBE_APISERVER", "ETCD")(
  "an API server accepts all manifests",
  async () => {
    const api = await startApiServer();
    for (const kind of ["ServiceMonitor", "PrometheusRule"]) await defineMonitoringKind(api, kind);
    const run = (...args: string[]) =>
      expect(helm(args, api.kubeconfig)).toMatchObject({ status: 0 });
    const secret = async () =>
      (await (await api.request("/api/v1/namespaces/default/secrets/a-balsa")).json()).data;
    run("install", "a", CHART);
    const before = await secret();
    // No kubelet runs the hook, so it is submitted below.
    run("upgrade", "a", CHART, "--no-hooks", "--set", "replicas=5,readReplicas=1");
    expect([Object.keys(before), await secret()]).toEqual([["cluster-secret", "password"], before]);
    run("install", "b", CHART, ...EVERYTHING);

    const labels = { "pod-security.kubernetes.io/warn": "restricted" };
    await api.request("/api/v1/namespaces", "POST", { metadata: { name: "strict", labels } });
    const rendered = manifestsOf(helm(["template", "c", CHART, ...EVERYTHING]).output);
    const plain = manifestsOf(readFileSync(join(ROOT, "deploy/kubernetes/balsa.yaml"), "utf8"));
    for (const manifest of [...rendered, ...plain]) {
      const { apiVersion, kind } = manifest;
      const plural = `${kind.toLowerCase().replace(/y$/, "ie")}s`;
      const path = `/${
        apiVersion === "v1" ? "api" : "apis"
      }/${apiVersion}/namespaces/strict/${plural}`;
      const response = await api.request(`${path}?fieldValidation=Strict`, "POST", manifest);
      expect([response.status, response.headers.get("warning"), await response.text()])
        .toEqual([201, null, expect.any(String)]);
    }
  },
);

/** The pods' names must resolve, which a private /etc/hosts arranges. */
const canMount = spawnSync("unshare", ["--mount", "true"]).status === 0;

testWhere(canMount, "the right to unshare --mount")(
  "a pod without its volume replaces its member, and the hook removes surplus members",
  async () => {
    const folder = scratchDirectory();
    const pods = ["a-0", "a-1", "a-2", "a-read-0"];
    const hosts = pods.map((pod, i) => `127.0.0.${i + 11} ${pod}.nodes.test\n`);
    writeFileSync(join(folder, "hosts"), hosts.join(""));
    writeFileSync(join(folder, "balsa"), `#!/bin/sh\nexec ${BALSA.join(" ")} "$@"\n`, {
      mode: 0o755,
    });
    const mount = `mount --bind ${folder}/hosts /etc/hosts && exec "$@"`;
    const wrapper = ["unshare", "--mount", "sh", "-c", mount, "sh"];
    const [port, peerPort] = [await freePort(), await freePort()];
    const peers = pods.slice(0, 3).map((pod) => `${pod}.nodes.test:${peerPort}`).join();
    const nodes = pods.map((pod, i) =>
      new ClusterNode({
        host: `127.0.0.${i + 11}`,
        port,
        peerPort,
        data: join(folder, pod),
        runtime: DEFAULT_RUNTIME,
        wrapper,
        args: [
          ...["--advertise", `${pod}.nodes.test`, "--join", peers],
          i < 3 ? "--bootstrap-expect=3" : "--replica",
        ],
      })
    );
    for (const node of nodes) node.start();
    for (const node of nodes) await node.ready();
    await nodes[0].command("SET", "a", "1");
    const members = async () =>
      (await nodes[0].command("RAFT.NODE", "LIST") as unknown[][]).map((fields) => fields[1]);
    const lost = Number((await nodes[1].info())!.raft_node_id);
    await nodes[1].wipe();
    nodes[1].start();
    await until(async () => !(await members()).includes(lost), "the replacement");
    expect(await members()).toHaveLength(4);

    const hook = (voters: number, replicas: number) =>
      runToEnd([
        ...[...wrapper, "env", `PATH=${folder}:${process.env.PATH}`, "NAME=a", "DOMAIN=nodes.test"],
        ...[`VOTERS=${voters}`, `READ_REPLICAS=${replicas}`],
        ...["sh", join(CHART, "files/remove-members.sh"), "-p", `${port}`],
      ]);
    expect(await hook(3, 1)).toMatchObject({ code: 0, output: "" });
    await nodes[2].kill9();
    expect(await hook(1, 0)).toMatchObject({ code: 0 });
    for (const node of nodes.slice(1)) await node.kill9();
    expect(await members()).toHaveLength(1);
    expect(await nodes[0].command("INCR", "a")).toBe(2);
    await nodes[0].kill9();
    expect(await hook(1, 0)).toMatchObject({ code: 1 });
  },
);
