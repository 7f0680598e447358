import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { SYSTEM_CLOCK } from "../../../src/base/clock.ts";
import { s3Location } from "../../../src/node/backups/s3_settings.ts";
import { S3Store } from "../../../src/node/backups/s3_store.ts";
import { runningClock } from "../../running_clock.ts";
import { BUCKET, CREDENTIALS, FakeS3, SLOW_PAUSE_MS } from "./fake_s3.ts";

const bytes = (text: string) => new TextEncoder().encode(text);

describe("S3Store", () => {
  let s3: FakeS3;
  beforeEach(async () => {
    s3 = await FakeS3.start();
  });
  afterEach(() => s3.stop());

  const storeAt = async (
    prefix: string,
    credentials = CREDENTIALS,
    timeoutMs = 30_000,
    clock = SYSTEM_CLOCK,
  ) => {
    const place = `s3://${BUCKET}/${prefix}`;
    return new S3Store({
      place,
      location: await s3Location({ url: place, endpoint: s3.url, region: "here" }, {}),
      credentials: () => Promise.resolve(credentials),
      clock,
      timeoutMs,
    });
  };

  test("writes, reads, lists and removes, under any prefix", async () => {
    for (const prefix of ["", "a/b", "a b+c&d/ü/"]) {
      s3.objects.clear();
      const store = await storeAt(prefix);
      const names = ["x/1", "x/2", "x/3", "x/4", "x/5", "y"];
      for (const name of names) await store.put(name, bytes(name));
      expect([...s3.objects.keys()][0]).toBe(`${prefix}${/^$|\/$/.test(prefix) ? "" : "/"}x/1`);
      const listed = names.slice(0, 5).map((name) => ({ name, bytes: 3 }));
      expect(await Array.fromAsync(store.list("x/"))).toEqual(listed);
      expect(await Array.fromAsync(store.list("x/", "x/2"))).toEqual(listed.slice(2));
      expect(await Array.fromAsync(store.list("none/"))).toEqual([]);
      expect(await store.directories("")).toEqual(["x"]);
      expect(await store.directories("y")).toEqual([]);
      expect(await store.get("x/2")).toEqual(bytes("x/2"));
      await store.remove("x/2");
      await store.remove("x/2");
      expect(await store.get("x/2")).toBeUndefined();
    }
  });

  test("retries while the server fails, disconnects or does not respond", async () => {
    using clock = runningClock();
    const store = await storeAt("p", CREDENTIALS, 2000, clock);
    const faults = [{ status: 503, code: "SlowDown" }, "cut", "silent"] as const;
    let at = 0;
    s3.fault = () => faults[at++];
    // The last of these attempts was carried out unseen.
    await store.put("name", bytes("content"));
    expect(s3.requests).toHaveLength(4);
    expect(await store.get("name")).toEqual(bytes("content"));
  });

  test("a download may take any time while bytes arrive, and ends on silence", async () => {
    const silenceMs = 2000;
    using clock = runningClock();
    const store = await storeAt("p", CREDENTIALS, silenceMs, clock);
    const content = bytes("x".repeat(1.5 * silenceMs / SLOW_PAUSE_MS));
    s3.objects.set("p/name", content);
    const faults = ["stalled", "slow"] as const;
    let at = 0;
    s3.fault = () => faults[at++];
    expect(await store.get("name")).toEqual(content);
    expect(s3.requests).toHaveLength(2);
  }, 300_000);

  test("names the region of a bucket that is elsewhere", async () => {
    s3.fault = () => ({ status: 301, code: "PermanentRedirect", region: "eu-west-2" });
    await expect((await storeAt("p")).put("name", bytes("1"))).rejects.toThrow(
      "the bucket is in eu-west-2, not in here: set --backup-region eu-west-2",
    );
  });

  test("gets new credentials when temporary ones are refused", async () => {
    const issued = { ...CREDENTIALS, sessionToken: "token", expiresMs: Date.now() + 3_600_000 };
    const renewed = { ...issued, secretAccessKey: "renewed" };
    const all = [issued, renewed];
    const store = new S3Store({
      place: "",
      location: await s3Location({ url: `s3://${BUCKET}`, endpoint: s3.url, region: "here" }, {}),
      credentials: () => Promise.resolve(all.shift()!),
      clock: SYSTEM_CLOCK,
    });
    for (const credentials of [issued, renewed]) {
      s3.credentials = credentials;
      await store.put(credentials.secretAccessKey, bytes("1"));
    }
    expect(s3.objects.size).toBe(2);
  });

  test("reports the reason for a refusal once", async () => {
    const store = await storeAt("p", { ...CREDENTIALS, secretAccessKey: "wrong" });
    const reason = "403 SignatureDoesNotMatch: as planned & told";
    expect(await store.get("name").catch(String)).toBe(`S3Error: ${reason}`);
    expect(s3.requests).toHaveLength(1);
  });
});

describe("the location of a bucket", () => {
  const at = async (url: string, more = {}, environment = {}) => {
    const { bucketUrl, prefix, region } = await s3Location({ url, ...more }, {
      AWS_CONFIG_FILE: "/none",
      ...environment,
    });
    return [bucketUrl, prefix, region];
  };

  test("is found by flags and AWS's environment", async () => {
    const amazon = "https://b.s3.us-east-1.amazonaws.com/";
    expect(await at("s3://b")).toEqual([amazon, "", "us-east-1"]);
    expect(await at("s3://b/p/q/")).toEqual([amazon, "p/q/", "us-east-1"]);
    expect(await at("s3://b.c/p", { region: "eu-1" })).toEqual([
      "https://s3.eu-1.amazonaws.com/b.c/",
      "p/",
      "eu-1",
    ]);
    const minio = { AWS_ENDPOINT_URL: "http://127.0.0.1:9000", AWS_REGION: "auto" };
    expect(await at("s3://b/p", {}, minio)).toEqual(["http://127.0.0.1:9000/b/", "p/", "auto"]);
    const host = { endpoint: "https://fly.example:444/", urlStyle: "host" };
    expect(await at("s3://b/p", host, minio)).toEqual(["https://b.fly.example:444/", "p/", "auto"]);
  });
});
