import { expect, test } from "bun:test";
import { compileModule } from "../../src/base/wasm_module.ts";
import simd from "../../src/storage/vectors/wasm/kernels_wasm.json" with { type: "json" };
import scalar from "../../src/storage/vectors/wasm/scalar_kernels_wasm.json" with { type: "json" };

const FLOATS = 4096;

function resultsOf(packed: typeof simd): number[] {
  const { exports } = new WebAssembly.Instance(compileModule(packed));
  const memory = exports.memory as WebAssembly.Memory;
  const start = memory.grow(1) * 65_536 + 1;
  const view = new DataView(memory.buffer);
  for (let i = 0; i < FLOATS; i++) {
    // The last half has subnormal products, and sums that overflow.
    const exponent = i < FLOATS / 2 ? i % 5 : i * 7 % 45 - 25;
    view.setFloat32(start + 4 * i, Math.sin(i) * 10 ** exponent, true);
  }
  return [exports.dot, exports.squaredDistance].flatMap((kernel) =>
    Array.from(
      { length: 3000 },
      (_, i) => (kernel as CallableFunction)(start + 4 * i, start + 4 * (i + 9), i % 300),
    )
  );
}

test("the modules with and without SIMD return the same bits, for each length", () => {
  const results = resultsOf(simd);
  expect(new Set(results).size).toBeGreaterThan(3000);
  expect(resultsOf(scalar)).toEqual(results);
});
