import type { Argv } from "./generator.ts";
import { type Decoded, decodeReply } from "../system/resp_client.ts";

/** The largest time difference between the two servers for a command, in milliseconds. */
const CLOCK_SKEW_MS = 5000;
/**
 * Balsa stores times up to 2^53 - 1 ms, which is the year 287396. Later times are treated as equal.
 */
const FAR_MS = 9e15;

/**
 * Whether two replies to `argv` are equivalent: equal byte for byte, except for the intended
 * differences that README.md of this folder lists.
 */
export function sameReply(argv: Argv, balsa: string, redis: string): boolean {
  if (balsa === redis) return true;
  const name = (argv[0] ?? "").toLowerCase();
  if (/^b?z/.test(name)) return sameZset(name, argv, unsignedZeros(balsa), unsignedZeros(redis));
  if (name.startsWith("x")) return sameStream(balsa, redis);
  switch (name) {
    case "ttl":
    case "expiretime":
      return closeIntegers(balsa, redis, CLOCK_SKEW_MS / 1000, FAR_MS / 1000);
    case "pttl":
    case "pexpiretime":
      return closeIntegers(balsa, redis, CLOCK_SKEW_MS, FAR_MS);
    case "keys":
      return sameSorted(balsa, redis, []);
    case "scan":
      return sameScan(argv[1], balsa, redis);
    case "sscan":
      return sameScan(argv[2], balsa, redis);
    case "hscan":
      return samePairsScan(argv[2], balsa, redis);
    case "hgetall":
      return samePairs(balsa, redis);
    case "hkeys":
    case "hvals":
    case "smembers":
    case "sinter":
    case "sunion":
    case "sdiff":
    case "spop":
      return sameSorted(balsa, redis, []);
    case "hrandfield":
    case "srandmember":
      return argv.length === 2 ? bothStrings(balsa, redis) : sameLength(balsa, redis);
    case "sort":
    case "sort_ro":
      return sameSort(argv.map((word) => word.toLowerCase()), balsa, redis);
    case "randomkey":
      return bothStrings(balsa, redis);
    case "command":
      return listsAllCommands(argv) && balsa[0] === "*" && redis[0] === "*";
    case "hello":
      return maskHello(balsa) === maskHello(redis);
    default:
      return false;
  }
}

/**
 * Elements that ALPHA or BY treats as equal have no defined order, so LIMIT may select any of them.
 */
function sameSort(words: Argv, balsa: string, redis: string): boolean {
  if (!words.includes("alpha") && !words.includes("by")) return false;
  return words.includes("limit") ? sameLength(balsa, redis) : sameSorted(balsa, redis, []);
}

/** Balsa stores a score of -0 as 0. */
function unsignedZeros(reply: string): string {
  return reply.replaceAll("$2\r\n-0\r\n", "$1\r\n0\r\n").replaceAll(",-0\r\n", ",0\r\n");
}

function sameZset(name: string, argv: Argv, balsa: string, redis: string): boolean {
  if (balsa === redis) return true;
  switch (name) {
    case "zrandmember":
      return argv.length === 2 ? bothStrings(balsa, redis) : sameLength(balsa, redis);
    case "zscan":
      return sameScan(argv[2], balsa, redis);
    case "zrange":
      return argv.slice(2).join() === "0,-1,WITHSCORES" && shortened(balsa) === shortened(redis);
    default:
      return false;
  }
}

/**
 * Compares replies except for times. Redis may report an old errno instead of an error about the
 * ID.
 */
export function sameStream(balsa: string, redis: string): boolean {
  if (balsa.startsWith("-ERR The ID specified in XADD is equal or smaller")) {
    return redis.startsWith("-ERR Elements are too large");
  }
  if (redis.startsWith("-ERR Insufficient memory")) return balsa.startsWith("*3");
  const [ours, theirs] = [withoutTimes(balsa), withoutTimes(redis)];
  return ours.text === theirs.text &&
    ours.times.every((time, at) => Math.abs(time - theirs.times[at]) <= CLOCK_SKEW_MS);
}

/** Matches delivery times and the times of consumers. `withoutTimes` removes them from a reply. */
const STREAM_TIMES = [
  /(\*4\r\n\$\d+\r\n[\d-]+\r\n\$\d+\r\n[^]{0,300}?\r\n:)(\d+)(?=\r\n:)/g,
  /(\*3\r\n\$\d+\r\n[\d-]+\r\n:)(\d+)(?=\r\n:)/g,
  /(\$(?:9\r\nseen-time|11\r\nactive-time|4\r\nidle|8\r\ninactive)\r\n:)(\d+)/g,
];

function withoutTimes(reply: string): { text: string; times: number[] } {
  const times: number[] = [];
  let text = reply;
  for (const pattern of STREAM_TIMES) {
    text = text.replace(pattern, (_, before, time) => {
      times.push(Number(time));
      return before;
    });
  }
  return { text, times };
}

/** Reduces long numbers to 13 digits, as stored distances may differ beyond that. */
function shortened(reply: string): string {
  return reply.replace(/(?:\$\d+\r\n|,)(\d+\.\d{9,})\r\n/g, (_, number) => {
    return `${Number(number).toPrecision(13)}\r\n`;
  });
}

function closeIntegers(a: string, b: string, tolerance: number, far: number): boolean {
  if (!/^:\d+\r\n$/.test(a) || !/^:\d+\r\n$/.test(b)) return false;
  const [left, right] = [a, b].map((raw) => Math.min(Number(raw.slice(1, -2)), far));
  return Math.abs(left - right) <= tolerance;
}

function bothStrings(a: string, b: string): boolean {
  return a[0] === "$" && b[0] === "$" && a[1] !== "-" && b[1] !== "-";
}

/** Compares flat lists of names and values, ignoring the order of the pairs. */
function samePairs(a: string, b: string): boolean {
  const sorted = (raw: string): string => JSON.stringify(pairsOf(decodeReply(raw)));
  return /^[*%]/.test(a) && a[0] === b[0] && sorted(a) === sorted(b);
}

function pairsOf(reply: Decoded): string[] {
  const words = (Array.isArray(reply) ? reply : []).map((word) => JSON.stringify(word));
  return words.flatMap((word, at) => (at % 2 === 0 ? [`${word}: ${words[at + 1]}`] : [])).sort();
}

/** Compares pages of HSCAN. Complete iterations must have the same pairs. */
function samePairsScan(cursor: string, a: string, b: string): boolean {
  const whole = "*2\r\n$1\r\n0\r\n";
  if (cursor !== "0" || !a.startsWith(whole) || !b.startsWith(whole)) {
    return a.startsWith("*2\r\n$") && b.startsWith("*2\r\n$");
  }
  const sorted = (raw: string): string => {
    const [, page] = decodeReply(raw) as Decoded[];
    return JSON.stringify(pairsOf(page));
  };
  return sorted(a) === sorted(b);
}

/** Compares replies, ignoring the order of the array at `path`. */
function sameSorted(a: string, b: string, path: readonly number[]): boolean {
  const sorted = (raw: string): string => {
    const reply = decodeReply(raw);
    let at: Decoded = reply;
    for (const step of path) at = Array.isArray(at) ? at[step] : null;
    if (Array.isArray(at)) at.sort();
    return JSON.stringify(reply);
  };
  if (!/^[*~]/.test(a) || a[0] !== b[0]) return false;
  return sorted(a) === sorted(b);
}

function sameLength(a: string, b: string): boolean {
  const head = (raw: string) => raw.slice(0, raw.indexOf("\r\n"));
  return /^[*~]/.test(a) && head(a) === head(b);
}

function listsAllCommands(argv: Argv): boolean {
  return argv.length === 1 || (argv.length === 2 && argv[1].toLowerCase() === "info");
}

/**
 * Compares pages of a scan. Cursors differ between servers, so only complete iterations must have
 * the same elements.
 */
function sameScan(cursor: string, a: string, b: string): boolean {
  const whole = "*2\r\n$1\r\n0\r\n";
  if (cursor === "0" && a.startsWith(whole) && b.startsWith(whole)) return sameSorted(a, b, [1]);
  return a.startsWith("*2\r\n$") && b.startsWith("*2\r\n$");
}

/** Removes the version, the connection ID and the modules from a HELLO reply. */
function maskHello(raw: string): string {
  return raw
    .replace(/(\$7\r\nmodules\r\n)[^]*/, "$1")
    .replace(/(\$7\r\nversion\r\n)\$\d+\r\n[^\r]*\r\n/, "$1")
    .replace(/(\$2\r\nid\r\n:)\d+/, "$1");
}
