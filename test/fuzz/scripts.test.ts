import { expect, test } from "bun:test";
import * as fc from "fast-check";
import type { Bytes } from "../../src/base/bytes.ts";
import { SCRIPT_UNITS_MAX } from "../../src/constants.ts";
import { LuaEngine, withLengthPrefix } from "../../src/scripting/lua_engine.ts";
import type { ScriptHost } from "../../src/scripting/lua_instance.ts";
import { holds } from "./fuzz.ts";

/** Few by default, because each case creates one or two Lua instances. */
const RUNS = Math.ceil(Number(process.env.BALSA_FUZZ_RUNS ?? 400) / 40);

const host: ScriptHost = {
  unitsMax: SCRIPT_UNITS_MAX,
  countsAll: true,
  call: (argv) => "$" + withLengthPrefix("v".repeat(Number(argv[0]))),
  numberText: String,
  mayCall: () => true,
  log: () => {},
  seed: () => 7,
};

/** The kind of a script, with a size whose meaning depends on the kind. */
type Shape = readonly [kind: keyof typeof TEXTS, size: number];

const TEXTS = {
  constants: (size: number) => `local t = ${constants(size)} return #t`,
  grows: (size: number) => `return #string.rep('x', ${size})`,
  reads: (size: number) => `return #redis.call('${size}')`,
  looks: (size: number) =>
    `local s = '${"s".repeat(size)}' return {collectgarbage('count'), tostring({}), #KEYS[1]}`,
  library: (size: number) =>
    `local t = ${constants(size)}
    redis.register_function('f', function(keys) return {#t, #keys[1], tostring({})} end)`,
};

function constants(count: number): Bytes {
  return `{${Array.from({ length: count }, (_, i) => `${i}.5`).join(",")}}`;
}

/**
 * Sizes below and above the memory of a new Lua instance, and below and above the limit for kept
 * instances.
 */
const anySize = fc.oneof(fc.nat({ max: 1000 }), fc.constantFrom(40_000, 100_000));
const anyBytes = fc.oneof(fc.nat({ max: 5000 }), fc.constantFrom(1 << 20, 9_000_000, 130_000_000));
const anyShape: fc.Arbitrary<Shape> = fc.oneof(
  fc.tuple(fc.constantFrom("constants", "looks", "library"), anySize),
  fc.tuple(fc.constant("reads"), anyBytes.map((bytes) => Math.min(bytes, 9_000_000))),
  fc.tuple(fc.constant("grows"), anyBytes),
);

function outcomeOf(engine: LuaEngine, [shape, size]: Shape): string {
  const isLibrary = shape === "library";
  const source = { id: `${shape} ${size}`, text: TEXTS[shape](size) };
  const { kind, bytes } = engine.run(
    { ...source, kind: isLibrary ? "library" : "script" },
    ["k".repeat(300)],
    [],
    host,
    isLibrary ? "f" : undefined,
  );
  return `${kind} ${bytes}`;
}

test("what a script does depends on none that ran before it", async () => {
  const alone = new Map<string, string>();
  await holds(fc.array(anyShape, { minLength: 2, maxLength: 8 }), (shapes) => {
    const engine = new LuaEngine();
    for (const shape of shapes) {
      const name = String(shape);
      if (!alone.has(name)) alone.set(name, outcomeOf(new LuaEngine(), shape));
      expect(outcomeOf(engine, shape)).toBe(alone.get(name)!);
    }
  }, RUNS);
}, 180_000);
