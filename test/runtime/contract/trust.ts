// Whom each side of a TLS connection accepts.
import { deepEqual, equal, match, notEqual, ok } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { execFile } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { existsSync, rmSync } from "node:fs";
import type { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { rootCertificates } from "node:tls";
import { RUNTIME_NAME } from "../../../src/runtime/runtime.ts";
import { distrustReason } from "../../../src/sockets/deno_trust.ts";
import { connectTls, runtimeDefectOf } from "../../../src/sockets/tls.ts";
import type { TlsClientOptions, TlsMaterial } from "../../../src/sockets/types.ts";
import { ALGORITHMS } from "./certificates.ts";
import { claim, closed, end, filesOf, pathOf, pem, serveTls } from "./support.ts";

const UNTRUSTED = ["of-other", "unsigned", "unsigned-plain", "unsigned-chain", "expired"];
const ANSWER = "HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n";
const ca = pem("ca");

async function serve(files: Partial<TlsMaterial>) {
  const received: string[] = [];
  const served = await serveTls(files, (socket) => {
    socket.on("data", (chunk) => {
      received.push(String(chunk));
      socket.write(ANSWER);
      socket.end();
    });
  });
  return { ...served, received };
}

/** A client writes before its handshake. Returns whether that arrived, and each side's reason. */
async function meet(server: Partial<TlsMaterial>, client: TlsClientOptions = {}) {
  const { port, close, received, refusals } = await serve(server);
  const socket = connectTls({ host: "localhost", port, ca, ...client }, 30_000);
  let error = "";
  socket.on("error", ({ message }) => error = message);
  socket.on("data", () => {});
  socket.write("password");
  await closed(socket);
  await sleep(30);
  close();
  return { arrived: received.length > 0, error, refusal: [...refusals].join() };
}

const ACCEPTED = { arrived: true, error: "", refusal: "" };
const authorities = { "of-ca": "ca", chained: "ca", pinned: "pinned" };
const trusted = Object.keys(ALGORITHMS).map((name) => [name, `${name}-ca`]);
for (const [name, issuer] of [...Object.entries(authorities), ...trusted]) {
  await claim(`both sides accept ${name}`, async () => {
    const files = { ...filesOf(name), ca: pem(issuer) };
    deepEqual(await meet({ ...files, authClients: "yes" }, files), ACCEPTED);
  });
}

// The certificate "expired" ends in the second in which it was made.
await sleep(
  Math.max(0, Date.parse(new X509Certificate(pem("expired")).validTo) + 2000 - Date.now()),
);
for (const name of UNTRUSTED) {
  await claim(`nothing is sent to a server with ${name}`, async () => {
    for (const client of [{}, { verifies: "authority" }, { ca: undefined }] as const) {
      for (const maxVersion of ["TLSv1.2", "TLSv1.3"] as const) {
        const { arrived, error } = await meet(filesOf(name), { ...client, policy: { maxVersion } });
        equal(arrived, false);
        match(error, /certificate|signature/i);
      }
    }
  });
  await claim(`a client with ${name} is refused with a reason`, async () => {
    for (const authClients of ["yes", "optional"] as const) {
      const { arrived, refusal } = await meet({ ca, authClients }, filesOf(name));
      equal(arrived, false);
      match(refusal, /certificate/i);
    }
  });
}

await claim("fetch, which S3 uses, sends only to a verified server", async () => {
  // The valid one is last, as the servers of one process can resume each other's sessions.
  for (const name of [...UNTRUSTED, "elsewhere", "of-ca"]) {
    const { port, close, received } = await serve(filesOf(name));
    await fetch(`https://localhost:${port}/`).catch(() => {});
    close();
    equal(received.length > 0, name === "of-ca", name);
  }
});

await claim("a client checks the name, unless it is asked not to", async () => {
  equal((await meet(filesOf("elsewhere"))).arrived, false);
  deepEqual(await meet(filesOf("elsewhere"), { verifies: "authority" }), ACCEPTED);
  deepEqual(await meet(filesOf("elsewhere"), { servername: "elsewhere.invalid" }), ACCEPTED);
  deepEqual(await meet(filesOf("unsigned-plain"), { verifies: "nothing" }), ACCEPTED);
});

await claim("without a CA file, the system's CAs and added ones are trusted", async () => {
  deepEqual(await meet(filesOf("of-system"), { ca: undefined }), ACCEPTED);
  deepEqual(await meet(filesOf("of-ca"), { ca: undefined }), ACCEPTED);
  equal((await meet(filesOf("of-system"))).arrived, false);
});

await claim("a client without a certificate is served only if that is optional", async () => {
  equal((await meet({ ca, authClients: "yes" })).arrived, false);
  deepEqual(await meet({ ca, authClients: "optional" }), ACCEPTED);
});

await claim("X.509 version 1 is accepted, or on Deno named as the cause", async () => {
  const asClient = await meet({ ca, authClients: "yes" }, filesOf("plain"));
  const asServer = await meet(filesOf("plain"));
  if (RUNTIME_NAME !== "deno") return deepEqual([asClient, asServer], [ACCEPTED, ACCEPTED]);
  match(asClient.refusal, /version 1.*-extfile/);
  match(asServer.error, /version 1.*-extfile/);
  // Deno would take it from a server that does not have its key.
  equal((await meet({ ...filesOf("of-other"), cert: pem("plain") })).arrived, false);
});

await claim("another encoding of a valid certificate is refused", () => {
  const { raw } = new X509Certificate(pem("of-ca"));
  const reasonFor = (...parts: Uint8Array[]) => {
    const _handle = { getPeerCertificateChain: () => ({ certificates: [Buffer.concat(parts)] }) };
    return distrustReason(
      { _handle } as unknown as Socket,
      [new X509Certificate(ca)],
      "serverAuth",
    );
  };
  equal(reasonFor(raw), undefined);
  notEqual(reasonFor(raw, Uint8Array.of(0)), undefined);
  notEqual(reasonFor(Uint8Array.of(0x30, 0x83, 0), raw.subarray(2)), undefined);
});

await claim("a large CA file completes the chain, and locks nobody out in silence", async () => {
  const bundle = Buffer.from([...rootCertificates, pem("middle"), ca].join("\n"));
  const files = { ...filesOf("of-middle"), ca: bundle };
  deepEqual(await meet(files), ACCEPTED);
  equal(runtimeDefectOf({ ...files, authClients: "no" }, false), undefined);
  const asking = { ...files, authClients: "yes" } as const;
  const { arrived } = await meet(asking, filesOf("of-ca"));
  equal(arrived, runtimeDefectOf(asking, false) === undefined);
});

for (const version of ["-tls1_2", "-tls1_3"]) {
  await claim(
    `a resumed session admits no client that a new one would not: ${version}`,
    async () => {
      const session = pathOf("session");
      const isServed = (port: number, words: string) =>
        new Promise((resolve) => {
          const all = `s_client -connect 127.0.0.1:${port} -quiet ${version} ${words}`.split(" ");
          execFile("openssl", all, (_error, output) => resolve(output.includes("204")))
            .stdin!.on("error", () => {}).end("password");
        });
      const begin = (port: number, name: string) => {
        rmSync(session, { force: true });
        const files = `-cert ${pathOf(`${name}.pem`)} -key ${pathOf(`${name}.key`)}`;
        return isServed(port, `${files} -sess_out ${session}`);
      };
      const resume = (port: number) => existsSync(session) && isServed(port, `-sess_in ${session}`);
      const { port, server, material } = await serve({ ca, authClients: "yes" });
      ok(await begin(port, "of-ca"));
      ok(await resume(port), "a valid session is resumed");
      server.renew({ ...material, ca: pem("other") });
      ok(!await resume(port), "after its CA was dropped");
      ok(!await begin(port, "of-ca") && !await resume(port), "after a refusal");
      ok(await begin((await serve({})).port, "of-ca"));
      ok(!await resume(port), "from a port that asks for no certificate");
    },
  );
}
end();
