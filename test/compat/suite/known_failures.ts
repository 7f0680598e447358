import type { Target } from "./servers.ts";

/** Tests that fail for the same reason. */
interface KnownFailures {
  /** The text after "fails since". */
  readonly reason: string;
  /** Names of tests by unit. "*" matches any text. */
  readonly tests: Readonly<Record<string, readonly string[]>>;
  /** The target where they fail; all targets when absent. */
  readonly target?: Target;
  /** They repeat something until the server does what it never does, so they are not run. */
  readonly isEndless?: boolean;
}

/** Known failures, which `bun run compat suite` does not count as errors. */
const KNOWN: readonly KnownFailures[] = [
  {
    reason: "a script ends by itself after a fixed amount of work: there is nothing to kill",
    tests: {
      "unit/scripting": [
        "Timedout read-only scripts can be killed by SCRIPT KILL*",
        "Timedout script does not cause a false dead client*",
      ],
      "unit/functions": [
        "FUNCTION - test function kill",
        "FUNCTION - test script kill not working on function",
        "FUNCTION - test function kill not working on eval",
      ],
      "unit/multi": [
        "MULTI and script timeout",
        "EXEC and script timeout",
        "MULTI-EXEC body and script timeout",
        "just EXEC and script timeout",
      ],
    },
  },
  {
    reason: "any entry of the log deletes expired keys, also with DEBUG SET-ACTIVE-EXPIRE 0",
    tests: {
      "unit/expire": [
        "SCAN: Lazy-expire should not be wrapped in MULTI/EXEC",
        "RANDOMKEY: Lazy-expire should not be wrapped in MULTI/EXEC",
      ],
      "unit/scripting": ["Script delete the expired key*"],
      "unit/type/list": [
        "SWAPDB wants to wake blocked client, but the key already expired",
      ],
    },
  },
  {
    reason: "by the log's clock, a transaction takes no time, also with DEBUG SLEEP",
    tests: {
      "unit/type/list": [
        "MULTI + LPUSH + EXPIRE + DEBUG SLEEP on blocked client, key already expired",
      ],
    },
  },
  {
    reason: "clients' buffers do not count towards maxmemory: keys stay",
    tests: { "unit/maxmemory": ["eviction due to *"] },
  },
  {
    reason: "a large request is read in pieces, between commands of other clients",
    tests: { "unit/client-eviction": ["client evicted due to percentage of maxmemory"] },
  },
  {
    reason: "memory that the runtime manages, such as clients' buffers and Lua's, differs",
    tests: {
      "unit/querybuf": ["query buffer resized correctly*"],
      "unit/replybufsize": ["verify reply buffer limits"],
      "unit/scripting": ["EVAL does not leak in the Lua stack*"],
      "unit/type/string": ["trim on SET with big value"],
    },
  },
  {
    reason: "DEBUG SLEEP cannot be called from scripts",
    tests: { "unit/scripting": ["Script block the time during execution*"] },
  },
  {
    reason: "messages of PUBLISH are not in the log, of which the replication stream is made",
    tests: { "unit/multi": ["MULTI propagation of PUBLISH"] },
  },
  {
    reason: "for XREADGROUP replicas also get the group's counter, as XGROUP SETID",
    tests: { "unit/multi": ["MULTI propagation of XREADGROUP"] },
  },
  {
    reason: "a node listens where it was told to at its start",
    tests: { "unit/introspection": ["CONFIG SET rollback on apply error"] },
  },
  {
    reason: "the first script of a node may be slow enough for the slow log, which INFO shows",
    tests: { "unit/info": ["errorstats: failed call within LUA"] },
  },
  {
    reason: "there are no hidden parameters",
    tests: { "unit/introspection": ["CONFIG GET hidden configs"] },
  },
  {
    reason: "PFCOUNT only reads: it does not keep its result in the value",
    tests: {
      "unit/hyperloglog": ["PFADD / PFCOUNT cache invalidation works"],
    },
  },
  {
    reason: "keys expire by the log's clock, which CLIENT PAUSE of one node does not stop",
    tests: {
      "unit/pause": ["Test both active and passive expires are skipped during client pause"],
    },
  },
  {
    reason: "a read does not wait until keys are evicted",
    tests: {
      "unit/tracking": [
        "Tracking invalidation message of eviction keys should be before response",
      ],
    },
  },
  {
    reason: "a large key is freed aside, which takes its expiry no time",
    tests: { "unit/latency-monitor": ["LATENCY of expire events are correctly collected"] },
  },
  {
    reason: "DEBUG RELOAD reads state.db, which has no options",
    tests: { "unit/functions": ["FUNCTION - test debug reload different options"] },
  },
  {
    reason: "a reply of a billion elements is refused, not cut off",
    tests: { "unit/obuf-limits": ["Obuf limit, HRANDFIELD with huge count stopped mid-run"] },
  },
  {
    reason: "DEBUG SET-ACTIVE-EXPIRE is of the node that leads",
    tests: {
      "unit/expire": ["Redis should lazy expire keys"],
      "unit/tracking": [
        "Tracking invalidation message is not interleaved with multiple keys response",
      ],
    },
    target: "follower",
  },
  {
    reason: "replies of a pipeline leave one after the other, and so never exceed the limit",
    tests: {
      "unit/obuf-limits": [
        "No response for multi commands in pipeline if client output buffer limit is enforced",
      ],
    },
    target: "follower",
  },
  {
    reason: "CLIENT LIST is answered before reads of the same moment, whose clients then go",
    tests: {
      "unit/client-eviction": [
        "avoid client eviction when client is freed by output buffer limit",
      ],
    },
    target: "follower",
  },
  {
    reason: "a client that leaves replies unread gets no more, and so never exceeds the limit",
    tests: {
      "unit/client-eviction": [
        "client evicted due to output buf",
        "client total memory grows during client no-evict",
        "client total memory grows during maxmemory-clients disabled",
      ],
    },
    isEndless: true,
  },
];

/** Returns the tests of a unit that would never end. */
export function endlessTests(unit: string): readonly string[] {
  return KNOWN.filter(({ isEndless }) => isEndless).flatMap(({ tests }) => tests[unit] ?? []);
}

/** Returns why a test is known to fail; undefined when it should pass. */
export function knownReason(unit: string, test: string, target: Target): string | undefined {
  const matches = (name: string) => {
    const [start, end] = name.split("*");
    return end === undefined ? name === test : test.startsWith(start) && test.endsWith(end);
  };
  return KNOWN.find((known) =>
    (known.target === undefined || known.target === target) && known.tests[unit]?.some(matches)
  )?.reason;
}
