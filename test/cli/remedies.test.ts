import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { SERVE_FLAG_GROUPS, SERVE_FLAGS } from "../../cli/serve/flags.ts";
import { freePort } from "../system/harness.ts";
import { withDirectory } from "./dev/run_dev.ts";
import { runBalsa, startBalsa, startNode } from "./run_balsa.ts";

describe("with a running node", () => {
  let server: Awaited<ReturnType<typeof startNode>>;
  beforeAll(async () => {
    server = await startNode(["--password", "secret"]);
  });
  afterAll(() => server.dispose());

  test("--tls to a plain port names the remedy", async () => {
    const flags = ["--tls", "-p", `${server.respPort}`];
    for (const args of [["cli", ...flags, "PING"], ["status", ...flags]]) {
      const { code, stderr } = await runBalsa(args);
      expect(stderr).toContain("If this is a plain port, omit --tls");
      expect(code).toBe(1);
    }
  });

  test("an HTTP port names the RESP port", async () => {
    const { code, stderr } = await runBalsa(["status", "-p", `${server.httpPort}`]);
    expect(stderr).toContain("This is an HTTP port: connect to the server's --port");
    expect(code).toBe(1);
  });

  test("status without a password names the flag and the variable", async () => {
    const { code, stderr } = await runBalsa(["status", "-p", `${server.respPort}`]);
    expect(stderr).toMatch(/^NOAUTH .* -a, or set BALSA_PASSWORD/);
    expect(code).toBe(1);
  });

  test("--join with a RESP or HTTP port names the peer port", async () => {
    await withDirectory(async (directory) => {
      const targets = [server.respPort, server.httpPort].map((port) => `127.0.0.1:${port}`);
      const node = startBalsa([
        ...["--data", join(directory, "joining"), "--port", "0", "--http-port", "0"],
        ...["--join", targets.join(",")],
      ]);
      try {
        const log = await node.log("still looking for the cluster");
        expect(log.match(/--join takes the peer port/g)).toHaveLength(2);
      } finally {
        node.kill("SIGKILL");
        await node.ended;
      }
    });
  });

  test("the banner has the URL of the console", () => {
    expect(server.output).toContain(`console on http://127.0.0.1:${server.httpPort}/console\n`);
  });
});

test("a TLS port names the missing --tls, and then the missing --cacert", async () => {
  await withDirectory(async (directory) => {
    expect((await runBalsa(["certs", "--out", directory, "--host", "node"])).code).toBe(0);
    const port = `${await freePort()}`;
    const server = await startNode([
      ...["--tls-port", port],
      ...["--tls-cert-file", join(directory, "node.pem")],
      ...["--tls-key-file", join(directory, "node.key")],
    ]);
    try {
      const ping = (flags: string[]) => runBalsa(["cli", "-p", port, ...flags, "PING"]);
      expect((await ping([])).stderr).toContain("If this is a TLS port, add --tls");
      expect((await runBalsa(["cli", "-p", port, "SHUTDOWN"])).code).toBe(1);
      expect((await ping(["--tls"])).stderr).toContain("the server's CA with --cacert");
      expect((await ping(["--tls", "--cacert", join(directory, "ca.pem")])).stdout).toBe("PONG\n");
    } finally {
      await server.dispose();
    }
  });
});

test("SHUTDOWN closes the connection without a reply, which is not an error", async () => {
  const server = await startNode([]);
  try {
    const ran = await runBalsa(["cli", "-p", `${server.respPort}`, "SHUTDOWN"]);
    expect(ran).toMatchObject({ code: 0, stdout: "", stderr: "" });
  } finally {
    await server.dispose();
  }
});

test("the banner does not name a console that is off", async () => {
  const server = await startNode(["--console", "off"]);
  await server.dispose();
  expect(server.output).not.toContain("console");
});

test("a size with an unknown unit lists the units", async () => {
  const { code, stderr } = await runBalsa(["serve", "--maxmemory", "2gigs"]);
  expect(stderr).toMatch(/^balsa: --maxmemory: "2gigs" .* kb, mb or gb, such as 2gb\n$/);
  expect(code).toBe(2);
});

test("serve --help has each flag in exactly one group", async () => {
  const grouped: string[] = Object.values(SERVE_FLAG_GROUPS).flat();
  expect(grouped.sort()).toEqual(Object.keys(SERVE_FLAGS).sort());
  const { stdout } = await runBalsa(["serve", "--help"]);
  for (const [heading, [first]] of Object.entries(SERVE_FLAG_GROUPS)) {
    expect(stdout).toContain(`\n${heading}:\n      --${first} `);
  }
  expect(stdout).toMatch(/--durability disk\|memory .*\(disk\)\n[^]*Client connections:/);
});
