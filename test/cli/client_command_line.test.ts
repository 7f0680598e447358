import { expect, test } from "bun:test";
import { RESTORE_FLAGS } from "../../cli/backups/flags.ts";
import { parseClientCommandLine } from "../../cli/client_command_line.ts";
import { CLI_FLAGS } from "../../cli/client/flags.ts";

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
  ["-u redis://other", {}, { tls: false, port: 6379 }],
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
