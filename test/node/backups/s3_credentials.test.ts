import { afterAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { SYSTEM_CLOCK } from "../../../src/base/clock.ts";
import { unsupportedAwsSettings } from "../../../src/node/backups/aws_profile.ts";
import { s3Location } from "../../../src/node/backups/s3_settings.ts";
import { SCRIPT_TURNS } from "../../machine.ts";
import { ROOT, runToEnd } from "../../system/harness.ts";
import { CredentialCache, loadCredentials } from "../../../src/node/backups/s3_credentials.ts";

const directory = mkdtempSync(join(tmpdir(), "balsa-aws-"));
const EXPIRATION = "2030-01-02T03:04:05Z";
const ISSUED = {
  accessKeyId: "id",
  secretAccessKey: "a+b/c",
  sessionToken: "t&u",
  expiresMs: Date.parse(EXPIRATION),
};

/** Plays STS at /sts, and a container's endpoint elsewhere. Both want the token "right". */
const issuer = Bun.serve({
  hostname: "127.0.0.1",
  port: 0,
  async fetch(request) {
    if (new URL(request.url).pathname.slice(0, 4) !== "/sts") {
      if (request.headers.get("authorization") !== "right") {
        return new Response("", { status: 401 });
      }
      const answer = { AccessKeyId: "id", SecretAccessKey: "a+b/c", Token: "t&u" };
      return Response.json({ ...answer, Expiration: EXPIRATION });
    }
    const form = Object.fromEntries(new URLSearchParams(await request.text()));
    const signer = /Credential=(\w+)/.exec(request.headers.get("authorization") ?? "")?.[1];
    const isRight = form.RoleArn === "arn:role" &&
      (form.Action === "AssumeRole"
        ? signer === "base" && form.ExternalId === "x"
        : form.WebIdentityToken.trim() === "right");
    if (!isRight) {
      const error = "<Error><Code>InvalidIdentityToken</Code><Message>no</Message></Error>";
      return new Response(`<ErrorResponse>${error}</ErrorResponse>`, { status: 400 });
    }
    return new Response(
      `<${form.Action}Response><${form.Action}Result>` +
        "<Credentials><AccessKeyId>id</AccessKeyId><SecretAccessKey>a+b/c</SecretAccessKey>" +
        `<SessionToken>t&amp;u</SessionToken><Expiration>${EXPIRATION}</Expiration></Credentials>` +
        `</${form.Action}Result></${form.Action}Response>`,
    );
  },
});
/** The requests that `metadata` has received. */
const asked: string[] = [];
/** Plays EC2's instance metadata service. As "v1" it has no tokens, and as "bare" no role. */
const metadataOf = (kind: string) =>
  Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch({ url, method, headers }) {
      const path = new URL(url).pathname.replace("/latest", "");
      asked.push(path);
      if (path === "/api/token") {
        const isRight = method === "PUT" && headers.has("x-aws-ec2-metadata-token-ttl-seconds");
        return new Response("token", { status: kind === "v1" ? 404 : isRight ? 200 : 400 });
      }
      if (kind !== "v1" && headers.get("x-aws-ec2-metadata-token") !== "token") {
        return new Response("", { status: 401 });
      }
      if (kind === "bare") return new Response("", { status: 404 });
      if (!path.endsWith("/security-credentials/role")) return new Response("role\n");
      const answer = { AccessKeyId: "id", SecretAccessKey: "a+b/c", Token: "t&u" };
      return Response.json({ ...answer, Expiration: EXPIRATION });
    },
  });
const metadata = { v1: metadataOf("v1"), v2: metadataOf("v2"), bare: metadataOf("bare") };

function metadataAt(kind: keyof typeof metadata): Record<string, string> {
  return { AWS_EC2_METADATA_SERVICE_ENDPOINT: metadata[kind].url.origin };
}

afterAll(async () => {
  for (const server of Object.values(metadata)) await server.stop();
  await issuer.stop();
  rmSync(directory, { recursive: true });
});

function file(name: string, content: string | Uint8Array): string {
  writeFileSync(join(directory, name), content);
  return join(directory, name);
}

/** Loads credentials while the process has only these of AWS's variables, and those of the mocks. */
async function load(environment: Record<string, string>) {
  const none = join(directory, "none");
  const files = { AWS_SHARED_CREDENTIALS_FILE: none, AWS_CONFIG_FILE: none };
  const before = Object.entries(process.env).filter(([name]) => name.startsWith("AWS_"));
  const mocks = { ...metadataAt("bare"), AWS_ENDPOINT_URL_STS: `${issuer.url}sts` };
  const all = { ...files, ...mocks, ...environment };
  for (const [name] of before) delete process.env[name];
  Object.assign(process.env, all);
  try {
    return await loadCredentials("r");
  } finally {
    for (const name of Object.keys(all)) delete process.env[name];
    Object.assign(process.env, Object.fromEntries(before));
  }
}

test("AWS_PROFILE comes before the keys of the environment, which may be its source", async () => {
  const config = "[profile role]\nrole_arn = arn:role\ncredential_source = Environment\n" +
    "external_id = x\n[profile keys]\naws_access_key_id = own\naws_secret_access_key = s\n" +
    "[profile region]\nregion = r\n[profile broken]\ncredential_process = /none\n";
  const keys = { AWS_ACCESS_KEY_ID: "base", AWS_SECRET_ACCESS_KEY: "s" };
  const of = (AWS_PROFILE: string) =>
    load({ ...keys, AWS_CONFIG_FILE: file("config", config), AWS_PROFILE });
  expect(await of("role")).toEqual(ISSUED);
  expect((await of("keys")).accessKeyId).toBe("own");
  expect((await of("region")).accessKeyId).toBe("base");
  await expect(of("broken")).rejects.toThrow("credential_process failed");
});

test("credentials come from the environment or a file, as any editor saves it", async () => {
  const text = "[default]\naws_access_key_id = a\naws_secret_access_key = b==\n\n" +
    "[other]\naws_access_key_id=c\naws_secret_access_key=d\naws_session_token=e\n";
  const windows = `\ufeff${text.replaceAll("\n", "\r\n")}`;
  for (const content of [text, windows, Buffer.from(windows, "utf16le")]) {
    const environment = { AWS_SHARED_CREDENTIALS_FILE: file("credentials", content) };
    expect(await load(environment)).toEqual({ accessKeyId: "a", secretAccessKey: "b==" });
    expect(await load({ ...environment, AWS_PROFILE: "other" }))
      .toEqual({ accessKeyId: "c", secretAccessKey: "d", sessionToken: "e" });
    const own = { AWS_ACCESS_KEY_ID: "x", AWS_SECRET_ACCESS_KEY: "y", ...environment };
    expect((await load(own)).accessKeyId).toBe("x");
    await expect(load({ ...environment, AWS_PROFILE: "none" }))
      .rejects.toThrow("no credentials for S3: set AWS_ACCESS_KEY_ID");
  }
});

test("a web identity token is exchanged, and read anew each time", async () => {
  const token = file("token", "right\n");
  const environment = { AWS_WEB_IDENTITY_TOKEN_FILE: token, AWS_ROLE_ARN: "arn:role" };
  expect(await load(environment)).toEqual(ISSUED);
  const config = file(
    "config",
    `[default]\nrole_arn = arn:role\nweb_identity_token_file = ${token}`,
  );
  expect(await load({ AWS_CONFIG_FILE: config })).toEqual(ISSUED);
  file("token", "wrong");
  await expect(load(environment)).rejects.toThrow(
    "InvalidIdentityTokenException: no",
  );
});

test("a profile comes before the web identity of the variables", async () => {
  const pod = { AWS_WEB_IDENTITY_TOKEN_FILE: file("token", "right"), AWS_ROLE_ARN: "arn:role" };
  const keys = "[profile p]\naws_access_key_id = own\naws_secret_access_key = s\n";
  const environment = { ...pod, AWS_CONFIG_FILE: file("config", `${keys}[profile q]\nregion = r`) };
  expect((await load({ ...environment, AWS_PROFILE: "p" })).accessKeyId).toBe("own");
  expect(await load({ ...environment, AWS_PROFILE: "q" })).toEqual(ISSUED);
});

test("the role of an EC2 instance is the last source", async () => {
  expect(await load(metadataAt("v2"))).toEqual(ISSUED);
  expect(await load(metadataAt("v1"))).toEqual(ISSUED);
  await expect(load({ ...metadataAt("v1"), AWS_EC2_METADATA_V1_DISABLED: "true" }))
    .rejects.toThrow("no credentials for S3");
  await expect(load({})).rejects.toThrow(/set AWS_ACCESS_KEY_ID.*instance metadata/);
  expect(await unsupportedAwsSettings({ ...metadataAt("v2"), AWS_CONFIG_FILE: "" })).toEqual([]);
});

test("AWS_EC2_METADATA_DISABLED prevents each request for instance metadata", async () => {
  asked.length = 0;
  const disabled = { ...metadataAt("v2"), AWS_EC2_METADATA_DISABLED: "true" };
  await expect(load(disabled)).rejects.toThrow("access disabled");
  const config = "[default]\nrole_arn = arn:role\nsource_profile = ec2\n" +
    "[profile ec2]\nrole_arn = arn:role\ncredential_source = Ec2InstanceMetadata\n";
  await expect(load({ ...disabled, AWS_CONFIG_FILE: file("config", config) }))
    .rejects.toThrow("AWS_EC2_METADATA_DISABLED");
  expect(asked).toEqual([]);
});

for (const { script, isMissing, title } of SCRIPT_TURNS) {
  test.skipIf(isMissing)(`instance metadata are not sent through a proxy: ${title}`, async () => {
    const files = { AWS_CONFIG_FILE: "/none", AWS_SHARED_CREDENTIALS_FILE: "/none" };
    const run = join(ROOT, "test/node/backups/s3_credentials_run.ts");
    const proxy = ["env", "NO_PROXY=", "no_proxy=", `HTTP_PROXY=${issuer.url}`];
    const environment = JSON.stringify({ ...files, ...metadataAt("v2") });
    const { output } = await runToEnd([...proxy, ...script, run, environment]);
    expect(JSON.parse(output)).toEqual(ISSUED);
  });

  test.skipIf(isMissing)(
    `a role is assumed with the keys of source_profile: ${title}`,
    async () => {
      const role = "role_arn = arn:role\nsource_profile = p\nexternal_id = x\nservices = s\n";
      const sts = `[services s]\nsts =\n  endpoint_url = ${issuer.url}sts\n`;
      const environment = JSON.stringify({
        ...metadataAt("bare"),
        AWS_PROFILE: "p",
        AWS_CONFIG_FILE: file("config", `[profile p]\n${role}${sts}`),
        AWS_SHARED_CREDENTIALS_FILE: file(
          "keys",
          "[p]\naws_access_key_id=base\naws_secret_access_key=s",
        ),
      });
      const run = join(ROOT, "test/node/backups/s3_credentials_run.ts");
      expect(JSON.parse((await runToEnd([...script, run, environment])).output)).toEqual(ISSUED);
    },
  );
}

test.each<[string, Record<string, string>, string]>([
  ["endpoint_url = https://m # MinIO", { AWS_ENDPOINT_URL: "" }, "m/b"],
  ["endpoint_url = https://m", { AWS_ENDPOINT_URL: "https://e" }, "e/b"],
  [
    "endpoint_url = https://m\nservices = s\n[services s]\ns3 =\n endpoint_url = https://s",
    {},
    "s/b",
  ],
  [
    "services = s\n[services s]\nsqs =\n endpoint_url = https://s",
    {},
    "b.s3.us-east-1.amazonaws.com",
  ],
  ["s3 =\n  addressing_style = virtual\nendpoint_url = https://m", {}, "b.m"],
  [
    "endpoint_url = https://m",
    { AWS_IGNORE_CONFIGURED_ENDPOINT_URLS: "true" },
    "b.s3.us-east-1.amazonaws.com",
  ],
  ["region = cn-north-1", { AWS_REGION: "" }, "b.s3.cn-north-1.amazonaws.com.cn"],
  [
    "use_fips_endpoint = true",
    { AWS_USE_DUALSTACK_ENDPOINT: "true" },
    "b.s3-fips.dualstack.us-east-1.amazonaws.com",
  ],
])("the profile %j with %j has its bucket at %s", async (text, variables, expected) => {
  const AWS_CONFIG_FILE = file("config", `[default]\n${text}\n`);
  const environment = { AWS_CONFIG_FILE, AWS_SHARED_CREDENTIALS_FILE: "/none", ...variables };
  expect((await s3Location({ url: "s3://b" }, environment)).bucketUrl).toBe(`https://${expected}/`);
  expect(await unsupportedAwsSettings(environment)).toEqual([]);
});

test("settings without effect, and a missing profile, are named", async () => {
  const AWS_CONFIG_FILE = file("config", "[default]\ns3 =\n  use_accelerate_endpoint = true\n");
  const files = { AWS_CONFIG_FILE, AWS_SHARED_CREDENTIALS_FILE: "/none" };
  expect(await unsupportedAwsSettings({ ...files, AWS_CA_BUNDLE: "ca.pem", AWS_RETRY_MODE: "" }))
    .toEqual(
      [
        expect.stringMatching(/AWS_CA_BUNDLE is not supported.*NODE_EXTRA_CA_CERTS/),
        "the AWS setting s3.use_accelerate_endpoint of profile default is not supported",
      ],
    );
  expect((await unsupportedAwsSettings({ ...files, AWS_PROFILE: "p" }))[0]).toContain(
    "profile p is not in",
  );
});

test("a container's endpoint is asked with its token", async () => {
  const url = { AWS_CONTAINER_CREDENTIALS_FULL_URI: `${issuer.url}credentials` };
  expect(await load({ ...url, AWS_CONTAINER_AUTHORIZATION_TOKEN: "right" })).toEqual(ISSUED);
  const token = { AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: file("pod-token", "right\n") };
  expect(await load({ ...url, ...token })).toEqual(ISSUED);
  await expect(load(url)).rejects.toThrow("AWS_CONTAINER_CREDENTIALS_FULL_URI: status 401");
});

test("credential_process is run, and its errors show no secret", async () => {
  const run = (script: string) => {
    const command = `"${process.execPath}" "${file("process.js", script)}" hunter2`;
    const config = file("config", `[profile p]\ncredential_process = ${command}\n`);
    return load({ AWS_CONFIG_FILE: config, AWS_PROFILE: "p" });
  };
  const answer = { Version: 1, AccessKeyId: "id", SecretAccessKey: "a+b/c", SessionToken: "t&u" };
  const json = JSON.stringify({ ...answer, Expiration: EXPIRATION });
  expect(await run(`console.log(${JSON.stringify(json)})`)).toEqual(ISSUED);
  for (
    const [script, reason] of [
      ["console.error('hunter2'); process.exit(3)", "credential_process failed"],
      ["console.log('hunter2')", "Profile p credential_process returned invalid JSON"],
    ]
  ) {
    const message = await run(script).catch(String);
    expect(message).toContain(reason);
    expect(message).not.toContain("hunter2");
  }
});

test("credentials are renewed before they expire, and used while a renewal fails", async () => {
  const MINUTE = 60_000;
  let nowMs = 0;
  let loads = 0;
  let isDown = false;
  const cache = new CredentialCache(() => {
    if (isDown) return Promise.reject(new Error("down"));
    return Promise.resolve({
      ...ISSUED,
      accessKeyId: `${++loads}`,
      expiresMs: nowMs + 60 * MINUTE,
    });
  }, { ...SYSTEM_CLOCK, wallMs: () => nowMs });
  const idAt = async (minutes: number) => {
    nowMs = minutes * MINUTE;
    return (await cache.get()).accessKeyId;
  };
  expect(await Promise.all([idAt(0), idAt(0)])).toEqual(["1", "1"]);
  expect(await idAt(54)).toBe("1");
  expect(await idAt(56)).toBe("2");
  isDown = true;
  expect(await idAt(115)).toBe("2");
  await expect(idAt(117)).rejects.toThrow("down");
});
