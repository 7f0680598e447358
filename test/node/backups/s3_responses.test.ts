import { afterEach, beforeEach, expect, test } from "bun:test";
import type { Clock } from "../../../src/base/clock.ts";
import { s3Location } from "../../../src/node/backups/s3_settings.ts";
import { S3Store } from "../../../src/node/backups/s3_store.ts";
import { keyedObjects } from "../../../src/simulator/nodes/backup_store.ts";
import { BUCKET, CREDENTIALS, FakeS3, type Fault } from "./fake_s3.ts";

const SILENCE_MS = 3_600_000;
const NAMES = ["x/1", "x/2", "x/3"];
const ERROR = "<Error><Code>InternalError</Code><Message>try again</Message></Error>";

let s3: FakeS3;
let store: S3Store;
let nowMs: number;
let credentialLoads: number;

/** Pauses pass immediately, and requests never time out. */
const clock: Clock = {
  monotonicMs: () => nowMs,
  wallMs: () => Date.now(),
  wallUs: () => Date.now() * 1000,
  after(delayMs, run) {
    if (delayMs < SILENCE_MS) {
      nowMs += delayMs;
      queueMicrotask(run);
    }
    return { cancel() {} };
  },
};

beforeEach(async () => {
  s3 = await FakeS3.start();
  for (const name of NAMES) s3.objects.set(name, Uint8Array.of(1));
  nowMs = credentialLoads = 0;
  store = new S3Store({
    place: "",
    location: await s3Location({ url: `s3://${BUCKET}`, endpoint: s3.url, region: "here" }, {}),
    credentials: () => (credentialLoads++, Promise.resolve(CREDENTIALS)),
    clock,
    timeoutMs: SILENCE_MS,
  });
});
afterEach(() => s3.stop());

function failNext(...faults: (Fault | undefined)[]): void {
  s3.fault = () => faults.shift();
}

const listed = async () => (await Array.fromAsync(store.list("x/"))).map(({ name }) => name);
const item = (key: string, size = "1") =>
  `<Contents><Key>${key}</Key><Size>${size}</Size></Contents>`;
const page = (content: string, isTruncated = "false") =>
  `<ListBucketResult><IsTruncated>${isTruncated}</IsTruncated>${content}</ListBucketResult>`;
const token = (text: string) => `<NextContinuationToken>${text}</NextContinuationToken>`;

test.each([
  ["is empty", ""],
  ["is cut short", page(item("x/1")).replace("</ListBucketResult>", "")],
  ["is followed by an error", page(item("x/1")) + ERROR],
  ["contains an error", page(item("x/1") + ERROR)],
  ["is an error", ERROR],
  ["is a proxy's page", "<html><body>Please log in</body></html>"],
  ["does not say whether it is truncated", `<ListBucketResult>${item("x/1")}</ListBucketResult>`],
  ["is truncated without a token", page(item("x/1"), "true")],
  ["has fewer keys than it counts", page(`<KeyCount>2</KeyCount>${item("x/1")}`)],
  ["has an entry without a key", page("<Contents><Size>1</Size></Contents>")],
  ["has a key with another prefix", page(item("y/1"))],
  ["has an invalid size", page(item("x/1", "many"))],
])("a page that %s is requested again, and never used", async (_, body) => {
  const fault = { status: 200, body };
  failNext(fault, undefined, fault);
  expect(await listed()).toEqual(NAMES);
  s3.fault = () => fault;
  await expect(listed()).rejects.toThrow(/invalid response|200 InternalError: try again/);
  await expect(store.directories("x")).rejects.toThrow(/invalid response|200 InternalError/);
});

test("a server that ignores the continuation token is an error, not an endless listing", async () => {
  s3.fault = () => ({ status: 200, body: page(token("same"), "true") });
  await expect(listed()).rejects.toThrow("no new continuation token");
  s3.fault = () => ({
    status: 200,
    body: page(token(`${s3.requests.length}`) + item("x/1"), "true"),
  });
  await expect(listed()).rejects.toThrow("repeats a page");
});

test("a long page is validated like a short one", async () => {
  const names = Array.from({ length: 1000 }, (_, at) => `x/${1000 + at}`);
  const items = names.map((name) => item(name));
  const withMiddle = (middle: string) => {
    const body = page(items.slice(0, 500).join("") + middle + items.slice(500).join(""));
    s3.fault = () => ({ status: 200, body });
    return listed();
  };
  expect(await withMiddle("")).toEqual(names);
  expect(await withMiddle(`<!-- ${items.join("")} -->`)).toEqual(names);
  await expect(withMiddle("<Contents><Key>x/1")).rejects.toThrow("not XML");
  await expect(withMiddle(ERROR)).rejects.toThrow("200 InternalError");
});

test("a token is followed although its page claims to be the last", async () => {
  failNext({ status: 200, body: page(token("x/1") + item("x/1")) });
  expect(await listed()).toEqual(NAMES);
});

test("a listing may have padding, namespaces, CDATA and the odd names of other programs", async () => {
  const body = `\n <?xml version="1.0"?>\n<ListBucketResult xmlns="urn:s3">\n` +
    `<IsTruncated> false </IsTruncated>${item("<![CDATA[x/a&b]]>")}${item("x/z&#x1;")}` +
    "</ListBucketResult>\n";
  failNext({ status: 200, body });
  expect(await listed()).toEqual(["x/a&b", "x/z "]);
});

test.each([ERROR, "<?xml version='1.0'?><Err", "<html></html>"])(
  "a request for an object is repeated after status 200 with %s",
  async (body) => {
    const fault = { status: 200, body };
    failNext(fault, undefined, fault, undefined, fault);
    await store.put("new", Uint8Array.of(7));
    expect([...(await store.get("new"))!]).toEqual([7]);
    await store.remove("new");
    expect([...s3.objects.keys()]).toEqual(NAMES);
  },
);

test("an object is downloaded again before it counts as damaged", async () => {
  const objects = keyedObjects(store, [1]);
  const name = await objects.write("new", Uint8Array.of(7, 8));
  const cut = { status: 200, body: "\x01\x07" };
  failNext(cut);
  expect([...await objects.open(await objects.fetch(name))]).toEqual([7, 8]);
  failNext(cut, cut);
  await expect(objects.open(await objects.fetch(name))).rejects.toThrow("is damaged");
});

test.each([
  { "retry-after": "20" },
  { "retry-after": "Mon, 04 May 2020 10:00:20 GMT", date: "Mon, 04 May 2020 10:00:00 GMT" },
] as Record<string, string>[])("the next attempt waits for %j", async (headers) => {
  failNext({ status: 503, body: "", headers });
  await store.put("new", Uint8Array.of(7));
  expect(nowMs).toBeWithin(20_000, 20_002);
});

test("during a long Retry-After, all requests fail without being sent", async () => {
  failNext({ status: 429, body: "", headers: { "retry-after": "300" } });
  await expect(store.remove("x/1")).rejects.toThrow("retry after 300 s");
  await expect(listed()).rejects.toThrow("retry after 300 s");
  expect(s3.requests).toHaveLength(1);
  nowMs = 290_000;
  expect(await listed()).toEqual(NAMES);
  expect(nowMs).toBe(300_000);
});

test("a versioned bucket is recognized by its configuration", async () => {
  const body = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
  failNext({ status: 200, body });
  await new Promise<void>((resolve) => store.watchVersioning(resolve));
  expect(s3.requests).toEqual(["GET "]);
});

test("without the permission to ask, a delete marker shows a versioned bucket", async () => {
  let reports = 0;
  await new Promise<void>((resolve) => {
    s3.fault = () => (resolve(), { status: 403, code: "AccessDenied" });
    store.watchVersioning(() => reports++);
  });
  const marker = (version: string) => ({
    status: 204,
    body: "",
    headers: { "x-amz-delete-marker": "true", "x-amz-version-id": version },
  });
  failNext(undefined, marker("null"), marker("1"), marker("2"));
  const counts = [];
  while (counts.length < 4) counts.push(await store.remove("x/1").then(() => reports));
  expect(counts).toEqual([0, 0, 1, 1]);
  expect(credentialLoads).toBe(1);
});
