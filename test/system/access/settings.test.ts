// Settings that restrict, and secrets at the start, on each runtime.
import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import { parseCommandLine } from "../../../cli/flags.ts";
import { SERVE_FLAGS } from "../../../cli/serve/flags.ts";
import { describeWith, testWhere, TURNS } from "../../machine.ts";
import {
  balsaCommand,
  DEFAULT_RUNTIME,
  freePort,
  runToEnd,
  scratchDirectory,
  startBalsa,
  until,
} from "../harness.ts";
import { RespClient } from "../resp_client.ts";
import { Listeners } from "../ways_in.ts";

const hasIpv6 = Object.values(networkInterfaces()).flat().some((each) => each?.address === "::1");

function fileWith(text: string): string {
  const path = join(scratchDirectory(), "secret");
  writeFileSync(path, text);
  return path;
}

for (const turn of TURNS) {
  describeWith("openssl")("a node", () => {
    const { runtime } = turn;
    testWhere(
      !turn.isMissing && process.platform === "linux",
      `${runtime} and Linux`,
    )(
      `${runtime} enforces restrictions or does not start, and hides secrets`,
      async () => {
        const { args, ports } = await Listeners.make();
        const refused = {
          "--tls-protocols=TLSv1.1": true,
          "--tls-ciphers=ECDHE+AESGCM": runtime === "deno",
          "--tls-ciphersuites=TLS_AES_256_GCM_SHA384": runtime !== "node",
        };
        for (const [flag] of Object.entries(refused).filter(([, isRefused]) => isRefused)) {
          await expect(startBalsa({ runtime, args: [...args, flag] })).rejects
            .toThrow("cannot be enforced");
        }
        // The executable may have been built with Deno.
        const choosesCiphers = runtime === "bun" || runtime === "node";
        const node = await startBalsa({
          runtime,
          args: [
            ...args,
            "--bind",
            "127.0.0.1",
            "-::*",
            "--tls-protocols",
            "TLSv1.2",
            ...choosesCiphers ? ["--tls-ciphers", "ECDHE+AESGCM"] : [],
            "--token=hidden-é",
            "--masterauth hidden-2",
            "--user",
            "ann",
            "on",
            ">hidden-3",
            "--maxclients",
            "77",
          ],
          env: { BALSA_PASSWORD_FILE: fileWith("from file\r\n") },
        });
        const line = readFileSync(`/proc/${node.pid}/cmdline`, "utf8");
        expect(line).not.toContain("hidden");
        expect(line).toMatch(/--maxclients.77/);
        const client = await RespClient.open(ports.tcp, hasIpv6 ? "::1" : "127.0.0.1");
        expect(await client.pipeline([["AUTH", "ann", "hidden-3"], ["AUTH", "from file"]])).toEqual(
          [
            "OK",
            "OK",
          ],
        );
        for (const port of Object.values(ports)) {
          await expect(RespClient.open(port, "127.0.0.2")).rejects.toThrow();
        }
        for (const port of [ports.tls, ports.https]) {
          const connects = async (...flags: string[]) =>
            /Cipher is \w/.test(
              (await runToEnd(["openssl", "s_client", "-connect", `127.0.0.1:${port}`, ...flags]))
                .output,
            );
          expect([
            await connects(),
            await connects("-tls1_3"),
            await connects("-cipher", "CHACHA20"),
          ])
            .toEqual([true, false, !choosesCiphers]);
        }
        await node.kill9();
      },
    );
  });
}

test("a file for a secret must have exactly one", () => {
  const read = (path: string) => () =>
    parseCommandLine(SERVE_FLAGS, { args: [], environment: { BALSA_TOKEN_FILE: path } });
  expect(read(fileWith("\n"))).toThrow("is empty");
  expect(read(fileWith("a\nb"))).toThrow("several lines");
  expect(read(join(scratchDirectory(), "none"))).toThrow("BALSA_TOKEN_FILE");
});

test("health reports shards that disable different commands, without their new names", async () => {
  const peerPort = await freePort();
  const nodes = await Promise.all([
    startBalsa({ args: ["--rename-command", "KEYS", "hidden"] }),
    startBalsa({ args: ["--future-shard", "--peer-port", `${peerPort}`] }),
  ]);
  const client = await RespClient.open(nodes[0].port);
  await runToEnd([
    ...balsaCommand(DEFAULT_RUNTIME)!,
    "shard",
    "add",
    `127.0.0.1:${peerPort}`,
    "-p",
    `${nodes[0].port}`,
  ]);
  const status = async () => `${await client.command("RAFT.CLUSTER", "STATUS")}`;
  await until(
    async () => /shard_flags_differ.*--rename-command.*keys/.test(await status()),
    "the problem",
  );
  expect(await status()).not.toContain("hidden");
  await Promise.all(nodes.map((node) => node.kill9()));
});
