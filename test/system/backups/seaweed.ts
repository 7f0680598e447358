// A real S3 server for tests.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { AwsClient } from "aws4fetch";
import { serverPath } from "../../machine.ts";
import { freePort, launch, scratchDirectory, until } from "../harness.ts";

const KEYS = { accessKeyId: "balsa", secretAccessKey: "secret/+" };
/** The credentials for a node or a command. */
export const ENVIRONMENT: Readonly<Record<string, string>> = {
  AWS_ACCESS_KEY_ID: KEYS.accessKeyId,
  AWS_SECRET_ACCESS_KEY: KEYS.secretAccessKey,
};
export const s3: AwsClient = new AwsClient({
  ...KEYS,
  service: "s3",
  region: "us-east-1",
  retries: 0,
});

/** Starts SeaweedFS with a bucket that has Object Lock, and returns its URL. */
export async function startSeaweed(): Promise<string> {
  const directory = scratchDirectory();
  const config = join(directory, "s3.json");
  const credentials = [{ accessKey: KEYS.accessKeyId, secretKey: KEYS.secretAccessKey }];
  const identities = [{ name: "balsa", credentials, actions: ["Admin", "Read", "Write", "List"] }];
  writeFileSync(config, JSON.stringify({ identities }));
  const words = [serverPath("WEED"), "server", `-dir=${directory}`, "-s3", `-s3.config=${config}`];
  words.push("-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false");
  words.push("-master.volumeSizeLimitMB=64", "-volume.max=30", "-s3.port.iceberg=0");
  let port = 0;
  for (const part of ["master", "volume", "filer", "s3"]) {
    port = await freePort();
    words.push(`-${part}.port=${port}`, `-${part}.port.grpc=${await freePort()}`);
  }
  launch(words, directory, {});
  const endpoint = `http://127.0.0.1:${port}`;
  const put = (path: string, init: RequestInit) =>
    s3.fetch(`${endpoint}/${path}`, { method: "PUT", ...init }).then(({ ok }) => ok, () => false);
  const headers = { "x-amz-bucket-object-lock-enabled": "true" };
  await until(() => put("bucket", { headers }), "a bucket");
  await until(() => put("bucket/probe", { body: "x" }), "a writable bucket");
  return endpoint;
}
