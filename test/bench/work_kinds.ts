/** The kinds of work that `work_units.ts` measures, in Lua. `r` is redis.call. */

export interface WorkKind {
  readonly name: string;
  /** Creates the keys. */
  readonly data: string;
  /** Runs once before the loop. */
  readonly before: string;
  /** The body of the loop over `i`. */
  readonly each: string;
  /** Whether the cache is emptied before the loop, which then runs at most nine times. */
  readonly isUncached?: boolean;
}

/** `rows`: Lua by the name of a kind. */
function on(data: string, rows: Record<string, string>, before = ""): WorkKind[] {
  return Object.entries(rows).map(([name, each]) => ({ name, data, before, each }));
}

/** Calls commands, given as words. A word that begins with `=` is an expression. */
function calls(...lines: string[]): Record<string, string> {
  return Object.fromEntries(lines.map((line) => {
    const words = line.split(" ").map((word) => word[0] === "=" ? word.slice(1) : `'${word}'`);
    return [line.replaceAll("=", "").slice(0, 32), `r(${words.join(", ")})`];
  }));
}

const fill = (call: string, count = 20_000) => `for i = 1, ${count} do r(${call}) end `;
const MANY = "local t = {} for j = 1, 1000 do t[j] = tostring(j * 17) end ";
const SOME_KEY = "'key:' .. math.random(50000)";
const LONG = "local s = string.rep('abcdefgh', 2^14) ";
const text = (word: string) =>
  `local w = {} for j = 1, 600 do w[j] = 'word' .. ${word} end ` +
  "r('HSET', 'doc:' .. i, 'body', table.concat(w, ' '))";

/** The index of the kinds whose names begin with "index". */
export const INDEX = "FT.CREATE i PREFIX 1 doc: SCHEMA body TEXT n NUMERIC tags TAG " +
  "v VECTOR HNSW 6 TYPE FLOAT32 DIM 768 DISTANCE_METRIC L2";

export const KINDS: readonly WorkKind[] = [
  ...on("", {
    "Lua: arithmetic": "local x = 0 for j = 1, 1000 do x = x + j % 7 end",
    "Lua: strings": "local x = string.format('%d %s', i, tostring(i / 3)):gsub('%d', 'x')",
    "Lua: tables": "local x = {} for j = 1, 100 do x['k' .. j] = {j} end",
    "Lua: cjson": "cjson.decode(cjson.encode({i / 3, 'text', {a = 1.5, b = {1, 2, 3}}}))",
    "Lua: cmsgpack": "cmsgpack.unpack(cmsgpack.pack({i / 3, 'text', {a = 1.5, b = {1, 2}}}))",
    "Lua: sha1hex": "redis.sha1hex('a')",
    "Lua: errors": "pcall(error, 'x')",
    "Lua: refused calls": "redis.pcall('NOSUCH')",
    ...calls("PING", "TIME", "PUBLISH c m", "INFO", "DBSIZE", "SET =i v"),
    ...calls("HSET h =i v", "SADD s =i", "ZADD z =i =i", "RPUSH l =i", "XADD x * f v"),
    ...calls("INCRBYFLOAT f 0.1", "GEOADD g 1 2 =i", "PFADD p =i", "BF.ADD b =i"),
  }),
  ...on(
    fill("'SET', 'key:' .. i, string.rep('v', 100), 'EX', 9999", 50_000),
    {
      // The first pass counts a tenth.
      "KEYS, five times": "for j = 1, 5 do r('KEYS', '*x*') end",
      "SCAN, five passes": "for j = 1, 250 do r('SCAN', 0, 'COUNT', 1000) end",
      "SFLUSH of an empty slot": "r('SFLUSH', 0, 0)",
      "RANDOMKEY": "for j = 1, 500 do r('RANDOMKEY') end",
      "GET": `for j = 1, 500 do r('GET', ${SOME_KEY}) end`,
      "GET of a missing key": "for j = 1, 500 do r('GET', math.random(1e9)) end",
      "SET of an existing key": `for j = 1, 500 do r('SET', ${SOME_KEY}, j) end`,
      "EXPIRE": `for j = 1, 500 do r('EXPIRE', ${SOME_KEY}, 9999) end`,
      "MGET": `local t = {} for j = 1, 500 do t[j] = ${SOME_KEY} end r('MGET', unpack(t))`,
    },
  ).map((kind) => ({ ...kind, isUncached: true })),
  ...on(
    "r('SET', 's', string.rep('abcdefgh', 2^17)) r('SET', 'a', string.rep('ab', 300)) " +
      fill("'PFADD', 'p', i") + fill("'PFADD', 'q', i", 500),
    calls(
      "GET s",
      "SET =s v",
      "APPEND =i =s",
      "GETRANGE s 0 -1",
      "SETRANGE s 0 =s",
      "BITCOUNT s",
      "BITPOS s 0 9",
      "BITOP XOR d s s",
      "COPY s d REPLACE",
      "DIGEST s",
      "DUMP s",
      "LCS a a",
      "PFCOUNT p q",
      "PFMERGE m p q",
      "PFADD q =unpack(t)",
      "PFADD p =s",
      "BF.MADD b =unpack(t)",
      "BF.MEXISTS b =unpack(t)",
      "SADD set =s",
    ),
    LONG + MANY,
  ),
  ...on(
    fill("'HSET', 'h', i, i") + fill("'SADD', 's', i") + fill("'SADD', 'u', i * 2") +
      fill("'ZADD', 'z', i / 7, i") + fill("'RPUSH', 'l', i") + fill("'ZADD', 'lex', 0, i"),
    {
      ...calls(
        "HGETALL h",
        "HKEYS h",
        "HMGET h =unpack(t)",
        "HSET h =unpack(t)",
        "HRANDFIELD h 1000",
        "HSCAN h 0 COUNT 1000 MATCH x",
        "HTTL h FIELDS 1000 =unpack(t)",
        "HEXPIRE h =9999+i FIELDS 1000 =unpack(t)",
        "SMEMBERS s",
        "SMISMEMBER s =unpack(t)",
        "SADD s =unpack(t)",
        "SREM lost =unpack(t)",
        "SINTERCARD 2 s u",
        "SUNIONSTORE d s u",
        "SDIFFSTORE d s u",
        "SORT s LIMIT 0 1",
        "SORT l ALPHA STORE d",
        "ZRANGE z 0 -1 WITHSCORES",
        "ZRANGEBYSCORE z 0 inf LIMIT 19000 1",
        "ZRANGEBYLEX lex - + LIMIT 19000 1",
        "ZLEXCOUNT lex [1 [7",
        "ZMSCORE z =unpack(t)",
        "ZADD y =unpack(t)",
        "ZUNIONSTORE d 2 z s",
        "ZINTERCARD 2 z s",
        "ZRANGESTORE d z 0 -1",
        "ZRANDMEMBER z -1000",
        "LRANGE l 0 -1",
        "LPOS l x",
        "LREM l 0 x",
        "LINSERT l BEFORE x y",
        "RPUSH m =unpack(t)",
        "COPY z d REPLACE",
        "DUMP z",
        "DUMP l",
        "MEMORY USAGE h SAMPLES 0",
        "OBJECT ENCODING l",
      ),
      "RESTORE": "d = d or r('DUMP', 'z') r('RESTORE', 'd', 0, d, 'REPLACE')",
    },
    MANY + "local d",
  ),
  ...on(
    fill("'XADD', 'x', i, 'f', i") + "r('XGROUP', 'CREATE', 'x', 'g', 0) " +
      "r('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 'x', '>') " +
      fill("'XGROUP', 'CREATECONSUMER', 'x', 'g', i", 2000) +
      fill("'GEOADD', 'geo', i / 2000, 1, i"),
    calls(
      "XRANGE x - +",
      "XREAD STREAMS x 0",
      "XREADGROUP GROUP g c STREAMS x 0",
      "XPENDING x g",
      "XPENDING x g IDLE 99999999 - + 1",
      "XAUTOCLAIM x g c 99999999 0 COUNT 1000",
      "XAUTOCLAIM x g c 0 0 COUNT 1000 JUSTID",
      "XCLAIM x g c 99999999 =unpack(t)",
      "XINFO CONSUMERS x g",
      "XINFO STREAM x FULL COUNT 0",
      "XTRIM x MAXLEN 0 ACKED",
      "DUMP x",
      "COPY x d REPLACE",
      "GEOSEARCH geo FROMLONLAT 5 1 BYRADIUS 999 km COUNT 1",
      "GEOPOS geo =unpack(t)",
    ),
    MANY,
  ),
  ...on(
    "local t = {} for j = 1, 5000 do t[j] = {id = j, name = 'n' .. j} end " +
      "r('SET', 'text', cjson.encode(t)) r('JSON.SET', 'j', '$', cjson.encode(t))",
    {
      ...calls(
        "JSON.GET j",
        "JSON.GET j $..none",
        "JSON.GET j $[?(@.id<0)]",
        'JSON.GET j $[?(@.name=~"x.*y")]',
        "JSON.SET k $ =s",
        "JSON.MERGE k $ =s",
        "JSON.NUMINCRBY j $..id 1",
        "JSON.ARRINDEX j $ 0",
        "JSON.DEBUG MEMORY j",
        "JSON.RESP j",
        "DUMP j",
        "COPY j d REPLACE",
      ),
    },
    "local s = r('GET', 'text')",
  ),
  ...on(
    "local function v() local t = {} for j = 1, 64 do t[j] = math.random() end return t end " +
      fill("'VADD', 'v', 'VALUES', 64, unpack((function(t) t[65] = i return t end)(v()))", 5000),
    {
      "VADD": "t[65] = 'e' .. i r('VADD', 'v', 'VALUES', 64, unpack(t))",
      ...calls("VRANDMEMBER v 1000", "VRANGE v - + 1000", "VEMB v 1"),
    },
    "local t = {} for j = 1, 64 do t[j] = math.random() end",
  ),
  ...on(
    fill("'TS.ADD', 'ts', i * 10, math.random()") +
      fill("'TS.ADD', 'ts' .. i, 1, 1, 'LABELS', 'kind', 'a', 'id', i", 1000) +
      "r('TS.CREATE', 'from') r('TS.CREATE', 'to') " +
      "r('TS.CREATERULE', 'from', 'to', 'AGGREGATION', 'avg', 100000) " +
      fill("'TS.ADD', 'from', i * 10, i"),
    calls(
      "TS.ADD new =i =i",
      "TS.ADD ts =i*10+1 1 ON_DUPLICATE LAST",
      "TS.ADD from =i*10+1 1 ON_DUPLICATE LAST",
      "TS.CREATE =i LABELS a b c d",
      "TS.RANGE ts - +",
      "TS.RANGE ts - + AGGREGATION avg 1000",
      "TS.REVRANGE ts - + FILTER_BY_VALUE 2 3",
      "TS.RANGE ts 0 30000 AGGREGATION twa 1 EMPTY",
      "TS.MGET FILTER kind=a",
      "TS.MRANGE - + FILTER kind=a GROUPBY kind REDUCE sum",
      "TS.QUERYINDEX kind=a id!=1",
      "TS.INFO ts DEBUG",
      "DUMP ts",
    ),
  ),
  ...on(
    fill("'ARSET', 'a', i * 3, i"),
    calls(
      "ARSET b =i*1000 =unpack(t)",
      "ARMSET c =unpack(t)",
      "ARMGET a =unpack(t)",
      "ARGETRANGE a 0 60000",
      "ARSCAN a 0 60000",
      "AROP a 0 60000 SUM",
      "ARGREP a - + GLOB *x*",
      "ARGREP a - + RE (1|2)+x",
      "ARRING r 5000 =unpack(t)",
      "DUMP a",
    ),
    MANY,
  ),
  ...on(
    "r('CF.RESERVE', 'cf', 1000000) r('CMS.INITBYDIM', 'cms', 20000, 5) " +
      "r('CMS.INITBYDIM', 'sum', 20000, 5) r('TOPK.RESERVE', 'top', 100, 2000, 7, 0.9) " +
      "r('TDIGEST.CREATE', 'td') " + fill("'TDIGEST.ADD', 'td', i") + fill("'TOPK.ADD', 'top', i"),
    calls(
      "CF.INSERTNX cf ITEMS =unpack(t)",
      "CF.MEXISTS cf =unpack(t)",
      "CMS.INCRBY cms =unpack(t)",
      "CMS.QUERY cms =unpack(t)",
      "CMS.MERGE sum 2 cms cms",
      "TOPK.ADD top =unpack(t)",
      "TOPK.INCRBY top =i 100000",
      "TOPK.QUERY top =unpack(t)",
      "TOPK.LIST top",
      "TDIGEST.ADD td =unpack(t)",
      "TDIGEST.CDF td =unpack(t)",
      "TDIGEST.MERGE merged 2 td td",
    ),
    MANY,
  ),
  ...on(
    "r('SET', 'other', 1)",
    {
      "index: different words": text("math.random(50000)"),
      "index: a field beside a text": "r('HINCRBY', 'doc:' .. i % 50 + 1, 'n', 1)",
      "index: repeated words": text("j % 10"),
      "index: numbers": "r('HSET', 'doc:n' .. i, 'n', i)",
      "index: tags": "r('HSET', 'doc:t' .. i, 'tags', table.concat(t, ','))",
      "index: vectors": "r('HSET', 'doc:v' .. i, 'v', string.rep(struct.pack('f', i), 768))",
    },
    MANY,
  ),
];
