// What Balsa assumes of each runtime's sockets, TLS, files, threads and SQLite. The other files of
// this folder have the claims. BALSA_TEST_DENO=FILE checks them on another Deno.
import { afterAll, beforeAll, expect } from "bun:test";
import { join } from "node:path";
import process from "node:process";
import { SCRIPT_TURNS, testWhere } from "../../machine.ts";
import { cleanupAll, hasProgram, launch, scratchDirectory } from "../../system/harness.ts";
import { makeCertificates } from "./certificates.ts";

const folder = scratchDirectory();
const canRun = process.platform === "linux" && hasProgram("openssl");

beforeAll(() => canRun && makeCertificates(folder));
afterAll(cleanupAll);

for (const { runtime, script, isMissing, title } of SCRIPT_TURNS) {
  const program = (runtime === "deno" && process.env.BALSA_TEST_DENO) || script[0];
  for (const subject of ["trust", "streams", "files", "retries"]) {
    const test = testWhere(canRun && !isMissing, "Linux, openssl and the runtime");
    test(`${subject} on ${title}`, async () => {
      const words = [
        program,
        ...script.slice(1),
        join(import.meta.dirname!, `${subject}.ts`),
        folder,
      ];
      const run = launch(words, "", {
        SSL_CERT_FILE: join(folder, "system.pem"),
        NODE_EXTRA_CA_CERTS: join(folder, "ca.pem"),
        DENO_CERT: join(folder, "ca.pem"),
        NODE_OPTIONS: "--max-semi-space-size=4",
        DENO_V8_FLAGS: "--expose-gc,--max-semi-space-size=4",
      });
      const { code } = await run.server.exited;
      expect(run.output().trim().split("\n").filter((line) => !line.startsWith("ok ")))
        .toEqual(["end"]);
      expect(code).toBe(0);
    }, 400_000);
  }
}
