import { afterAll, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { FAMILIES } from "../../../src/server/metrics/metric_families.ts";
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
  sleep,
  until,
} from "../harness.ts";
import { metricOf, startProxy } from "../proxy/harness.ts";
import { TestShards } from "../shards/sharded.ts";
import {
  addMachine,
  defineMonitoringKind,
  setReady,
  startApiServer,
  startControllers,
  startScheduler,
} from "./kubernetes.ts";

afterAll(cleanupAll);

const CHART = join(ROOT, "deploy/helm/balsa");
const BALSA = balsaCommand(DEFAULT_RUNTIME)!;
const EVERYTHING = [
  "readReplicas=2,sentinel.enabled=true,auth.existingSecret=mine,networkPolicy.enabled=true",
  "tls.enabled=true,tls.existingSecret=certs,tls.authClients=true,persistence.storageClass=fast",
  "backup.to=file:///backups/a,backup.existingClaim=shared,backup.encryptionSecret=key",
  "backup.keep=3d,backup.existingSecret=aws,podLabels.team=a,podAnnotations.note=b",
  "metrics.serviceMonitor.enabled=true,metrics.prometheusRule.enabled=true",
  "proxy.config.maxclients=20000,proxy.service.type=NodePort",
  "metrics.dashboard.enabled=true,config.maxmemory=2000000000,config.latency-tracking=false",
].flatMap((values) => ["--set", values]);
const SHARDED = [...EVERYTHING, "--set", "shards=3,sentinel.enabled=false"];

/** Runs Helm without the machine's Kubernetes configuration. */
function helm(args: readonly string[], kubeconfig = join(scratchDirectory(), "none")) {
  const env = { HOME: scratchDirectory(), KUBECONFIG: kubeconfig };
  const { status, stdout, stderr } = spawnSync(serverPath("HELM"), args, { env, encoding: "utf8" });
  return { status, output: stdout + stderr };
}

interface Manifest {
  readonly kind: string;
  readonly apiVersion: string;
  readonly spec: { template: { spec: { containers: { command: string[]; args: string[] }[] } } };
}

function manifestsOf(yaml: string): Manifest[] {
  return (Bun.YAML.parse(yaml) as Manifest[]).filter(Boolean);
}

testWithServer("HELM")("the chart passes helm lint, and its schema refuses wrong values", () => {
  for (const values of [[], EVERYTHING, SHARDED]) {
    expect(helm(["lint", "--strict", CHART, ...values])).toMatchObject({ status: 0 });
  }
  for (
    const wrong of [
      "replicas=0",
      "replica=3",
      "shards=0",
      "tls.enabled=true",
      "backup.to=file:///backups/a",
    ]
  ) {
    expect(helm(["template", CHART, "--set", wrong]).output).toContain("schema");
  }
});

testWithServer("HELM")("Prometheus gets a token for metrics, not the password", () => {
  for (const given of ["", "own"]) {
    const { output } = helm([
      "template",
      "a",
      CHART,
      ...EVERYTHING,
      "--set",
      `metrics.serviceMonitor.existingSecret=${given}`,
    ]);
    const secret = `{ name: ${given || "a-balsa-metrics"}, key: token }`;
    expect(output).toContain(`credentials: ${secret}`);
    expect(output.replace(/\s+/g, " ")).toContain(
      `BALSA_METRICS_TOKEN valueFrom: secretKeyRef: ${secret}`,
    );
    expect(manifestsOf(output).some(({ kind }) => kind === "Secret")).toBe(given === "");
  }
});

testWithServer("HELM")("the hook's timeout can be set, and has a default for older values", () => {
  for (const [value, seconds] of [["1800", 1800], ["null", 240]]) {
    expect(helm(["template", CHART, "--set", `rollout.hookTimeoutSeconds=${value}`]).output)
      .toContain(`activeDeadlineSeconds: ${seconds}\n`);
  }
});

test("the alerts and the dashboard use metrics that exist", () => {
  const names = FAMILIES.map(({ name }) => name);
  for (const file of ["files/alerts.yaml", "files/dashboard.json"]) {
    // The test of the alerts uses the metrics of a real proxy.
    const used = readFileSync(join(CHART, file), "utf8").match(/\bbalsa_(?!proxy_)\w+/g)!;
    expect(used.filter((name) => !names.includes(name.replace(/_(bucket|count)$/, "")))).toEqual(
      [],
    );
  }
});

testWithServer("HELM")("only the first pod may bootstrap a cluster of one", () => {
  const { output } = helm(["template", "a", CHART, "--set", "replicas=1"]);
  const { command: [shell, ...words], args } = manifestsOf(output)
    .find(({ kind }) => kind === "StatefulSet")!.spec.template.spec.containers[0];
  const bin = scratchDirectory();
  const script = '#!/bin/sh\necho "$1 ${BALSA_BOOTSTRAP_EXPECT:-none}"\n';
  writeFileSync(join(bin, "docker-entrypoint.sh"), script, { mode: 0o755 });
  const started = (pod: string) => {
    const env = { PATH: `${bin}:${process.env.PATH}`, POD: pod, BALSA_BOOTSTRAP_EXPECT: "1" };
    return spawnSync(shell, [...words, ...args], { env, encoding: "utf8" }).stdout;
  };
  expect(["a-balsa-0", "a-balsa-10"].map(started)).toEqual(["serve 1\n", "serve none\n"]);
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
  // The plain port is only for the kubelet, which has no client certificate.
  const plain = `http://127.0.0.1:${/--http-port=(\d+)/.exec(local.join(" "))![1]}`;
  expect((await fetch(`${plain}/health`)).status).toBe(200);
  expect((await fetch(`${plain}/set/key/value`)).ok).toBe(false);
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
    const sets = "/apis/apps/v1/namespaces/default/statefulsets";
    const first = async () => (await (await api.request(`${sets}/a-balsa`)).json()).spec;
    const withShards = (count: number) =>
      helm(
        ["upgrade", "a", CHART, "--no-hooks", "--reuse-values", `--set=shards=${count}`],
        api.kubeconfig,
      );
    const alone = await first();
    for (const count of [2, 3]) expect(withShards(count)).toMatchObject({ status: 0 });
    expect(await first()).toEqual(alone);
    expect(withShards(2).output).toContain("balsa shard remove a-balsa-s2-0.");
    await api.request(`${sets}/a-balsa-s2`, "DELETE");
    expect(withShards(2)).toMatchObject({ status: 0 });
    run("rollback", "a", "2", "--no-hooks");
    expect((await api.request(`${sets}/a-balsa-s1`)).status).toBe(200);
    run("install", "b", CHART, ...EVERYTHING);

    const labels = { "pod-security.kubernetes.io/warn": "restricted" };
    await api.request("/api/v1/namespaces", "POST", { metadata: { name: "strict", labels } });
    const rendered = manifestsOf(helm(["template", "c", CHART, ...SHARDED]).output);
    const plain = ["balsa", "rollout-policy", "permanent/watch"].flatMap((name) =>
      manifestsOf(readFileSync(join(ROOT, `deploy/kubernetes/${name}.yaml`), "utf8"))
    );
    for (const manifest of [...rendered, ...plain]) {
      const { apiVersion, kind } = manifest;
      const plural = `${kind.toLowerCase().replace(/y$/, "ie")}s`;
      const scope = kind.includes("Admission") ? "" : "/namespaces/strict";
      const path = `/${apiVersion === "v1" ? "api" : "apis"}/${apiVersion}${scope}/${plural}`;
      const response = await api.request(`${path}?fieldValidation=Strict`, "POST", manifest);
      expect([response.status, response.headers.get("warning"), await response.text()])
        .toEqual([201, null, expect.any(String)]);
    }
  },
);

testWithServer("HELM", "KUBE_APISERVER", "ETCD")(
  "with the controllers, an update waits for a voter that is down, and scaling keeps the claims",
  async () => {
    const api = await startApiServer();
    const set = "/apis/apps/v1/namespaces/default/statefulsets/balsa";
    const list = async (kind: string): Promise<{ metadata: Record<string, unknown> }[]> =>
      (await (await api.request(`/api/v1/namespaces/default/${kind}`)).json()).items;
    const uids = async () => (await list("pods")).map(({ metadata }) => metadata.uid);
    const status = async () => (await (await api.request(set)).json()).status;
    const upgrade = (values: string) =>
      helm(["upgrade", "-i", "balsa", CHART, "--no-hooks", "--set", values], api.kubeconfig);
    expect(upgrade("image.tag=v1")).toMatchObject({ status: 0 });
    const controllers = startControllers(api);
    await until(async () => (await uids()).length === 3, "the pods");
    for (const pod of ["balsa-1", "balsa-2"]) await setReady(api, pod);
    await until(async () => (await status()).readyReplicas === 2, "two ready pods");
    const before = await uids();

    expect(upgrade("image.tag=v2")).toMatchObject({ status: 0 });
    await controllers.waitFor(/another voter is not ready/);
    expect(await uids()).toEqual(before);
    // The remedy that the refusal names. The update then goes on, one pod at a time.
    await api.request("/api/v1/namespaces/default/pods/balsa-0", "DELETE");
    for (const at of [0, 2, 1]) {
      const isNew = (now: unknown[]) => now.length === 3 && now[at] !== before[at];
      await until(async () => isNew(await uids()), `the replacement of pod ${at}`);
      if (at !== 1) expect((await uids())[1]).toBe(before[1]);
      await setReady(api, `balsa-${at}`);
    }

    expect(upgrade("image.tag=v2,replicas=2")).toMatchObject({ status: 0 });
    await until(async () => (await uids()).length === 2, "two pods");
    expect(upgrade("image.tag=v2,replicas=3").output).toContain("delete pvc data-balsa-2");
    await api.request(`${set}/scale`, "PATCH", { spec: { replicas: 0 } });
    await until(async () => (await uids()).length === 0, "no pods");
    expect(helm(["uninstall", "balsa"], api.kubeconfig)).toMatchObject({ status: 0 });
    // A claim without an owner is never collected.
    const claims = (await list("persistentvolumeclaims")).map(({ metadata }) => metadata);
    expect(claims.map((claim) => claim.ownerReferences ?? claim.deletionTimestamp ?? claim.name))
      .toEqual(["data-balsa-0", "data-balsa-1", "data-balsa-2"]);
  },
);

testWithServer("HELM", "KUBE_APISERVER", "ETCD")(
  "the rollout policy sees the present StatefulSet after a second installation",
  async () => {
    const api = await startApiServer();
    const pods = "/api/v1/namespaces/default/pods";
    const run = (...args: string[]) =>
      expect(helm([...args, "--no-hooks"], api.kubeconfig)).toMatchObject({ status: 0 });
    const expectVerdict = async (readyReplicas: number, status: number) => {
      await api.request("/apis/apps/v1/namespaces/default/statefulsets/balsa/status", "PATCH", {
        status: { observedGeneration: 99, replicas: 3, readyReplicas, updateRevision: "new" },
      });
      const deletion = () => api.request(`${pods}/balsa-2?dryRun=All`, "DELETE");
      await until(async () => (await deletion()).status === status, `status ${status}`, 60_000);
    };
    run("install", "balsa", CHART);
    const labels = {
      "app.kubernetes.io/name": "balsa",
      "app.kubernetes.io/instance": "balsa",
      "app.kubernetes.io/component": "voter",
      "controller-revision-hash": "old",
    };
    const spec = { serviceAccountName: "balsa", containers: [{ name: "a", image: "a" }] };
    await api.request(pods, "POST", { metadata: { name: "balsa-2", labels }, spec });
    await setReady(api, "balsa-2");
    await expectVerdict(2, 422);
    run("uninstall", "balsa");
    await expectVerdict(2, 200);
    // The API server compiles its policies once a second, and nothing shows when it has.
    await sleep(2000);
    run("install", "balsa", CHART);
    await expectVerdict(2, 422);
    await expectVerdict(3, 200);
  },
);

testWithServer("HELM", "KUBE_APISERVER", "ETCD")(
  "voters get a machine each, the hook fits beside them, and the printed commands enlarge volumes",
  async () => {
    const api = await startApiServer();
    const list = async (kind: string) =>
      (await (await api.request(`/api/v1/namespaces/default/${kind}`)).json()).items;
    const machines = async (): Promise<string[]> =>
      (await list("pods")).flatMap(({ spec }: { spec: { nodeName?: string } }) =>
        spec.nodeName ?? []
      );
    const upgrade = (values: string) =>
      helm(
        ["upgrade", "-i", "balsa", CHART, "--no-hooks", "--reuse-values", "--set", values],
        api.kubeconfig,
      );
    for (const [name, memory] of [["a", "500Gi"], ["b", "16Gi"], ["c", "16Gi"]]) {
      await addMachine(api, name, memory);
    }
    const large = "resources.requests.memory=12Gi,resources.limits.memory=12Gi";
    expect(upgrade(`${large},persistence.size=1.5Gi`)).toMatchObject({ status: 0 });
    startControllers(api);
    startScheduler(api);
    await until(async () => (await machines()).length === 3, "the placement of the pods");
    expect((await machines()).sort()).toEqual(["a", "b", "c"]);
    const jobs = manifestsOf(helm(["template", CHART, "--set", `${large},shards=2`]).output)
      .filter(({ kind }) => kind === "Job");
    expect(jobs.map((job) => JSON.stringify(job).match(/"requests":{.*?}/)![0]))
      .toEqual(Array(3).fill('"requests":{"cpu":"10m","memory":"64Mi"}'));

    // Kubernetes stores the size as 1536Mi.
    expect(upgrade("drainSeconds=5")).toMatchObject({ status: 0 });
    expect(upgrade("persistence.size=1Gi").output).toContain("needs new volumes");
    expect(upgrade("persistence.storageClass=fast").output).toContain("needs new volumes");
    // Only a bound claim of a class that allows it can grow.
    const pods = (await list("pods")).map(({ metadata }: { metadata: { uid: string } }) =>
      metadata.uid
    );
    const storageClass = {
      metadata: { name: "any" },
      provisioner: "none",
      allowVolumeExpansion: true,
    };
    await api.request("/apis/storage.k8s.io/v1/storageclasses", "POST", storageClass);
    for (const at of [0, 1, 2]) {
      const claim = `/api/v1/namespaces/default/persistentvolumeclaims/data-balsa-${at}`;
      await api.request(claim, "PATCH", { spec: { storageClassName: "any" } });
      await api.request(`${claim}/status`, "PATCH", { status: { phase: "Bound" } });
    }
    const commands = upgrade("persistence.size=20Gi").output.match(/(?<=^ {2})kubectl .*/gm)!;
    const env = {
      PATH: `${dirname(serverPath("KUBECTL"))}:${process.env.PATH}`,
      HOME: scratchDirectory(),
    };
    const ran = spawnSync("sh", ["-ec", commands.join("\n")], {
      env: { ...env, KUBECONFIG: api.kubeconfig },
      encoding: "utf8",
    });
    expect([commands.length, ran.status, ran.stderr]).toEqual([2, 0, ""]);
    expect(upgrade("persistence.size=20Gi")).toMatchObject({ status: 0 });
    expect(await list("persistentvolumeclaims"))
      .toMatchObject(Array(3).fill({ spec: { resources: { requests: { storage: "20Gi" } } } }));
    expect(await list("pods")).toMatchObject(pods.map((uid: string) => ({ metadata: { uid } })));
  },
);

testWithServer("HELM", "PROMTOOL")(
  "an alert fires without a cluster, without pods, and for a proxy that no node serves",
  async () => {
    const rule = helm(["template", "balsa", CHART, "--set", "metrics.prometheusRule.enabled=true"]);
    const folder = scratchDirectory();
    const { spec } = manifestsOf(rule.output).find(({ kind }) => kind === "PrometheusRule")!;
    writeFileSync(join(folder, "rules"), JSON.stringify(spec));
    const firing = (pages: Readonly<Record<string, string>>, values: string) => {
      const input_series = Object.entries(pages).flatMap(([job, page]) =>
        [...`up 1\n${page}`.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm)]
          .map(([, name, labels = "", value]) => ({
            series: `${name}{namespace="default",job="balsa-${job}",${labels}}`,
            values: value + values,
          }))
      );
      const promql_expr_test = [{ expr: 'ALERTS{alertstate="firing"}', eval_time: "20m" }];
      const tests = [{ interval: "1m", input_series, promql_expr_test }];
      writeFileSync(join(folder, "test"), JSON.stringify({ rule_files: ["rules"], tests }));
      const { stdout, stderr } = spawnSync(serverPath("PROMTOOL"), [
        "test",
        "rules",
        `${folder}/test`,
      ]);
      return (`${stdout}${stderr}`.match(/(?<=alertname=")\w+/g) ?? []).sort();
    };
    const pagesOf = async (...flags: string[]) => {
      const [port, respPort] = [await freePort(), await freePort()];
      const own = [
        `--data=${scratchDirectory()}`,
        `--http-port=${port}`,
        `--port=${respPort}`,
      ];
      const proxy = await startProxy([respPort]);
      const node = launch(
        [...BALSA, "serve", ...own, `--peer-port=${await freePort()}`, ...flags],
        "",
        {},
      );
      const get = (path: string) => fetch(`http://127.0.0.1:${port}${path}`);
      const probe = flags.length === 0 ? "/ready" : "/health";
      await until(() => get(probe).then(({ ok }) => ok, () => false), "the node");
      const serving = flags.length === 0 ? 1 : 0;
      await until(async () => await metricOf(proxy, "serving_nodes") === serving, "the proxy");
      const pages = {
        "nodes": await (await get("/metrics")).text(),
        "proxy-metrics": await (await fetch(`http://127.0.0.1:${proxy.httpPort}/metrics`)).text(),
      };
      await Promise.all([node.server.kill9(), proxy.kill9()]);
      return pages;
    };
    const healthy = await pagesOf();
    expect(firing(healthy, "x20")).toEqual([]);
    expect(firing(healthy, "x2 stale")).toEqual(["BalsaNoNodes", "BalsaNoProxies"]);
    const atRisk = healthy["proxy-metrics"].replace(/(?<=^balsa_proxy_problems )0/m, "1");
    expect(firing({ ...healthy, "proxy-metrics": atRisk }, "x20")).toEqual(["BalsaProxyWarning"]);
    const waiting = await pagesOf(`--join=127.0.0.1:${await freePort()}`);
    expect(firing(waiting, "x20")).toEqual(["BalsaCriticalProblem", "BalsaProxyCannotServe"]);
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
    await nodes[0].kill9();
    let refusal = { code: 0 as number | null, output: "" };
    // Without a leader, the hook stops no upgrade.
    await until(async () => (refusal = await hook(3, 1)).code !== 0, "the refusal");
    expect(refusal.output).toContain("The voter a-0 is down");
    nodes[0].start();
    await nodes[0].ready();
    await nodes[2].kill9();
    await nodes[0].command("SET", "a", "1");
    expect(await hook(3, 1)).toMatchObject({ code: 0 });
    expect(await hook(1, 0)).toMatchObject({ code: 0 });
    for (const node of nodes.slice(1)) await node.kill9();
    expect(await members()).toHaveLength(1);
    expect(await nodes[0].command("INCR", "a")).toBe(2);
    await nodes[0].kill9();
    expect(await hook(1, 0)).toMatchObject({ code: 1 });
  },
);

testWithServer("HELM")("the Job spreads the default tenant only if the values say so", async () => {
  const cluster = await TestShards.separate(2);
  const bin = scratchDirectory();
  writeFileSync(join(bin, "balsa"), `#!/bin/sh\nexec ${BALSA.join(" ")} "$@"\n`, { mode: 0o755 });
  const [first, second] = cluster.nodes;
  const runJob = async (values: string) => {
    const { output } = helm(["template", "a", CHART, "--set", values]);
    const { command } = manifestsOf(output).flatMap(({ kind, spec }) =>
      kind === "Job" ? spec.template.spec.containers : []
    ).find(({ command }) => command.includes("add-shards"))!;
    const local = command.map((word) =>
      word.replace(/a-balsa-s1-0\S+/, second.address).replace(/^--host=.*/, `--port=${first.port}`)
    );
    const job = await runToEnd(["env", `PATH=${bin}:${process.env.PATH}`, ...local]);
    expect(job.code, job.output).toBe(0);
    return JSON.parse(String(await first.command("RAFT.SHARD", "STATUS"))).placement.spread;
  };
  expect(await runJob("shards=2")).toEqual([]);
  expect(await runJob("shards=2,spreadDefaultTenant=true")).toEqual([0]);
  expect(await runJob("shards=2")).toEqual([0]);
  for (const node of cluster.nodes) await node.kill9();
});
