// Usage: node pack_wasm.cjs MODULE.wasm OUT.json [--check]. Writes a module in the form that
// wasm_module.ts reads. With --check, it exits with code 1 unless OUT.json has that module.
const { Buffer } = require("node:buffer");
const { createHash } = require("node:crypto");
const { readFileSync, writeFileSync } = require("node:fs");
const { basename } = require("node:path");
const process = require("node:process");
const { deflateRawSync, inflateRawSync } = require("node:zlib");

const [wasm, out, mode] = process.argv.slice(2);
const bytes = readFileSync(wasm);
const sha256 = createHash("sha256").update(bytes).digest("hex");
if (mode === "--check") {
  // Compare the modules, since the compressed bytes depend on the version of zlib.
  const committed = JSON.parse(readFileSync(out, "utf8"));
  const isSame = committed.sha256 === sha256 && committed.bytes === bytes.length &&
    inflateRawSync(Buffer.from(committed.data, "base64")).equals(bytes);
  console.log(`${basename(out)} ${isSame ? "matches" : "differs from"} its sources`);
  process.exit(isSame ? 0 : 1);
}
const data = deflateRawSync(bytes, { level: 9 }).toString("base64");
writeFileSync(out, JSON.stringify({ bytes: bytes.length, sha256, data }) + "\n");
console.log(`${bytes.length} bytes, sha256 ${sha256}`);
for (const { module, name } of WebAssembly.Module.imports(new WebAssembly.Module(bytes))) {
  if (module !== "host") console.log(`imports ${module}.${name}`);
}
