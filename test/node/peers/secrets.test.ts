import { expect, test } from "bun:test";
import { PeerSecrets } from "../../../src/node/peers/secrets.ts";
import type { ServeConfig } from "../../../src/server/config.ts";
import { SYSTEM_DISK } from "../../../src/storage/disk.ts";
import { scratchDirectory } from "../../system/harness.ts";

function offered(settings: object, mayBeOld = false): readonly string[] {
  const config = { clusterSecrets: [""], password: "", token: "", port: 6379, ...settings };
  return new PeerSecrets({
    config: config as unknown as ServeConfig,
    disk: SYSTEM_DISK,
    directory: scratchDirectory(),
    mayBeOld: () => mayBeOld,
  }).secretsToOffer();
}

test("a peer needs no proof only where a client needs none", () => {
  const tls = { port: 6380, authClients: "yes", peers: "off" };
  expect(offered({})).toEqual([""]);
  expect(offered({ tls })).toEqual([""]);
  expect(offered({ port: "off", tls: { ...tls, authClients: "optional" } })).toEqual([""]);
  // Only a Unix socket, or only clients with a certificate.
  expect(offered({ port: "off" })).toEqual([]);
  expect(offered({ port: "off", tls })).toEqual([]);
  expect(offered({ port: "off", tls: { ...tls, peers: "required" } })).toEqual([""]);
});

test("a cluster secret replaces the password, which an empty old secret still admits", () => {
  const password = { password: "p", token: "p" };
  expect(offered({ ...password, clusterSecrets: ["s"] })).toEqual(["s"]);
  expect(offered({ ...password, clusterSecrets: ["s", ""] })).toEqual(["s", ...offered(password)]);
});

test("a peer that may run 0.9.0 is offered the secret of that release first", () => {
  expect(offered({ password: "p" }, true)).toEqual(["", ...offered({ password: "p" })]);
});
