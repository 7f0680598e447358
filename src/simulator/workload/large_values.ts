import type { Bytes } from "../../base/bytes.ts";
import type { Prng } from "../../base/prng.ts";

/**
 * For each letter of keys, the Lua that adds the element `e` with the number `i`, and the Lua that
 * removes it. Sorted sets have few scores, so the bounds in their inner pages are long.
 */
const CALLS: Readonly<Record<string, readonly [add: string, remove: string]>> = {
  l: ["call(i%3==0 and 'LPUSH' or 'RPUSH',k,e)", "call('LREM',k,0,e)"],
  h: ["call('HSET',k,'e'..i,e)", "call('HDEL',k,'e'..i)"],
  s: ["call('SADD',k,e)", "call('SREM',k,e)"],
  z: ["call('ZADD',k,i%2,e)", "call('ZREM',k,e)"],
  x: [
    "call('XADD',k,'MAXLEN',40,'*','f',e)",
    "local r=call('XRANGE',k,'-','+','COUNT',i%3+1) if r[1] then call('XDEL',k,r[#r][1]) end",
  ],
};

/** The letters of the keys for `largeCommand`. */
export const LARGE_LETTERS: readonly string[] = Object.keys(CALLS);
/** The number of different elements. A page holds about six of them, or a single long one. */
const ELEMENTS = 48;

/**
 * A script that adds or removes a range of long elements. Trees get several pages, which are split
 * and merged, and a single log entry changes more of them than a small cache holds.
 */
export function largeCommand(random: Prng, letter: string, key: Bytes): Bytes[] {
  const call = CALLS[letter][random.next() < 0.55 ? 0 : 1];
  const script = "local call,k=redis.pcall,KEYS[1] for i=ARGV[1],ARGV[2] do " +
    `local e=string.rep('x',i==7 and 5000 or 400+i%5*100)..i ${call} end`;
  const first = random.below(ELEMENTS / 2);
  return ["EVAL", script, "1", key, String(first), String(first + random.below(ELEMENTS / 2))];
}
