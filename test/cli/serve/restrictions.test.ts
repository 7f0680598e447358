// A setting that restricts access takes effect or stops the start.
import { expect, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseCommandLine } from "../../../cli/flags.ts";
import { configureNode } from "../../../cli/serve/configure_node.ts";
import { SERVE_FLAGS } from "../../../cli/serve/flags.ts";
import { PARAMETER_FLAGS } from "../../../cli/serve/parameter_flags.ts";
import { redisArguments } from "../../../cli/serve/redis_arguments.ts";
import { scratchDirectory, startBalsa, until } from "../../system/harness.ts";
import { RespClient } from "../../system/resp_client.ts";

const directory = scratchDirectory();
const [yes, acl] = [join(directory, "yes"), join(directory, "acl")];
writeFileSync(yes, "yes\n");
writeFileSync(acl, "");
const TLS = "--tls-port 1 --tls-cert-file a --tls-key-file b";

async function configure(flags: string, environment: Record<string, string> = {}) {
  const { args } = redisArguments(`--data ${directory}/data ${flags}`.trim().split(" "), false);
  const { settings, given } = parseCommandLine({ ...SERVE_FLAGS, ...PARAMETER_FLAGS }, { args });
  return await configureNode(settings, { environment, given });
}

const VARIABLES: [name: string, value: string, refused: string, accepted: string][] = [
  ["REDIS_ACLFILE", acl, "", `--aclfile ${acl}`],
  ["VALKEY_TLS_ENABLED", "true", `${TLS} --port 0`, `${TLS} --port 0 --tls-ca-cert-file c`],
  ["REDIS_TLS_ENABLED_FILE", yes, TLS, `${TLS} --port 0 --tls-ca-cert-file c`],
  ["REDIS_ALLOW_REMOTE_CONNECTIONS", "no", "--password p --bind 127.0.0.1,0.0.0.0", ""],
  ["VALKEY_REPLICATION_MODE", "replica", "", "--replicaof localhost 1"],
  ["REDIS_PORT_NUMBER", "0", "", `${TLS} --port 0`],
  ["REDIS_EXTRA_FLAGS", "--save 1 1 --requirepass p", "", "--password p"],
  ["REDIS_ARGS", "--rename-command KEYS x", "", "--rename-command KEYS x"],
];
for (const [name, value, refused, accepted] of VARIABLES) {
  test(`${name} stops a node that is less restricted`, async () => {
    await expect(configure(refused, { [name]: value })).rejects.toThrow(
      `${name} cannot be enforced`,
    );
    expect((await configure(accepted, { [name]: value })).warnings.join()).not.toContain(name);
  });
}

test.each([
  "--unixsocketgroup redis",
  "--tls-cluster yes --cluster-secret s",
  `${TLS} --tls-auth-clients-user CN`,
  `${TLS} --tls-ciphers NONSENSE`,
])("%s stops the start", async (flags) => {
  await expect(configure(flags)).rejects.toThrow("cannot be enforced");
});

test("TLS settings that were not loaded keep CONFIG SET from starting replication", async () => {
  const node = await startBalsa({ http: false, args: ["--tls-protocols", "TLSv1.3"] });
  const client = await RespClient.open(node.port);
  await client.command("CONFIG", "SET", "tls-replication", "yes");
  await client.command("REPLICAOF", "127.0.0.1", `${node.port}`);
  const info = async () => `${await client.command("INFO", "replication")}`;
  await until(async () => (await info()).includes("tls-protocols was not loaded"), "the reason");
  expect(await info()).toContain("master_link_status:down");
  await node.kill9();
});
