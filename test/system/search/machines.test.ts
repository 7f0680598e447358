// Nodes on a CPU without AVX, where Bun has no SIMD in WebAssembly, and without WebAssembly.
import { afterAll, expect, test } from "bun:test";
import { testWhere } from "../../machine.ts";
import { expectSameVectorResults, UNREPLACED } from "../../machines/workloads.ts";
import * as harness from "../harness.ts";

afterAll(harness.cleanupAll);

const QEMU = "qemu-x86_64-static";
const LONG = 240_000;

testWhere(process.arch === "x64" && harness.hasProgram(QEMU), `x64 and ${QEMU}`)(
  "a node without AVX finds the same vectors, with the same distances",
  async () => {
    const native = await harness.startBalsa();
    const old = await harness.startBalsa({ wrapper: [QEMU, "-cpu", "Nehalem"], env: UNREPLACED });
    await expectSameVectorResults([native.port, old.port], [native.port, old.port]);
  },
  LONG,
);

test("a runtime without WebAssembly is refused at the start", async () => {
  const serve = [...harness.balsaCommand("bun")!, "serve", "--data", harness.scratchDirectory()];
  const ports = ["--port", "0", "--http-port", "0", "--peer-port", "0"];
  const words = ["env", "BUN_JSC_useWasm=0", ...serve, ...ports];
  expect(await harness.runToEnd(words, "", 30_000))
    .toMatchObject({ code: 2, output: expect.stringContaining("WebAssembly is turned off") });
}, LONG);
