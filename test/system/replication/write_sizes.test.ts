/** A small change to a large key costs a replica few bytes, and has the same effect there. */

import { afterAll, beforeAll, expect, test } from "bun:test";
import { commands } from "../../../src/commands/table.ts";
import { cleanupAll, type Server, startBalsa, until } from "../harness.ts";
import { type Decoded, RespClient, RespError } from "../resp_client.ts";
import { caughtUp, contentsOf, infoOf } from "./contents.ts";
import { PEERS, REDIS_7 } from "./peers.ts";
import { sample } from "../../sample.ts";

afterAll(cleanupAll);

const BYTES_MAX = 1000;

/** Each key has 10 kB or more. */
const FILL = `
  for i = 1, 1000 do
    local pad = string.rep('p', 20) .. i
    redis.call('RPUSH', 'list', 'e' .. i, pad)
    redis.call('RPUSH', 'list2', pad)
    redis.call('SADD', 'set', 'm' .. i, pad)
    redis.call('SADD', 'set2', pad)
    redis.call('HSET', 'hash', 'f' .. i, i, pad, pad)
    redis.call('ZADD', 'zset', i, 'm' .. i, i + 0.1, pad)
    redis.call('ZADD', 'lex', 0, pad)
    redis.call('GEOADD', 'geo', i / 1000, 1, pad)
    redis.call('XADD', 'stream', i .. '-1', 'f', pad)
    redis.call('PFADD', 'hll', i, pad, i .. 'a', i .. 'b')
    redis.call('APPEND', 'text', pad)
  end
  redis.call('XGROUP', 'CREATE', 'stream', 'g', 0)
  redis.call('XGROUP', 'CREATE', 'stream', 'h', 0)
  redis.call('XREADGROUP', 'GROUP', 'g', 'a', 'COUNT', 50, 'STREAMS', 'stream', '>')
  redis.call('XREADGROUP', 'GROUP', 'h', 'a', 'COUNT', 50, 'STREAMS', 'stream', '>')`;

function rows(text: string): string[][] {
  return text.trim().split(/; |\n */).map((row) => row.split(" "));
}

/** Each row changes something. They run in this order. */
const WRITES = rows(`
  APPEND text x; SETRANGE text 5 y; SETBIT text 0 1; BITFIELD text INCRBY u8 8 1
  BITOP OR copy text; BITOP NOT copy text; GETEX text EX 5000; GETEX text PERSIST
  EXPIRE text 5000; PEXPIRE list 5000000; EXPIREAT set 4000000000; PEXPIREAT zset 4000000000000
  PERSIST text; COPY text c1; RENAME c1 c2; RENAMENX c2 c3; MOVE c3 1; SWAPDB 1 2; GETSET copy v
  COPY text c1; GETDEL c1; COPY text c1; DELEX c1; COPY list c1; DEL c1; COPY list c1; UNLINK c1
  SET c1 v; DELIFEQ c1 v
  COPY text c1; SET c1 v GET; SETNX c2 v; SETEX c2 5000 v; PSETEX c2 5000000 v; MSET c1 v c2 v
  MSETNX c3 v; MSETEX 1 c3 w EX 5000; INCR n; DECR n; INCRBY n 2; DECRBY n 1; INCREX n
  INCRBYFLOAT n 0.5; PFADD hll 1x 2x 3x 4x 5x 6x; PFMERGE hll2 hll; PFADD few a; PFDEBUG TODENSE few
  LPUSH list a; RPUSH list b; LPUSHX list c; RPUSHX list d; LPOP list; RPOP list 2; LSET list 5 x
  LTRIM list 1 -2; LINSERT list BEFORE e50 y; LREM list 1 e60; LMOVE list list2 LEFT RIGHT
  RPOPLPUSH list list2; LMPOP 1 list LEFT COUNT 2; BLPOP list 0; BRPOP list 0
  BLMOVE list list2 LEFT LEFT 0; BRPOPLPUSH list list2 0; BLMPOP 0 1 list RIGHT
  LMOVEM list list2 LEFT LEFT COUNT 3 OBO; LMOVEM list list2 RIGHT LEFT COUNT 3 BULK
  LMOVEM list list LEFT LEFT EXACTLY 3 OBO; BLMOVEM list list2 LEFT RIGHT 0 COUNT 2 BULK
  SORT list2 ALPHA STORE sorted; SORT set BY nosort STORE sorted2
  SADD set x; SREM set m1; SMOVE set set2 m2; SPOP set; SPOP set 2; SINTERSTORE s3 set set2
  SUNIONSTORE s3 set set2; SDIFFSTORE s3 set none
  HSET hash f1 x; HMSET hash f2 x; HSETNX hash new x; HDEL hash f3; HINCRBY hash f4 1
  HINCRBYFLOAT hash f5 0.5; HGETDEL hash FIELDS 2 f6 none; HSETEX hash FIELDS 1 f7 x
  HEXPIRE hash 0 FIELDS 1 f8; HIMPORT SET imported fields 1
  ZADD zset 5 x; ZINCRBY zset 0.1 m1; ZREM zset m2; ZREMRANGEBYRANK zset 5 6
  ZREMRANGEBYSCORE zset 20 21; ZREMRANGEBYLEX lex - [pppppppppppppppppppp10; ZPOPMIN zset
  ZPOPMAX zset; ZMPOP 1 zset MIN; BZPOPMIN zset 0; BZPOPMAX zset 0; BZMPOP 0 1 zset MAX
  ZRANGESTORE z2 zset 0 -1; ZUNIONSTORE z2 2 z2 lex WEIGHTS 0.3 2; ZINTERSTORE z3 2 zset z2
  ZUNIONSTORE z4 3 zset z2 lex AGGREGATE MAX; ZDIFFSTORE z5 2 zset none; GEOADD geo 2 2 x
  GEOSEARCHSTORE g2 geo FROMLONLAT 0 1 BYRADIUS 900 km; GEORADIUS geo 0 1 900 km STORE g3
  GEORADIUSBYMEMBER geo x 900 km STORE g4
  XADD stream 2000-1 f v; XADD stream MAXLEN 1000 2001-* f v; XTRIM stream MINID 3; XDEL stream 20-1
  XADD stream KEEPREF MINID 4 2002-1 f v; XTRIM stream MINID 6 DELREF; XACK stream g 8-1 30-1
  XACK stream h 8-1; XTRIM stream MINID 10 ACKED; XADD stream DELREF MINID 8 2003-1 f v
  XCLAIM stream g b 0 11-1; XCLAIM stream g b 0 12-1 20-1 RETRYCOUNT 7 JUSTID
  XCLAIM stream g c 0 60-1 FORCE LASTID 60-1; XCLAIM stream g idle 99999999 13-1
  XAUTOCLAIM stream g d 0 0 COUNT 4; XAUTOCLAIM stream h d 0 19 COUNT 3 JUSTID; XDEL stream 14-1
  XREADGROUP GROUP g a COUNT 2 STREAMS stream 13; XREADGROUP GROUP g e COUNT 2 STREAMS stream >
  XREADGROUP GROUP g e COUNT 1 CLAIM 0 STREAMS stream >; XDELEX stream IDS 1 31-1
  XDELEX stream DELREF IDS 2 32-1 5000-1; XDELEX stream ACKED IDS 2 30-1 33-1; XACK stream h 35-1
  XACKDEL stream g IDS 1 34-1; XACKDEL stream g ACKED IDS 2 35-1 36-1
  XACKDEL stream g DELREF IDS 1 37-1; XSETID stream 3000-1; XSETID stream 3001-1 ENTRIESADDED 5000
  XGROUP CREATE stream i $; XGROUP SETID stream i 5-1; XGROUP CREATECONSUMER stream i a
  XGROUP DELCONSUMER stream g c; XGROUP DESTROY stream i
  EVAL return(redis.call('LPUSH','list','x')) 0; IDEMPOTENT once 1000 HSET hash f9 x
  FUNCTION FLUSH; SFLUSH 3432 3432
`);

/** Redis 7.0 has no expiry of fields. */
const EXPIRING_FIELDS = rows(`
  HEXPIRE hash 5000 FIELDS 2 f10 f11; HPEXPIRE hash 5000000 NX FIELDS 2 f11 f12
  HEXPIREAT hash 4000000000 FIELDS 1 f13; HPEXPIREAT hash 4000000000123 FIELDS 1 f14
  HPERSIST hash FIELDS 1 f10; HGETEX hash EX 6000 FIELDS 2 f15 none
  HGETEX hash PERSIST FIELDS 1 f12
  HSETEX hash EX 7000 FIELDS 2 f16 x fields y; HSETEX hash KEEPTTL FIELDS 1 f13 x
  HINCRBYFLOAT hash f14 0.5; HINCRBY hash f15 1; HSET hash f11 x; HGETDEL hash FIELDS 1 f16
`);

/** Only their size is measured: these servers have no modules, or no such state of a stream. */
const SIZE_ONLY = rows(`
  VADD vectors VALUES 2 1 2 a; VSETATTR vectors a {}; VREM vectors a
  JSON.SET json $.n 2; JSON.MSET json $.n 3; JSON.MERGE json $.o {"b":2}; JSON.ARRAPPEND json $.a 1
  JSON.ARRINSERT json $.a 0 1; JSON.ARRPOP json $.a; JSON.ARRTRIM json $.a 1 -1
  JSON.NUMINCRBY json $.n 1; JSON.NUMMULTBY json $.n 2; JSON.STRAPPEND json $.s "x"
  JSON.NUMPOWBY json $.n 2; BF.RESERVE bloom 0.01 100000; BF.ADD bloom a; BF.MADD bloom b c
  BF.INSERT bloom ITEMS d; BF.LOADCHUNK bloom 4 abc
  TS.CREATE ts; TS.CREATE ts2; TS.CREATERULE ts ts2 AGGREGATION sum 10; TS.ALTER ts LABELS a b
  TS.ADD ts 1 1; TS.MADD ts 2 1 ts * 1; TS.INCRBY ts 1; TS.DECRBY ts 1; TS.DEL ts 1 1
  TS.DELETERULE ts ts2; ARSET array 0 a b c; ARMSET array 9 a; ARINSERT array a; ARSEEK array 1
  ARRING array 9 a; ARDEL array 0; ARDELRANGE array 0 1; CF.RESERVE cf 100000; CF.ADD cf a
  CF.ADDNX cf b; CF.INSERT cf ITEMS c; CF.INSERTNX cf ITEMS d; CF.DEL cf a; CF.COMPACT cf
  CF.LOADCHUNK cf 4 abc; CMS.INITBYDIM cms 2000 7; CMS.INITBYPROB cms2 0.001 0.01
  CMS.INCRBY cms a 1; CMS.MERGE cms2 1 cms; TOPK.RESERVE top 1000; TOPK.ADD top a
  TOPK.INCRBY top a 2; TDIGEST.CREATE td; TDIGEST.ADD td 1; TDIGEST.MERGE td 1 td; TDIGEST.RESET td
  JSON.TOGGLE json $.t; JSON.CLEAR json $.o; JSON.DEL json $.n; JSON.FORGET json $.s
  XNACK stream g FAIL IDS 1 40-1; XADD stream IDMP p 1 * f v; XADD stream IDMPAUTO p * f v
  XIDMPRECORD stream p 2 41-1; XCFGSET stream IDMP-MAXSIZE 5; FLUSHDB; FLUSHALL
`);

/** They change no key, run other commands, or carry the whole value themselves. */
const NOT_MEASURED =
  /^(ft\..*|search\..*|acl\|.*|script\|.*|function\|.*|evalsha|fcall|restore.*)$/;

test("the tables have every write command", () => {
  const names = [...commands.values()]
    .flatMap((each) => each.path === "container" ? [...each.subcommands.values()] : [each])
    .filter(({ path, name }) => path === "write" && !NOT_MEASURED.test(name))
    .map(({ name }) => name.toUpperCase());
  const measured = [...WRITES, ...EXPIRING_FIELDS, ...SIZE_ONLY]
    .flatMap(([name, word]) => [name, `${name}|${word}`]);
  expect(names.filter((name) => !measured.includes(name))).toEqual([]);
});

for (const peer of sample(PEERS, 3, 1)) {
  peer.describe(`a replica ${peer.name}`, () => {
    let balsa: Server;
    let replica: Server;
    let client: RespClient;
    let there: RespClient;
    beforeAll(async () => {
      balsa = await startBalsa({ http: false });
      client = await RespClient.open(balsa.port);
      await client.pipeline([["EVAL", FILL, "0"], ["HIMPORT", "PREPARE", "fields", "a"]]);
      replica = await peer.start(["--replicaof", `127.0.0.1 ${balsa.port}`]);
      there = await RespClient.open(replica.port);
      await caughtUp(balsa.port, replica.port);
    });
    afterAll(() => Promise.all([balsa.stop(), replica.kill9()]));

    const offset = async () => Number((await infoOf(balsa.port)).master_repl_offset);

    async function expectSmall(table: readonly string[][]): Promise<void> {
      const wrong: string[] = [];
      for (const argv of table) {
        const before = await offset();
        const reply = await client.command(...argv);
        const bytes = await offset() - before;
        if (reply instanceof RespError) wrong.push(`${argv.join(" ")}: ${reply.text}`);
        if (bytes > BYTES_MAX) wrong.push(`${argv.join(" ")}: ${bytes} bytes`);
      }
      expect(wrong).toEqual([]);
    }

    async function expectSame(...reads: readonly string[][]): Promise<void> {
      await caughtUp(balsa.port, replica.port);
      expect(await contentsOf(replica.port, 3)).toEqual(await contentsOf(balsa.port, 3));
      expect(await there.pipeline(reads)).toEqual(await client.pipeline(reads));
      expect(replica.output()).not.toContain("CRITICAL");
    }

    test("gets few bytes for each write, and has the same data", async () => {
      await expectSmall(WRITES);
      await expectSame(["PFCOUNT", "hll2"]);
      const groupsOf = async (server: RespClient) => {
        const groups = await server.command("XINFO", "GROUPS", "stream") as Decoded[][];
        return await Promise.all(groups.map(async (group) => {
          const pending = await server.command("XPENDING", "stream", `${group[1]}`, "-", "+", "99");
          // Without the idle times.
          return [group.slice(0, 8), (pending as Decoded[][]).map((row) => row.toSpliced(2, 1))];
        }));
      };
      expect(await groupsOf(there)).toEqual(await groupsOf(client));
    });

    test("gets few bytes for a field that expires", async () => {
      const before = await offset();
      await client.command("HPEXPIRE", "hash", "1", "FIELDS", "1", "f20");
      await until(async () => await there.command("HEXISTS", "hash", "f20") === 0, "it expires");
      await until(async () => (await infoOf(balsa.port, "stats")).expired_subkeys === "1", "HDEL");
      expect(await offset() - before).toBeLessThan(BYTES_MAX);
      await expectSmall(EXPIRING_FIELDS);
      if (peer === REDIS_7) return;
      const fields = ["f10", "f11", "f12", "f13", "f14", "f15", "f16", "fields"];
      await expectSame(["HPEXPIRETIME", "hash", "FIELDS", `${fields.length}`, ...fields]);
    });

    test("gets few bytes for changes of documents and of what only newer streams have", async () => {
      const document = { n: 1, s: "s", t: true, o: { a: 1 }, a: [1, 2], pad: "p".repeat(10_000) };
      await client.command("JSON.SET", "json", "$", JSON.stringify(document));
      await expectSmall(SIZE_ONLY);
    });
  });
}
