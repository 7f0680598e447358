// Each setting either has an effect, or is declared to have none.
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { withAliases } from "../../../cli/flags.ts";
import { SERVE_FLAGS } from "../../../cli/serve/flags.ts";
import { ACCEPTED_PARAMETERS } from "../../../src/commands/config/accepted.ts";
import { CONFIG_PARAMETERS } from "../../../src/commands/config/parameters.ts";
import { ConfigStore } from "../../../src/commands/config/store.ts";
import { ROOT } from "../../system/harness.ts";

function sourcesOf(pattern: string): string[] {
  return [...new Bun.Glob(pattern).scanSync(ROOT)]
    .map((path) => readFileSync(join(ROOT, path), "utf8").replace(/^\s*(\/\/|\/?\*).*$/gm, ""));
}

/** The code that has access to the values of parameters, without comments. */
const READERS = [
  ...sourcesOf("src/{server,node,listeners}/**/*.ts").filter((text) =>
    /\bConfigStore\b/.test(text)
  ),
  ...sourcesOf("src/server/{loop,connections}.ts"),
  ...sourcesOf("src/server/features/monitoring/info.ts"),
  ...sourcesOf("cli/serve/{serve,configure_node,restrictions}.ts"),
  ...sourcesOf("src/commands/discovery/cluster.ts"),
  ...sourcesOf("src/commands/hyperloglogs/count.ts"),
  ...sourcesOf("src/commands/streams/produced.ts"),
].join("\n");
/** INFO shows its value to dashboards. */
const ONLY_SHOWN = ["hz"];
/** A value that would restrict access stops the start. Other values have no effect. */
const ONLY_REFUSED = ["tls-auth-clients-user", "tls-cluster"];

test("a parameter is read by the server, or is in the table of those without effect", () => {
  const flags = withAliases(SERVE_FLAGS);
  const wrong = CONFIG_PARAMETERS.filter((parameter) => {
    const { name } = parameter;
    const isUsed = !ONLY_SHOWN.includes(name) && !ONLY_REFUSED.includes(name);
    const isRead = (new RegExp(`"${name}"[,)\\]]`).test(READERS) && isUsed) || name in flags;
    return isRead === ACCEPTED_PARAMETERS.includes(parameter);
  });
  expect(wrong.map(({ name }) => name)).toEqual([]);
});

test("each flag of balsa serve is read", () => {
  const code = ["cli/{serve,backups}/*.ts", "cli/tls_files.ts"].flatMap((each) => sourcesOf(each))
    .filter((text) => !/const DEPENDENT/.test(text));
  const isRead = (name: string) => {
    const read = new RegExp(`settings(\\.${name}\\b|\\["${name}"\\])|\\b${name}\\b.* = settings;`);
    return code.some((text) => read.test(text));
  };
  expect(Object.keys(SERVE_FLAGS).filter((name) => !isRead(name))).toEqual([]);
});

test("a parameter without effect has a reason that fits into INFO, and is in the manual", () => {
  const page = readFileSync(join(ROOT, "docs/internals/compatibility.md"), "utf8");
  const section = page.slice(page.indexOf("## Settings without effect"));
  const listed = [...section.slice(section.indexOf("### Parameters")).matchAll(/`([\w-]+)`/g)];
  const names = new Set(listed.map(([, name]) => name));
  expect(ACCEPTED_PARAMETERS.map(({ name }) => name).filter((name) => !names.has(name))).toEqual(
    [],
  );
  for (const { whyNoEffect } of ACCEPTED_PARAMETERS) {
    expect(whyNoEffect?.("other", "other")).toMatch(/^[^:=\n]{10,}$/);
  }
});

test("no default causes a warning", () => {
  expect(new ConfigStore().withoutEffect()).toEqual([]);
});

test.each([
  ["save", "", false],
  ["save", "900 1", false],
  ["appendonly", "YES", false],
  ["appendfsync", "everysec", true],
  ["auto-aof-rewrite-min-size", "67108864", false],
  ["stop-writes-on-bgsave-error", "no", false],
  ["lua-time-limit", "1", true],
  ["hll-sparse-max-bytes", "10", false],
  ["protected-mode", "no", true],
  ["min-replicas-max-lag", "0", false],
  ["min-replicas-max-lag", "2", true],
  ["proto-max-bulk-len", "2gb", true],
  ["client-query-buffer-limit", "2mb", false],
  ["client-query-buffer-limit", "2gb", true],
  ["maxmemory", "1gb", false],
])("CONFIG SET %s %j is accepted; a warning: %p", (name, value, isWarned) => {
  const store = new ConfigStore();
  expect(store.set([[name, value]])).toBeUndefined();
  expect(store.withoutEffect()).toHaveLength(isWarned ? 1 : 0);
});
