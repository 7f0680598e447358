// A running node gets one renewal after the other, each followed by SIGHUP.
import { afterAll, beforeAll, expect } from "bun:test";
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { connect } from "node:tls";
import { testWhere, TURNS } from "../../machine.ts";
import {
  cleanupAll,
  freePort,
  hasProgram,
  scratchDirectory,
  type Server,
  startBalsa,
  until,
} from "../harness.ts";
import { ask } from "../http_client.ts";

const DAY_MS = 86_400_000;
const AUTHORITY = "basicConstraints=CA:true";
const folder = scratchDirectory();
const at = (name: string) => join(folder, name);
const read = (name: string) => readFileSync(at(name), "utf8");

/** Makes NAME.pem and NAME.key, valid between two days that count from today. */
function make(
  name: string,
  issuer: string,
  extension = "",
  days = [-1, 90],
  key = "ec -pkeyopt ec_paramgen_curve:P-256",
): void {
  const openssl = (words: string) =>
    execFileSync("openssl", words.split(" "), { cwd: folder, stdio: "pipe" });
  const [from, to] = days.map((day) =>
    new Date(Date.now() + day * DAY_MS).toISOString().replace(/\.\d+|[-:T]/g, "")
  );
  writeFileSync(at("extensions"), `subjectKeyIdentifier=hash\n${extension}`);
  openssl(`req -newkey ${key} -nodes -subj /CN=${name} -keyout ${name}.key -out request`);
  const signer = issuer === name ? "-selfsign" : `-cert ${issuer}.pem`;
  openssl(
    `ca -batch -notext -config ca.cnf ${signer} -keyfile ${issuer}.key -in request ` +
      `-extfile extensions -out ${name}.pem -startdate ${from} -enddate ${to}`,
  );
}

/** The files of a certificate, with those of its issuers appended. */
function install(names: string, key = names.split(" ")[0]): void {
  writeFileSync(at("now.key"), read(`${key}.key`));
  writeFileSync(at("now.pem"), names.split(" ").map((name) => read(`${name}.pem`)).join(""));
}

function nameAt(port: number): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const socket = connect({ port, host: "127.0.0.1", rejectUnauthorized: false }, () => {
      resolve(socket.getPeerCertificate().subject.CN);
      socket.destroy();
    }).on("error", reject);
  });
}

async function problemsOf({ httpPort }: Server): Promise<string> {
  const { problems } = (await ask(httpPort, "/cluster")).json as {
    problems: Record<string, string>[];
  };
  return problems.map(({ code, message }) => `${code}: ${message}`).filter((each) =>
    each.startsWith("certificate")
  ).join("\n");
}

beforeAll(() => {
  if (!hasProgram("openssl")) return;
  writeFileSync(at("index"), "");
  writeFileSync(
    at("ca.cnf"),
    "[ca]\ndefault_ca=d\n[d]\ndatabase=index\nrand_serial=yes\nnew_certs_dir=.\n" +
      "default_md=sha256\npolicy=p\n[p]\ncommonName=supplied\n",
  );
  make("root", "root", AUTHORITY, [-1, 90], "rsa:2048");
  make("other", "other", AUTHORITY);
  make("middle", "root", AUTHORITY, [-1, 90], "ec -pkeyopt ec_paramgen_curve:P-384");
  make("stale", "root", AUTHORITY, [-9, -1]);
  make("good", "root");
  make("below", "middle", "extendedKeyUsage=serverAuth,clientAuth");
  make("orphan", "stale");
  make("foreign", "other");
  make("expired", "root", "", [-9, -1]);
  make("future", "root", "", [1, 90]);
  make("server", "root", "extendedKeyUsage=serverAuth");
  make("client", "root", "extendedKeyUsage=clientAuth");
  make("unsigning", "root", "keyUsage=keyAgreement");
  make("weak", "root", "", [-1, 90], "rsa:1024");
  writeFileSync(at("cut.pem"), read("middle.pem").slice(0, 300));
});

afterAll(cleanupAll);

const REJECTED = [
  ["expired", /has expired/],
  ["future", /not valid before/],
  ["foreign", /ends at the issuer CN=other/],
  ["below", /ends at the issuer CN=middle/],
  ["orphan stale", /issuer CN=stale has expired/],
  ["below cut", /cut off/],
  ["server", /lacks clientAuth/],
  ["client", /lacks serverAuth/],
  ["unsigning", /lacks digitalSignature/],
  ["weak", /1024 bits/],
] as const;

for (const { runtime, isMissing, title } of TURNS) {
  testWhere(!isMissing && hasProgram("openssl"), "openssl and the runtime")(
    `only a valid certificate replaces a valid one: ${title}`,
    async () => {
      install("server");
      const port = await freePort();
      const server = await startBalsa({
        runtime,
        args: ["--tls-port", `${port}`, "--tls-auth-clients", "no", "--tls-peers", "required"],
        env: {
          BALSA_TLS_CERT_FILE: at("now.pem"),
          BALSA_TLS_KEY_FILE: at("now.key"),
          BALSA_TLS_CA_CERT_FILE: at("root.pem"),
        },
      });
      const reloadUntil = async (problems: RegExp) => {
        process.kill(server.pid, "SIGHUP");
        await until(async () => problems.test(await problemsOf(server)), `${problems}`, 30_000);
      };
      expect(server.output()).toInclude("lacks clientAuth");
      await reloadUntil(/^certificate_invalid: .*lacks clientAuth/);
      await until(() => server.output().includes("certificate is unchanged"), "the reload");
      install("good");
      await reloadUntil(/^$/);
      for (const [names, reason] of REJECTED) {
        install(names);
        await reloadUntil(new RegExp(`^certificate_rejected: .*${reason.source}`));
        expect(await nameAt(port)).toBe("good");
      }
      install("below middle", "good");
      await reloadUntil(/key is not that/);
      install("below middle");
      await reloadUntil(/^$/);
      expect(await nameAt(port)).toBe("below");
      expect((await server.stop()).code).toBe(0);
    },
  );
}
