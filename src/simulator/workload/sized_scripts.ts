import type { Bytes } from "../../base/bytes.ts";
import type { Prng } from "../../base/prng.ts";

/** Values that depend on a run's addresses in Lua's memory, and on how much memory it has used. */
const PROBES = "{collectgarbage('count'), tostring({}), #redis.call('PING')}";
const LONG_VALUE_LENGTH = "#redis.call('GET', KEYS[1] .. 'long')";

const MANY_BYTES = 9_000_000;
const TOO_MANY_BYTES = 130_000_000;
const VALUE_BYTES_MAX = 1_000_000;

/**
 * A script or function of any size, or one that uses any amount of memory, even more than is
 * available. The nodes compare its reply, which must not depend on what ran before, although each
 * machine's Lua instance has a different history.
 */
export function sizedScript(random: Prng, key: Bytes): Bytes[] {
  const bytes = drawSize(random);
  const script = (text: Bytes, size = bytes) => ["EVAL", text, "1", key, String(size)];
  switch (random.below(6)) {
    case 0:
    case 1:
      // Enough constants to make the table of strings grow, or the compiled script.
      return script(`local t = ${constants(2 ** random.below(8))} return {#t, ${PROBES}}`, 0);
    case 2:
      return script(`return {#string.rep('x', ARGV[1]), ${PROBES}}`);
    case 3:
      // A long value goes into a Lua that may not have space for it yet.
      return script(
        "redis.call('SETRANGE', KEYS[1] .. 'long', ARGV[1], 'x') " +
          `local n = ${LONG_VALUE_LENGTH} redis.call('DEL', KEYS[1] .. 'long') ` +
          `return {n, ${PROBES}}`,
        Math.min(bytes, VALUE_BYTES_MAX),
      );
    case 4:
      // The text is short, but takes much memory when it is loaded.
      return ["FUNCTION", "LOAD", "REPLACE", library(random.below(3), Math.min(bytes, MANY_BYTES))];
    default:
      return ["FCALL", `sized${random.below(3)}`, "1", key];
  }
}

/** Some sizes exceed what a reused Lua instance keeps, and a few exceed its memory limit. */
function drawSize(random: Prng): number {
  const chance = random.next();
  if (chance < 0.75) return 2 ** (4 + random.below(13)) + random.below(100);
  return chance < 0.98 ? MANY_BYTES + random.below(1000) : TOO_MANY_BYTES;
}

function constants(count: number): Bytes {
  return `{${Array.from({ length: count }, (_, i) => `'${i}s'`).join(",")}}`;
}

function library(number: number, bytes: number): Bytes {
  return `#!lua name=sized${number}\n` +
    `local t = {} for i = 1, ${Math.ceil(bytes / 64)} do t[i] = i .. 's' end ` +
    `redis.register_function('sized${number}', function() return {#t, ${PROBES}} end)`;
}
