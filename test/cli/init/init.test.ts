import { afterAll, expect, test } from "bun:test";
import { X509Certificate } from "node:crypto";
import { existsSync, readdirSync, readFileSync, renameSync, statSync } from "node:fs";
import { join } from "node:path";
import { STATUS_FLAGS } from "../../../cli/admin/flags.ts";
import { parseClientCommandLine } from "../../../cli/client_command_line.ts";
import { parseCommandLine } from "../../../cli/flags.ts";
import { init } from "../../../cli/init/init.ts";
import { configureNode } from "../../../cli/serve/configure_node.ts";
import { SERVE_FLAGS } from "../../../cli/serve/flags.ts";
import { cleanupAll, scratchDirectory } from "../../system/harness.ts";
import { runBalsa } from "../run_balsa.ts";

afterAll(cleanupAll);

test("each folder has all that its node needs, wherever it is copied", async () => {
  const [out, folder] = [scratchDirectory(), join(scratchDirectory(), "a copy")];
  const args = ["--nodes", "10.0.0.1, DB.internal,[fd00::3]", "--out", out];
  const { code, stdout } = await runBalsa(["init", ...args]);
  expect(code).toBe(0);
  expect(readdirSync(out).sort()).toEqual(["10.0.0.1", "certs", "db.internal", "fd00--3"]);
  await expect(init(args)).rejects.toThrow("init overwrites nothing");
  renameSync(join(out, "fd00--3"), folder);
  expect(readdirSync(folder).sort())
    .toEqual(["balsa.conf", "balsa.env", "ca.pem", "fd00--3.key", "fd00--3.pem"]);
  for (const name of ["balsa.conf", "fd00--3.key"]) {
    expect(statSync(join(folder, name)).mode & 0o077).toBe(0);
  }
  const file = ["--config", join(folder, "balsa.conf")];
  const readFile = (path: string) => readFileSync(path);
  const { settings } = parseCommandLine(SERVE_FLAGS, { args: file, readFile });
  const { config, warnings } = await configureNode(settings, { environment: {} });
  expect(warnings).toEqual([]);
  expect(config).toMatchObject({
    port: "off",
    httpPort: "off",
    bootstrapExpect: 3,
    advertise: "[fd00::3]",
    join: ["10.0.0.1:16379", "db.internal:16379", "[fd00::3]:16379"],
    tls: { peers: "required" },
  });
  expect(new X509Certificate(readFile(config.tls!.certFile)).checkIP("fd00::3")).toBeDefined();
  expect(stdout).not.toContain(config.password);
  expect((await parseClientCommandLine(STATUS_FLAGS, { args: file })).settings)
    .toMatchObject({ tls: true, password: config.password, cacert: join(folder, "ca.pem") });
});

test.each([
  ["a,b,A", "has a twice"],
  ["a:6379,b,c", "has a port"],
  ["0.0.0.0,b,c", "not the address of a machine"],
  ["10.0.0.300,b,c", "not the address of a machine"],
  ["../a,b,c", "not a host name"],
  ["localhost,b,c", "cannot reach localhost"],
  ["certs,b,c", "reserved"],
  [",", "1 to 9"],
])("--nodes %s is refused before anything is written", async (nodes, message) => {
  const out = join(scratchDirectory(), "out");
  await expect(init(["--nodes", nodes, "--out", out])).rejects.toThrow(message);
  expect(existsSync(out)).toBe(false);
});
