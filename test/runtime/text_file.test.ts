import { afterAll, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CertificateFolder } from "../../cli/certs/folder.ts";
import { tlsOptions } from "../../cli/client/tls_flags.ts";
import { streamAsUtf8 } from "../../src/base/decode_text.ts";
import { CertificateFiles } from "../../src/node/certificate_files.ts";
import { readPemFile, readTextFile } from "../../src/runtime/text_file.ts";
import { asEditorsSave } from "../encodings.ts";
import { cleanupAll, scratchDirectory } from "../system/harness.ts";

const TEXT = "café 😀\nsecond\n";

afterAll(cleanupAll);

function fileOf(content: Uint8Array | string): string {
  const path = join(scratchDirectory(), "file");
  writeFileSync(path, content);
  return path;
}

async function streamed(bytes: Uint8Array, chunkBytes: number): Promise<Buffer> {
  async function* chunks() {
    for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes);
  }
  return Buffer.concat(await Array.fromAsync(streamAsUtf8(chunks())));
}

test.each(asEditorsSave(TEXT))("a file or stream in %s gives the same text", async (_, bytes) => {
  expect(readTextFile(fileOf(bytes)).trimEnd()).toBe(TEXT.trimEnd());
  for (const chunkBytes of [1, 2, 3, 1000]) {
    const text = String(await streamed(bytes, chunkBytes));
    expect(text.replaceAll("\r", "").trimEnd()).toBe(TEXT.trimEnd());
  }
});

test("a stream keeps bytes that are not UTF-8, and rejects truncated UTF-16", async () => {
  for (const bytes of ["", "a", "SET k \xff\xfe\0\xef\xbb\xbf"]) {
    expect((await streamed(Buffer.from(bytes, "latin1"), 2)).toString("latin1")).toBe(bytes);
  }
  await expect(streamed(Buffer.from("\ufeffPING", "utf16le").subarray(0, -1), 2))
    .rejects.toThrow("save it as UTF-8");
});

test("each block of concatenated PEM files starts a line", () => {
  const block = "-----BEGIN X-----\nAAAA\n-----END X-----";
  const text = readPemFile(fileOf(`\ufeff${block}\r\n\ufeff${block}${block}\n  ${block}`));
  expect(String(text).split("\n").filter((line) => line !== "").join("\n"))
    .toBe([block, block, block, block].join("\n"));
});

test("the server, the client and balsa certs read PEM files in each encoding", async () => {
  const folder = new CertificateFolder(scratchDirectory(), Date.now());
  const owner = { name: "a", hosts: ["a"] };
  await folder.certify(await folder.makeAuthority(), owner, 30);
  const paths = ["a", "ca"].flatMap((name) => [folder.pathOf(name), folder.pathOf(name, "key")]);
  const [certFile, keyFile, caFile] = paths;
  const texts = paths.map((path) => readFileSync(path, "utf8"));
  const log = { debug() {}, info() {}, warn() {}, error() {} };
  for (const at of asEditorsSave("").keys()) {
    for (const [i, path] of paths.entries()) writeFileSync(path, asEditorsSave(texts[i])[at][1]);
    const ports = { port: "off", httpPort: "off", peers: "off", authClients: "no" } as const;
    new CertificateFiles({ ...ports, certFile, keyFile, caFile }, log, () => {}).stop();
    const { cert, key, ca } = tlsOptions({ cert: certFile, key: keyFile, cacert: caFile }, true)!;
    expect([cert, key, ca].map((pem) => String(pem).trim()))
      .toEqual(texts.slice(0, 3).map((text) => text.trim()));
    expect(folder.owners()).toEqual([owner]);
    await folder.readAuthority();
  }
});
