import { assert } from "../base/assert.ts";
import type { Bytes } from "../base/bytes.ts";
import { uint32Bytes } from "../base/fixed_integers.ts";
import {
  LEGACY_REDIS_VERSION,
  LEGACY_SCRIPT_UNITS_MAX,
  REDIS_VERSION,
  SCRIPT_IMAGES_BYTES_MAX,
  SCRIPT_INSTANCE_BYTES_KEPT,
} from "../constants.ts";
import { OldestKeys } from "../base/oldest_keys.ts";
import {
  CallError,
  countingOf,
  imageBytes,
  imageOf,
  LuaInstance,
  type ScriptHost,
  type ScriptImage,
} from "./lua_instance.ts";

/** Smaller images hardly affect the size of an instance. */
const SMALL_IMAGE_BYTES = 64 * 1024;

/** The result of a run. `wasm/values.h` describes the format of `bytes`. */
export interface ScriptOutcome {
  /**
   * "done": with the returned value. "failed": with the error and its position. "error": Lua itself
   * could not continue. "exhausted": the script was stopped, with the same data as "failed".
   * "uncompiled": a library does not compile.
   */
  readonly kind: "done" | "failed" | "error" | "exhausted" | "uncompiled";
  readonly bytes: Bytes;
  /** The work units used. Absent if the run exhausted its limit, or Lua could not count. */
  readonly units?: number;
}

/** A script, or a library of functions. */
export interface LuaSource {
  /** Unique for each kind and text. */
  readonly id: string;
  readonly kind: "script" | "library";
  readonly text: Bytes;
  /**
   * The Lua of earlier versions of the state machine. "32-bit": `long` and `size_t` have 32 bits.
   * "Redis 7.0": it also lacks `server`, `os` and the later options of cjson.
   */
  readonly legacy?: "32-bit" | "Redis 7.0";
}

/**
 * Runs scripts. Each run starts from a copy of the memory that was taken after compiling. So the
 * result of a run depends only on the script, its inputs and the replies that it receives.
 */
export class LuaEngine {
  /** Called before Lua allocates more memory. Returns false if the process is out of memory. */
  onAllocate: (bytes: number) => boolean = () => true;
  readonly #unitsMax: number;
  #instance: LuaInstance | undefined;
  /** The initial memory of Lua without a script. */
  readonly #freshImages = new Map<string, ScriptImage>();
  /** The memory after compiling, by script, least recently used first. */
  readonly #images = new Map<string, ScriptImage>();
  #oldest = new OldestKeys(this.#images);
  #imagesBytes = 0;
  /** The most recently used image, which is the last entry of `#images`. */
  #latestImage: ScriptImage | undefined;
  /** The heap size of the largest cached image, accurate to SMALL_IMAGE_BYTES. */
  #largestBytes = 0;

  /** `unitsMax`: the limit for compiling. */
  constructor(unitsMax = LEGACY_SCRIPT_UNITS_MAX) {
    this.#unitsMax = unitsMax;
  }

  /** The memory of Lua and of the compiled scripts. */
  get memoryBytes(): number {
    return (this.#instance?.memoryBytes ?? 0) + this.#imagesBytes;
  }

  /** Evicts all compiled scripts. This is safe during a run, which no longer needs its image. */
  dropImages(): void {
    this.#images.clear();
    this.#oldest = new OldestKeys(this.#images);
    this.#imagesBytes = 0;
    this.#latestImage = undefined;
    this.#largestBytes = 0;
    if (this.memoryBytes > SCRIPT_INSTANCE_BYTES_KEPT) this.#instance = undefined;
  }

  /**
   * Compiles a script. For a library, the outcome has its functions or the error. `onHeap` is
   * called before the heap grows, with the same sizes on every node, and may throw.
   */
  compile(source: LuaSource, onHeap?: (heapBytes: number) => void): ScriptOutcome {
    return this.#withInstance((instance) => {
      instance.onCompilerHeap = onHeap;
      const empty = this.#freshImage(source);
      instance.restore(empty);
      instance.lua.set_budget(this.#unitsMax, /* counting */ 0);
      if (!instance.write(source.text)) return NO_SPACE;
      const { length } = source.text;
      const { lua } = instance;
      const status = source.kind === "script" ? lua.load(length) : lua.load_library(length);
      const outcome = outcomeOf(instance, status, this.#unitsMax);
      if (status === 0) {
        this.#makeSpace(instance.state.length - empty.fresh.length);
        this.#cacheImage(imageName(source.id, source), imageOf(empty.fresh, instance.state));
      }
      return outcome;
    });
  }

  /**
   * Runs a script, and compiles it if needed. `functionName`: the function to call in a library.
   */
  run(
    source: LuaSource,
    keys: readonly Bytes[],
    args: readonly Bytes[],
    host: ScriptHost,
    functionName?: Bytes,
  ): ScriptOutcome {
    if (!this.#images.has(imageName(source.id, source))) {
      const outcome = this.compile(source);
      if (outcome.kind !== "done") return outcome;
    }
    return this.#withInstance((instance) => {
      instance.restore(this.#useImage(imageName(source.id, source)));
      instance.lua.set_budget(host.unitsMax, countingOf(host));
      if (host.limitsNesting) instance.lua.limit_nesting(NESTING_MAX);
      instance.host = host;
      const input = keys.concat(args);
      if (functionName !== undefined) input.unshift(functionName);
      if (!instance.writeSized(input)) return NO_SPACE;
      const { lua } = instance;
      const status = functionName === undefined
        ? lua.run(keys.length, args.length)
        : lua.run_function(keys.length, args.length);
      return outcomeOf(instance, status, host.unitsMax);
    });
  }

  /**
   * Runs a function with the Lua instance, which is created if needed. An instance that failed or
   * has grown too large is dropped.
   */
  #withInstance(run: (instance: LuaInstance) => ScriptOutcome): ScriptOutcome {
    const instance = this.#instance ??= new LuaInstance(this.#makeSpace.bind(this));
    // The instance is stored again only after a run that has not thrown.
    this.#instance = undefined;
    let outcome: ScriptOutcome;
    try {
      outcome = run(instance);
    } catch (error) {
      if (error instanceof CallError) throw error.cause;
      if (!isStackOverflow(error)) throw error;
      return STACK_OVERFLOW;
    }
    instance.host = instance.onCompilerHeap = undefined;
    const spareBytes = instance.memoryBytes - this.#largestBytes;
    if (spareBytes <= SCRIPT_INSTANCE_BYTES_KEPT) this.#instance = instance;
    return outcome;
  }

  #makeSpace(bytes: number): void {
    if (this.onAllocate(bytes) || this.#images.size === 0) return;
    this.dropImages();
    // Call again, because only a garbage collection frees the dropped images.
    this.onAllocate(bytes);
  }

  #freshImage(source: LuaSource): ScriptImage {
    const name = imageName(source.kind, source);
    const known = this.#freshImages.get(name);
    if (known !== undefined) return known;
    const instance = new LuaInstance();
    instance.lua.set_budget(this.#unitsMax, /* counting */ 0);
    const hasOldApi = source.legacy === "Redis 7.0";
    const version = hasOldApi ? LEGACY_REDIS_VERSION : REDIS_VERSION;
    const [major, minor, patch] = version.split(".").map(Number);
    instance.write(version + "\0");
    const status = instance.lua.boot(
      /* isForFunctions */ Number(source.kind === "library"),
      /* versionNumber */ (major << 16) | (minor << 8) | patch,
      /* hasApi8 */ Number(!hasOldApi),
      /* isWide */ Number(source.legacy === undefined),
    );
    assert(status === 0, "Lua starts");
    const image = imageOf(instance.state.slice(), instance.state);
    this.#freshImages.set(name, image);
    return image;
  }

  #useImage(id: string): ScriptImage {
    const image = this.#images.get(id)!;
    if (image === this.#latestImage) return image;
    // Move the script to the end, as the most recently used one. Store a copy, because `#oldest`
    // recognizes a moved entry by its new value.
    this.#latestImage = { ...image };
    this.#images.delete(id);
    this.#images.set(id, this.#latestImage);
    return image;
  }

  #cacheImage(id: string, image: ScriptImage): void {
    if (this.#images.has(id)) this.#evictImage(id);
    this.#images.set(id, image);
    this.#latestImage = image;
    this.#imagesBytes += imageBytes(image);
    this.#largestBytes = Math.max(this.#largestBytes, image.tail.length);
    while (this.#imagesBytes > SCRIPT_IMAGES_BYTES_MAX && this.#images.size > 1) {
      this.#evictImage(this.#oldest.first()!);
    }
  }

  #evictImage(id: string): void {
    const image = this.#images.get(id)!;
    this.#images.delete(id);
    this.#imagesBytes -= imageBytes(image);
    if (image.tail.length < Math.max(this.#largestBytes, SMALL_IMAGE_BYTES)) return;
    this.#largestBytes = 0;
    for (const { tail } of this.#images.values()) {
      this.#largestBytes = Math.max(this.#largestBytes, tail.length);
    }
  }
}

function imageName(name: string, { legacy }: LuaSource): string {
  return legacy === undefined ? name : `${name} ${legacy}`;
}

/** `status` is 0 if Lua succeeded, 1 if the script failed, and 2 if a library does not compile. */
function outcomeOf(instance: LuaInstance, status: number, unitsMax: number): ScriptOutcome {
  const bytes = instance.read();
  const isExhausted = instance.lua.is_exhausted() !== 0;
  const units = isExhausted ? undefined : unitsMax - instance.lua.budget_left();
  if (status === 0) return { kind: "done", bytes, units };
  if (isExhausted) return { kind: "exhausted", bytes };
  if (status === 2) return { kind: "uncompiled", bytes, units };
  return { kind: status === 1 ? "failed" : "error", bytes, units };
}

/** Returns a string preceded by its length in 32 bits, little-endian. */
export function withLengthPrefix(bytes: Bytes): Bytes {
  return uint32(bytes.length) + bytes;
}

/** Encodes a number in 32 bits, little-endian. */
export function uint32(value: number): Bytes {
  return value < SMALL_UINT32S.length ? SMALL_UINT32S[value] : uint32Bytes(value);
}

const SMALL_UINT32S = Array.from({ length: 1024 }, (_, value) => uint32Bytes(value));

function errorOutcome(text: Bytes): ScriptOutcome {
  return { kind: "error", bytes: "-" + withLengthPrefix(text) };
}

/**
 * The default limit of cjson. On top of Lua's 200 nested C calls, V8's stack holds only a few
 * thousand levels.
 */
const NESTING_MAX = 1000;

const NO_SPACE = errorOutcome("not enough memory");
const STACK_OVERFLOW = errorOutcome("stack overflow");

/** Whether the error means a stack overflow, in the engine or in the WebAssembly module. */
function isStackOverflow(error: unknown): boolean {
  if (error instanceof RangeError) return /call stack/i.test(error.message);
  return error instanceof WebAssembly.RuntimeError;
}
