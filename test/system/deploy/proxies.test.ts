// The proxies of the chart, the manifests and Fly.io, each started with its own arguments.
import { afterAll, expect } from "bun:test";
import { execFileSync } from "node:child_process";
import { copyFileSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { serverPath, testWithServer } from "../../machine.ts";
import { TestCertificates } from "../cluster/certificates.ts";
import {
  balsaCommand,
  cleanupAll,
  DEFAULT_RUNTIME,
  freePort,
  launch,
  ROOT,
  startBalsa,
  until,
} from "../harness.ts";
import { RespClient } from "../resp_client.ts";

afterAll(cleanupAll);

interface Manifest {
  readonly kind: string;
  readonly metadata: { name: string };
  readonly spec: {
    selector: Record<string, string>;
    template: {
      metadata: { labels: Record<string, string> };
      spec: { containers: { args: string[] }[] };
    };
  };
}

const read = (path: string) => readFileSync(join(ROOT, "deploy", path), "utf8");
const parse = (yaml: string) => (Bun.YAML.parse(yaml) as Manifest[]).filter(Boolean);
const chart = (values: string) =>
  parse(execFileSync(
    serverPath("HELM"),
    ["template", "balsa", join(ROOT, "deploy/helm/balsa"), "--set", values],
    { encoding: "utf8" },
  ));
const proxyArgs = (manifests: readonly Manifest[]) =>
  manifests.find(({ kind }) => kind === "Deployment")!.spec.template.spec.containers[0].args;

/** For each Service, the kinds of the workloads whose pods it selects. */
function targetsOf(manifests: readonly Manifest[]): Record<string, string> {
  const services = manifests.filter(({ kind }) => kind === "Service");
  return Object.fromEntries(services.map(({ metadata, spec: { selector } }) => {
    const selected = manifests.filter(({ spec }) =>
      Object.entries(selector).every(([label, value]) =>
        spec?.template?.metadata.labels[label] === value
      )
    );
    return [metadata.name, [...new Set(selected.map(({ kind }) => kind))].join()];
  }));
}

testWithServer("HELM")("the proxies have their own Service, and the others lead to nodes", () => {
  const nodes = { "balsa": "StatefulSet", "balsa-nodes": "StatefulSet" };
  const all = { ...nodes, "balsa-proxy": "Deployment" };
  expect(targetsOf(parse(read("kubernetes/balsa.yaml")))).toEqual(all);
  // The values of an earlier release have no section for the proxies.
  for (const values of ["shards=1", "proxy=null"]) {
    expect(targetsOf(chart(values))).toEqual({ ...all, "balsa-proxy-metrics": "Deployment" });
  }
  expect(targetsOf(chart("proxy.replicas=0"))).toEqual(nodes);
  expect(targetsOf(chart("shards=2"))).toEqual({
    ...all,
    "balsa-proxy-metrics": "Deployment",
    "balsa-s1": "StatefulSet",
  });
});

testWithServer("HELM")("the clients of each deployment's proxy outlive their node", async () => {
  const { folder } = await TestCertificates.make("127.0.0.1");
  const secret = dirname(folder.pathOf("ca"));
  copyFileSync(folder.pathOf("ca"), `${secret}/ca.crt`);
  copyFileSync(folder.pathOf("127.0.0.1"), `${secret}/tls.crt`);
  copyFileSync(folder.pathOf("127.0.0.1", "key"), `${secret}/tls.key`);
  const [port, tlsPort] = [await freePort(), await freePort()];
  const args = [
    ...["--port", `${port}`, `--tls-port=${tlsPort}`, "--password=secret"],
    ...[`--tls-cert-file=${secret}/tls.crt`, `--tls-key-file=${secret}/tls.key`],
    `--tls-ca-cert-file=${secret}/ca.crt`,
  ];
  const node = await startBalsa({ args });
  const fly = Bun.TOML.parse(read("fly/proxy.toml")) as { processes: { app: string } };
  const deployments = [
    proxyArgs(chart("tls.enabled=true,tls.existingSecret=a")),
    proxyArgs(chart("shards=1")),
    proxyArgs(parse(read("kubernetes/balsa.yaml"))),
    fly.processes.app.replace(/(--\S+) /g, "$1=").split(" "),
  ];
  const clients: RespClient[] = [];
  for (const given of deployments) {
    const usesTls = given.includes("--tls");
    const [resp, http, metrics] = [await freePort(), await freePort(), await freePort()];
    const local = given.filter((arg) => !/^--(nodes|host)=/.test(arg)).map((arg) =>
      arg.replace("/tls/", `${secret}/`).replace("6379", `${resp}`).replace("9121", `${metrics}`)
        .replace(/(?<=port=)(8080|8443)$/, `${http}`)
    );
    const proxy = launch([...balsaCommand(DEFAULT_RUNTIME)!, ...local], "", {
      BALSA_PROXY_NODES: `127.0.0.1:${usesTls ? tlsPort : port}`,
      BALSA_PROXY_PORT: usesTls ? "" : `${resp}`,
    });
    await proxy.waitFor(/ready to accept/);
    expect(proxy.output().includes("redis://")).toBe(!usesTls);
    await until(async () => (await fetch(`http://127.0.0.1:${metrics}/ready`)).ok, "the proxy");
    const client = await (usesTls ? RespClient.openSecure(resp) : RespClient.open(resp));
    clients.push(client);
    expect(await client.pipeline([["AUTH", "secret"], ["INCR", "n"]]))
      .toEqual(["OK", clients.length]);
  }
  await node.kill9();
  const replies = Promise.all(clients.map((client) => client.command("INCR", "n")));
  await startBalsa({ args, data: node.data });
  expect((await replies).sort()).toEqual([5, 6, 7, 8]);
});
