// The manual's requests, as common HTTP libraries send them by default.
import { afterAll, beforeAll, expect, test } from "bun:test";
import { testWith } from "../../machine.ts";
import { cleanupAll, runToEnd, type Server, startBalsa } from "../harness.ts";
import { ask } from "../http_client.ts";

const REQUESTS: readonly (readonly [path: string, body: string, reply: string])[] = [
  ["/flushall", "", '{"result":"OK"}'],
  ["/incr/hits", "", '{"result":1}'],
  ["/expire/hits/60", "", '{"result":1}'],
  ["/set/lock/1?NX&EX=60", "", '{"result":"OK"}'],
  ["/set/note?EX=100", "any bytes", '{"result":"OK"}'],
  ["/mget/note/lock", "", '{"result":["any bytes","1"]}'],
  ["/", '["INCRBY","visits","5"]', '{"result":5}'],
  ["/pipeline", '[["SET","a","1"],["GET","a"]]', '[{"result":"OK"},{"result":"1"}]'],
];

/** Programs that post each pair of a URL and a body among their arguments, and print the replies. */
const CLIENTS: Readonly<Record<string, readonly string[]>> = {
  python3: [
    "python3",
    "-c",
    `import sys, urllib.request
for url, body in zip(sys.argv[1::2], sys.argv[2::2]):
  print(urllib.request.urlopen(url, body.encode()).read().decode(), end="")`,
  ],
  ruby: [
    "ruby",
    "-rnet/http",
    "-e",
    "ARGV.each_slice(2) { |url, body| print Net::HTTP.post(URI(url), body).body }",
  ],
  php: [
    "php",
    "-r",
    `foreach (array_chunk(array_slice($argv, 1), 2) as [$url, $body]) {
      $request = ["http" => ["method" => "POST", "content" => $body]];
      echo @file_get_contents($url, false, stream_context_create($request));
    }`,
  ],
  curl: ["sh", "-c", 'while [ "$1" ]; do curl -s -d "$2" "$1"; shift 2; done', "sh"],
};

let server: Server;
beforeAll(async () => void (server = await startBalsa()));
afterAll(cleanupAll);

for (const [program, words] of Object.entries(CLIENTS)) {
  testWith(program)(`${program} posts commands, with and without a body`, async () => {
    const pairs = REQUESTS.flatMap((
      [path, body],
    ) => [`http://127.0.0.1:${server.httpPort}${path}`, body]);
    const { output } = await runToEnd(["env", "no_proxy=127.0.0.1", ...words, ...pairs]);
    expect(output).toBe(REQUESTS.map(([, , reply]) => reply).join(""));
  });
}

test.each([
  ["GET", "/kv/a", undefined, "/get/KEY"],
  ["PUT", "/kv/a", "1", "/set/KEY/VALUE"],
  ["DELETE", "/kv/a", undefined, "/del/KEY"],
  ["POST", "/set", '{"key":"a","value":"1"}', "/set/KEY/VALUE"],
  ["POST", "/", '{"key":"a"}', '["SET","key","value"]'],
  ["POST", "/", "SET a 1", '["SET","key","value"]'],
  ["POST", "/pipeline", '["GET","a"]', '[["SET"'],
  ["GET", "/", undefined, "/console"],
])("the guess %s %s %s gets an example", async (method, path, body, example) => {
  expect((await ask(server.httpPort, path, { method, body })).json)
    .toEqual({ error: expect.stringContaining(example) });
});

test.each<[Record<string, string>, number]>([
  [{ "Origin": "http://proxy.lan", "Balsa-Console": "1" }, 200],
  [{ "Origin": "https://proxy.lan", "Sec-Fetch-Site": "same-origin" }, 200],
  [{ "Origin": "http://proxy.lan" }, 403],
  [{ "Origin": "http://proxy.lan", "Sec-Fetch-Site": "cross-site", "Balsa-Console": "1" }, 403],
  [{ "Origin": "http://public.example", "Balsa-Console": "1" }, 403],
])("without a token, a page's request %j through a proxy gets %d", async (headers, status) => {
  expect((await ask(server.httpPort, "/ping", { method: "POST", headers })).status).toBe(status);
});
