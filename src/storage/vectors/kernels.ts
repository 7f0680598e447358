import { asBuffer, type Buffer } from "../../base/bytes.ts";
import { compileModule } from "../../base/wasm_module.ts";
import simd from "./wasm/kernels_wasm.json" with { type: "json" };
import scalar from "./wasm/scalar_kernels_wasm.json" with { type: "json" };

/** The maximum number of components in a vector. */
export const DIMENSIONS_MAX = 32_768;

const WASM_PAGE_BYTES = 65_536;
/** The size of each operand area: for the longest vector, or a page of short ones. */
const AREA_BYTES = 4 * DIMENSIONS_MAX + WASM_PAGE_BYTES;

/** Takes two offsets in `memory`, and the number of floats. */
type Kernel = (a: number, b: number, count: number) => number;

/** The functions of wasm/kernels.c, and their memory. Its content is valid until the next use. */
export interface Kernels {
  readonly dot: Kernel;
  readonly squaredDistance: Kernel;
  /**
   * Finds the codes of a block whose bound on the distance is at most `limit`, and returns their
   * number. For each, it writes two numbers at `foundAt`: the offset of its id, and the bound.
   */
  readonly bounds: (
    queryAt: number,
    blockAt: number,
    bytes: number,
    limit: number,
    foundAt: number,
  ) => number;
  /** The area for the results of `bounds`. */
  readonly found: Float64Array;
  readonly memory: Buffer;
  readonly view: DataView;
  /** The offsets of the areas for the query, and for stored vectors. */
  readonly queryAt: number;
  readonly storedAt: number;
}

let loadedKernels: Kernels | undefined;

/** Returns the kernels. The first call compiles them. */
export function kernels(): Kernels {
  return loadedKernels ??= load();
}

/**
 * Falls back to scalar code, because Bun has no SIMD on an x64 CPU without AVX. Both modules return
 * identical results.
 */
function compileKernels(): WebAssembly.Module {
  try {
    return compileModule(simd);
  } catch (error) {
    if (!(error instanceof WebAssembly.CompileError)) throw error;
    return compileModule(scalar);
  }
}

function load(): Kernels {
  const { exports } = new WebAssembly.Instance(compileKernels());
  const memory = exports.memory as WebAssembly.Memory;
  // `grow` returns the former number of pages, which is where the new area begins.
  const foundAt = memory.grow(1) * WASM_PAGE_BYTES;
  const queryAt = memory.grow(Math.ceil(2 * AREA_BYTES / WASM_PAGE_BYTES)) * WASM_PAGE_BYTES;
  return {
    dot: exports.dot as Kernel,
    squaredDistance: exports.squaredDistance as Kernel,
    bounds: exports.bounds as Kernels["bounds"],
    found: new Float64Array(memory.buffer, foundAt, WASM_PAGE_BYTES / 8),
    memory: asBuffer(new Uint8Array(memory.buffer)),
    view: new DataView(memory.buffer),
    queryAt,
    storedAt: queryAt + AREA_BYTES,
  };
}
