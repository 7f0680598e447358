import { expect, test } from "bun:test";
import { RESTORE_FLAGS } from "../../cli/backups/flags.ts";
import { parseClientCommandLine } from "../../cli/client_command_line.ts";
import { CLI_FLAGS } from "../../cli/client/flags.ts";
import { serverAddress } from "../../cli/client/server_address.ts";

const NODE = {
  BALSA_PORT: "0",
  BALSA_TLS_PORT: "7000",
  BALSA_TLS_CA_CERT_FILE: "ca.pem",
  BALSA_TLS_CERT_FILE: "node.pem",
  BALSA_TLS_KEY_FILE: "node.key",
};

test.each<[string, Record<string, string>, object]>([
  ["PING", {}, { tls: true, port: 7000, cacert: "ca.pem", cert: "node.pem" }],
  ["PING", { BALSA_TLS_AUTH_CLIENTS: "no" }, { tls: true, cert: undefined }],
  ["--tls --cacert own.pem", {}, { port: 7000, cacert: "own.pem" }],
  ["PING", { BALSA_PORT: "7001" }, { tls: false, port: 7001 }],
  ["--tls", { BALSA_PORT: "7001" }, { tls: true, port: 7000 }],
  ["-h other -p 7000", {}, { tls: false, cert: undefined }],
  ["-u redis://other", {}, { tls: false }],
  ["-s balsa.sock", { BALSA_TLS_PORT: "" }, { tls: false }],
  ["PING", { BALSA_HOST: "10.0.0.1,::1" }, { host: "10.0.0.1" }],
])("balsa cli %s inherits a node's TLS variables and %j", async (line, more, expected) => {
  const sources = { args: line.split(" "), environment: { ...NODE, ...more } };
  expect((await parseClientCommandLine(CLI_FLAGS, sources)).settings).toMatchObject(expected);
});

test("balsa restore does not take the node's key for a pattern", async () => {
  const { settings } = await parseClientCommandLine(RESTORE_FLAGS, { args: [], environment: NODE });
  expect([settings.key, settings["cert-key"]]).toEqual([undefined, "node.key"]);
});

async function addressOf(line: string, environment: Record<string, string>): Promise<object> {
  const sources = { args: line.split(" "), environment };
  return serverAddress((await parseClientCommandLine(CLI_FLAGS, sources)).settings);
}

test.each<[string, object]>([
  ["PING", { socket: "/s.sock" }],
  ["-p 7000", { socket: undefined, port: 7000 }],
  ["-u redis://other", { socket: undefined, host: "other", port: 6379 }],
  ["-u unix://ann:p@/a%20b.sock?db=2", { socket: "/a b.sock", user: "ann", password: "p", db: 2 }],
])("balsa cli %s beside a node that has only a socket", async (line, expected) => {
  expect(await addressOf(line, { BALSA_PORT: "0", BALSA_UNIXSOCKET: "/s.sock" }))
    .toMatchObject(expected);
});

test.each(["PING", "-h localhost"])("balsa cli %s does not take port 0 for 6379", async (line) => {
  await expect(addressOf(line, { BALSA_PORT: "0" })).rejects.toThrow("--port, --socket or --uri");
});
