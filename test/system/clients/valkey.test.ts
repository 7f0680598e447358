/** The commands and options that Balsa has from Valkey, compared with valkey-server. */

import { afterAll, beforeAll, expect, test } from "bun:test";
import { Prng } from "../../../src/base/prng.ts";
import { describeWithServer, serverPath } from "../../machine.ts";
import { compareConversations, type Mask } from "../conversation.ts";
import { cleanupAll, type Server, startBalsa, startRedis } from "../harness.ts";
import { RespClient } from "../resp_client.ts";

const LIBRARY = "#!lua name=lib\\nserver.register_function('f', " +
  "function(keys) return server.call('GET', keys[1]) end)";

const SCRIPTS: Readonly<Record<string, string>> = {
  "DELIFEQ": `
    a: DELIFEQ k v
    a: SET k v
    a: DELIFEQ k other
    a: DELIFEQ k v
    a: EXISTS k
    a: RPUSH l v
    a: DELIFEQ l v`,
  "HSETEX with NX and XX": `
    a: HSETEX h XX FIELDS 1 f 1
    a: EXISTS h
    a: HSETEX h NX EX 1000 FIELDS 1 f 2
    a: HSETEX h NX FIELDS 1 g 3
    a: HSETEX h XX FNX FIELDS 1 f 4
    a: HSETEX h XX FXX KEEPTTL FIELDS 1 f 5
    a: HMGET h f g`,
  "ZSCAN with NOSCORES": `
    a: ZADD z 1 a 2 b
    a: ZSCAN z 0 NOSCORES
    a: ZSCAN z 0 NOSCORES MATCH b`,
  "scripts": `
    a: SET k v
    a: EVAL "return server.call('GET', 'k')" 0
    a: EVAL "return server.pcall('INCR', 'k').err" 0
    a: FUNCTION LOAD "${LIBRARY}"
    a: FCALL f 1 k
    a: FUNCTION LOAD "#!lua name=other\\nserver.register_function()"
    a: SCRIPT LOAD "return 1"
    a: SCRIPT SHOW E0E1F9FABFC9D4800C877A703B823AC0578FF8DB
    a: SCRIPT FLUSH
    a: SCRIPT SHOW e0e1f9fabfc9d4800c877a703b823ac0578ff8db`,
  "filters of CLIENT LIST and KILL": `
    a: CLIENT SETNAME first
    b: CLIENT SETNAME second
    b: CLIENT SETINFO LIB-NAME lib
    b: CLIENT SETINFO LIB-VER 1
    b: SELECT 3
    c: CLIENT SETNAME third
    c: CLIENT CAPA unknown REDIRECT
    c: CLIENT NO-EVICT ON
    a: CLIENT LIST NAME second
    a: CLIENT LIST ID {a} {b} {c} NOT-NAME second
    a: CLIENT LIST ID {a} {b} {c} SKIPME yes NOT-ID {c}
    a: CLIENT LIST DB 3 LIB-NAME lib LIB-VER 1 IP 127.0.0.1 USER default TYPE normal
    a: CLIENT LIST ID {a} {b} {c} NOT-DB 3 NOT-FLAGS e
    a: CLIENT LIST CAPA r FLAGS e
    a: CLIENT LIST NOT-IP 127.0.0.1
    a: CLIENT LIST IDLE 100000
    a: CLIENT LIST MAXAGE 100000
    a: CLIENT LIST DB 16
    a: CLIENT LIST NOT-DB x
    a: CLIENT LIST FLAGS ?
    a: CLIENT LIST NOT-CAPA ?
    a: CLIENT LIST IDLE 0
    a: CLIENT LIST NOT-IDLE 1
    a: CLIENT LIST USER nobody
    a: CLIENT KILL NAME first
    a: CLIENT KILL ID {b} {c} NOT-CAPA r
    a: CLIENT LIST ID {a} {b} {c} TYPE normal`,
  "COMMANDLOG": `
    a: CONFIG SET commandlog-request-larger-than 200 commandlog-reply-larger-than 200
    a: CONFIG SET commandlog-large-request-max-len 2 commandlog-execution-slower-than -1
    a: COMMANDLOG RESET slow
    a: SET small v
    a: SET one ${"x".repeat(300)}
    a: SET two ${"x".repeat(300)}
    a: SET three ${"x".repeat(300)}
    a: GET small
    a: GET one
    a: COMMANDLOG LEN slow
    a: COMMANDLOG LEN large-request
    a: COMMANDLOG LEN large-reply
    a: CONFIG SET commandlog-request-larger-than -1 commandlog-reply-larger-than -1
    a: COMMANDLOG GET 1 large-request
    a: COMMANDLOG GET -1 large-reply
    a: COMMANDLOG RESET large-reply
    a: COMMANDLOG LEN large-reply
    a: COMMANDLOG GET -2 slow
    a: COMMANDLOG LEN other
    a: CONFIG GET slowlog-log-slower-than`,
  "errors of BYPOLYGON": `
    a: GEOADD g 1 1 m
    a: GEOSEARCH g BYPOLYGON 2 0 0 1 1
    a: GEOSEARCH g BYPOLYGON 4 0 0 1 1 2 0
    a: GEOSEARCH g BYPOLYGON x 0 0 1 1 2 0
    a: GEOSEARCH g BYPOLYGON 3 0 0 1 1 200 0
    a: GEOSEARCH g FROMMEMBER m BYPOLYGON 3 0 0 1 1 2 0
    a: GEOSEARCH g BYPOLYGON 3 0 0 1 1 2 0 BYRADIUS 1 m
    a: GEOSEARCH none BYPOLYGON 3 0 0 1 1 2 0`,
};

/** Keeps the names of listed clients, and removes times, addresses and the advice of NOSCRIPT. */
const mask: Mask = (raw) =>
  raw.includes("\nid=")
    ? [...raw.matchAll(/ name=(\w*)/g)].map(([, name]) => name).join()
    : raw.replace(/:\d{10}\r\n|\$\d+\r\n127\.0\.0\.1:\d+| Please use EVAL\./g, "");

describeWithServer("VALKEY")("as valkey-server has it", () => {
  let balsa: Server;
  let valkey: Server;
  beforeAll(async () => {
    [balsa, valkey] = await Promise.all([
      startBalsa({ http: false }),
      startRedis([], serverPath("VALKEY")),
    ]);
  });
  afterAll(cleanupAll);

  for (const [name, script] of Object.entries(SCRIPTS)) {
    test(name, () => compareConversations([balsa.port], valkey.port, `a: FLUSHALL${script}`, mask));
  }

  test("random polygons have the same members and distances", async () => {
    const random = new Prng(1);
    const near = (center: number, reach: number) => `${center + (2 * random.next() - 1) * reach}`;
    const commands = [["FLUSHALL"]];
    for (const [x, y, reach] of [[13, 52, 0.01], [-70, -33, 2], [0, 0, 40], [150, 60, 20]]) {
      const position = () => [near(x, reach), near(y, reach)];
      for (let i = 0; i < 100; i++) commands.push(["GEOADD", "g", ...position(), `${x} ${i}`]);
      for (let count = 3; count < 12; count++) {
        const polygon = [
          "BYPOLYGON",
          `${count}`,
          ...Array.from({ length: count }, position).flat(),
        ];
        commands.push(["GEOSEARCH", "g", ...polygon, "ASC", "WITHDIST"]);
        commands.push(["GEOSEARCHSTORE", "found", "g", ...polygon]);
      }
    }
    const [ours, theirs] = await Promise.all([balsa, valkey].map(async ({ port }) => {
      const client = await RespClient.open(port);
      const replies = await client.pipeline(commands);
      client.close();
      return replies;
    }));
    expect(theirs.filter((reply) => Array.isArray(reply) && reply.length > 0).length)
      .toBeGreaterThan(20);
    expect(ours).toEqual(theirs);
  });
});
