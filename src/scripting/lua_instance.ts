import { Buffer } from "node:buffer";
import { assert, AssertionError } from "../base/assert.ts";
import { type Bytes, type LatinBuffer, writeBytes } from "../base/bytes.ts";
import { sliceWord } from "../base/recent_words.ts";
import { LEGACY_SCRIPT_HEAP_BYTES_MAX } from "../constants.ts";
import { luaModule, sha1Hex } from "./lua_module.ts";

/** What a running script needs from the server. */
export interface ScriptHost {
  /** The limit for the run, see SCRIPT_UNITS_MAX. */
  readonly unitsMax: number;
  /** Extra units that the run may spend beyond `unitsMax`. A call may increase them. */
  readonly credit?: number;
  /** Whether the host's work for errors, hashes and the log counts too. */
  readonly countsHost?: boolean;
  /** Whether conversions of numbers, JSON and MessagePack count too. */
  readonly countsConversions?: boolean;
  /** Whether cjson and cmsgpack stop at a depth for which every runtime has enough stack. */
  readonly limitsNesting?: boolean;
  /** Called about every millisecond of the run. */
  working?(): void;
  /** Whether all work counts, as since version 2 of the state machine: see `wasm/build.sh`. */
  readonly countsAll: boolean;
  /**
   * Runs a command and returns its reply as described in `wasm/values.h`, with the types of RESP2
   * or RESP3.
   */
  call(argv: readonly Bytes[], protocol: 2 | 3): Bytes;
  /** Returns the text of a number that the script gives to a command. */
  numberText(value: number): Bytes;
  /** redis.acl_check_cmd; undefined for a command that does not exist. */
  mayCall(argv: readonly Bytes[]): boolean | "wrong arity" | undefined;
  /** redis.log. */
  log(level: number, text: Bytes): void;
  /** Whether the heap may grow to this size. Default: up to LEGACY_SCRIPT_HEAP_BYTES_MAX. */
  mayGrow?(heapBytes: number): boolean;
  /** Called before long arguments of a call are copied, with their size so far. It may throw. */
  willCopy?(bytes: number): void;
  /** The seed of math.random, a 32-bit integer. */
  seed(): number;
}

interface LuaExports {
  readonly memory: WebAssembly.Memory;
  readonly __indirect_function_table: WebAssembly.Table;
  readonly __stack_pointer: WebAssembly.Global;
  _initialize(): void;
  heap_end(): number;
  exchange_room(bytes: number): number;
  exchange(): number;
  exchange_used(): number;
  limit_nesting(levels: number): void;
  set_budget(units: number, counting: number): void;
  budget_left(): number;
  is_exhausted(): number;
  boot(isForFunctions: number, versionNumber: number, hasApi8: number, isWide: number): number;
  load(length: number): number;
  load_library(length: number): number;
  run(keys: number, args: number): number;
  run_function(keys: number, args: number): number;
}

/** Thrown through Lua's WebAssembly frames when Lua raises an error. */
const RAISED = { raised: true };

/** Thrown when the machine has no memory left for a script, so the script's result is unknown. */
class NoMemoryError extends Error {
  override name = "NoMemoryError";
}

/** Thrown when a command threw an error, which is not the script's fault. `cause` is that error. */
export class CallError extends Error {
  override name = "CallError";
}

const NO_MEMORY = "Cannot give a script more memory: the machine is out of memory";
/** A length that marks an argument as a double: IS_DOUBLE of `wasm/redis_api.c`. */
const IS_DOUBLE = 0xffff_ffff;
/** The `counting` of `set_budget`: 0 as in version 1, 1 for all work, 2 for conversions too. */
export function countingOf({ countsAll, countsConversions }: ScriptHost): number {
  return countsConversions ? 2 : Number(countsAll);
}

/** The work units of host functions. `raise` is costly because it throws through WebAssembly. */
const HOST_UNITS = { raise: 1500, log: 2000, sha1: 250 } as const;
/** The page size of WebAssembly memory. */
const PAGE_BYTES = 65_536;

type LuaFunction = (state: number, argument: number) => void;

/** A Lua interpreter with its own memory. */
export class LuaInstance {
  /** The host of the current run; undefined while a script is compiled. */
  host: ScriptHost | undefined;
  /** Called before the heap grows while a script is compiled. It may throw. */
  onCompilerHeap: ((heapBytes: number) => void) | undefined;
  readonly lua: LuaExports;
  readonly #functions: (LuaFunction | undefined)[] = [];
  /** The start of the stack, which grows downwards. All other data is above it. */
  readonly #stackTop: number;
  #view: Buffer;
  /** A view of the memory from `#stackTop` on. It becomes empty when the memory grows. */
  #words: Int32Array = new Int32Array(0);
  readonly #onAllocate: ((bytes: number) => void) | undefined;
  /** The largest heap so far. */
  #peakHeapBytes = 0;

  /** `onAllocate` is called before the heap takes more of the process's memory. */
  constructor(onAllocate?: (bytes: number) => void) {
    this.#onAllocate = onAllocate;
    const instance = new WebAssembly.Instance(luaModule(), {
      host: this.#imports(),
      wasi_snapshot_preview1: NO_SYSTEM,
    });
    this.lua = instance.exports as unknown as LuaExports;
    this.#view = Buffer.from(this.lua.memory.buffer);
    this.lua._initialize();
    this.#stackTop = this.lua.__stack_pointer.value;
  }

  /** The size of the memory in bytes. WebAssembly memory never shrinks. */
  get memoryBytes(): number {
    return this.#memory().length;
  }

  /** The memory that holds Lua's state, without a copy. */
  get state(): Uint8Array {
    const bytes = this.lua.heap_end() - this.#stackTop;
    return new Uint8Array(this.lua.memory.buffer, this.#stackTop, bytes);
  }

  /** Restores the state of an image, from this or another instance. */
  restore({ fresh, changes, tail }: ScriptImage): void {
    const start = this.#stackTop;
    this.#reportHeapGrowth(tail.length);
    this.#growTo(start + fresh.length + tail.length);
    const memory = this.#memory();
    memory.set(fresh, start);
    memory.set(tail, start + fresh.length);
    if (this.#words.length === 0) this.#words = new Int32Array(memory.buffer, start);
    const words = this.#words;
    for (let at = 0; at < changes.length; at += 2) words[changes[at]] = changes[at + 1];
    this.lua.__stack_pointer.value = this.#stackTop;
  }

  /** Writes bytes to the exchange buffer. Returns false when there is not enough memory. */
  write(bytes: Bytes): boolean {
    const at = this.lua.exchange_room(bytes.length);
    if (at === 0) return false;
    writeBytes(this.#memory(), bytes, at);
    return true;
  }

  /** Like `write`, but prefixes each string with its 32-bit length, without concatenating them. */
  writeSized(strings: readonly Bytes[]): boolean {
    let bytes = 0;
    for (let i = 0; i < strings.length; i++) bytes += 4 + strings[i].length;
    let at = this.lua.exchange_room(bytes);
    if (at === 0) return false;
    const memory = this.#memory();
    for (let i = 0; i < strings.length; i++) {
      const { length } = strings[i];
      memory.writeUInt32LE(length, at);
      writeBytes(memory, strings[i], at + 4);
      at += 4 + length;
    }
    return true;
  }

  /** Returns the contents of the exchange buffer. */
  read(): Bytes {
    const start = this.lua.exchange();
    return sliceWord(this.#memory(), start, start + this.lua.exchange_used());
  }

  #reportHeapGrowth(heapBytes: number): void {
    if (heapBytes <= this.#peakHeapBytes) return;
    this.#onAllocate?.(heapBytes - this.#peakHeapBytes);
    this.#peakHeapBytes = heapBytes;
  }

  /** Grows the memory to this size, as an image may come from a larger instance. */
  #growTo(bytes: number): void {
    const missing = bytes - this.memoryBytes;
    if (missing <= 0) return;
    try {
      this.lua.memory.grow(Math.ceil(missing / PAGE_BYTES));
    } catch (error) {
      throw new NoMemoryError(NO_MEMORY, { cause: error });
    }
  }

  /** Returns the current memory. Growing replaces the underlying buffer. */
  #memory(): LatinBuffer {
    // A view of a replaced buffer is empty.
    if (this.#view.length === 0) this.#view = Buffer.from(this.lua.memory.buffer);
    return this.#view as LatinBuffer;
  }

  #readText(at: number, length: number): Bytes {
    return this.#memory().latin1Slice(at, at + length);
  }

  #readArguments(at: number, count: number): Bytes[] {
    const memory = this.#memory();
    const argv: Bytes[] = [];
    for (let i = 0, bytes = 0; i < count; i++) {
      // Each argument is described by its address and its length, of 32 bits each.
      const start = memory.readUInt32LE(at + i * 8);
      const length = memory.readUInt32LE(at + i * 8 + 4);
      if (length === IS_DOUBLE) {
        argv.push(this.host!.numberText(memory.readDoubleLE(start)));
        continue;
      }
      bytes += length;
      if (bytes > PAGE_BYTES) this.#willCopy(bytes);
      argv.push(sliceWord(memory, start, start + length));
    }
    return argv;
  }

  #imports(): Record<string, (...numbers: number[]) => number | void> {
    return {
      attempt: (f, state, argument) => this.#attempt(f, state, argument),
      working: () => this.host?.working?.(),
      raise: () => {
        this.#spend(HOST_UNITS.raise);
        throw RAISED;
      },
      no_memory: () => {
        throw new NoMemoryError(NO_MEMORY);
      },
      may_grow: (bytes) => Number(this.#mayGrow(bytes >>> 0)),
      call: (at, count, protocol) => {
        const host = this.host!;
        const { credit } = host;
        const reply = this.#call(this.#readArguments(at, count), protocol as 2 | 3);
        if (host.credit !== credit) this.#addBudget(host.credit! - credit!);
        // If there is no space for the reply, return an error: "-", its 32-bit length, its text.
        if (!this.write(reply)) this.write("-\x15\0\0\0ERR not enough memory");
      },
      may_call: (at, count) => {
        const may = this.host!.mayCall(this.#readArguments(at, count));
        if (may === undefined) return -1;
        return may === "wrong arity" ? -2 : Number(may);
      },
      // A library does not log while it is loaded, because it is loaded again when needed.
      log: (level, at, length) => {
        this.#spend(HOST_UNITS.log);
        this.host?.log(level, this.#readText(at, length));
      },
      sha1: (at, length, out) => {
        this.#spend(HOST_UNITS.sha1);
        writeBytes(this.#memory(), sha1Hex(this.#readText(at, length)), out);
      },
      seed: () => this.host!.seed() | 0,
    };
  }

  /** Lua notices an exhausted budget at its next check. */
  #spend(units: number): void {
    if (this.host?.countsHost && this.lua.budget_left() > 0) this.#addBudget(-units);
  }

  #addBudget(units: number): void {
    this.lua.set_budget(this.lua.budget_left() + units, countingOf(this.host!));
  }

  #call(argv: readonly Bytes[], protocol: 2 | 3): Bytes {
    try {
      return this.host!.call(argv, protocol);
    } catch (error) {
      throw new CallError("A command that a script has called threw", { cause: error });
    }
  }

  #mayGrow(heapBytes: number): boolean {
    try {
      this.onCompilerHeap?.(heapBytes);
      const isAllowed = this.host?.mayGrow?.(heapBytes) ??
        heapBytes <= LEGACY_SCRIPT_HEAP_BYTES_MAX;
      if (isAllowed) this.#reportHeapGrowth(heapBytes);
      return isAllowed;
    } catch (error) {
      throw new CallError("A script may not take more memory", { cause: error });
    }
  }

  #willCopy(bytes: number): void {
    try {
      this.host!.willCopy?.(bytes);
    } catch (error) {
      throw new CallError("A script's call may not take more memory", { cause: error });
    }
  }

  /** Lua's protected call: runs the C function at table index `f`, and catches a Lua error. */
  #attempt(f: number, state: number, argument: number): void {
    const { __stack_pointer: stackPointer, __indirect_function_table: table } = this.lua;
    const run = this.#functions[f] ??= table.get(f) as LuaFunction;
    const savedPointer = stackPointer.value;
    try {
      run(state, argument);
    } catch (error) {
      if (error !== RAISED) throw error;
      stackPointer.value = savedPointer;
    }
  }
}

/**
 * The system functions that the module imports. They are never called, as scripts can't reach them.
 */
const NO_SYSTEM = new Proxy<Record<string, () => never>>({}, {
  get: (_target, name) => () => {
    throw new AssertionError(`Cannot do ${String(name)}: scripts have no system`);
  },
});

/** The estimated memory for the objects of an image and its name in the cache. */
const OVERHEAD_BYTES = 512;

/**
 * The memory after compiling a script, stored as its difference from the memory without a script.
 */
export interface ScriptImage {
  /** Shared by all scripts of a kind. */
  readonly fresh: Uint8Array;
  /** The index and the value of each 32-bit word of `fresh` that has changed. */
  readonly changes: Int32Array;
  /** The memory beyond the end of `fresh`. The heap only grows. */
  readonly tail: Uint8Array;
}

/** Returns the image of `memory`, which began as `fresh`. It keeps no reference to `memory`. */
export function imageOf(fresh: Uint8Array, memory: Uint8Array): ScriptImage {
  assert(fresh.length % 4 === 0 && memory.length >= fresh.length, "the heap grows by whole words");
  const count = fresh.length / 4;
  const before = new Int32Array(fresh.buffer, fresh.byteOffset, count);
  const after = new Int32Array(memory.buffer, memory.byteOffset, count);
  const changes: number[] = [];
  for (let at = 0; at < count; at++) if (after[at] !== before[at]) changes.push(at, after[at]);
  return { fresh, changes: new Int32Array(changes), tail: memory.slice(fresh.length) };
}

/** The memory that an image uses, without the shared `fresh`. */
export function imageBytes({ changes, tail }: ScriptImage): number {
  return changes.byteLength + tail.length + OVERHEAD_BYTES;
}
