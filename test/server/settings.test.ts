import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ConfigStore } from "../../src/commands/config/store.ts";
import { err, type Reply } from "../../src/resp/reply.ts";
import type { RaftGroup } from "../../src/server/group.ts";
import { Settings, type SettingsOptions } from "../../src/server/settings.ts";
import { SYSTEM_DISK } from "../../src/storage/disk.ts";
import { SettingsTable } from "../../src/storage/metadata/settings.ts";
import { UsersTable } from "../../src/storage/metadata/users.ts";
import { SILENT } from "./fakes.ts";

/** A node's settings, and a fake of its group. */
function make(reply: Reply = null) {
  const path = mkdtempSync(join(tmpdir(), "balsa-settings-"));
  const logged: (readonly string[])[] = [];
  const storage = {
    directory: { path },
    disk: SYSTEM_DISK,
    metadata: { settings: new SettingsTable(), users: new UsersTable() },
  } as unknown as SettingsOptions["storage"];
  const start = () => {
    const config = new ConfigStore({ maxclients: "1000" });
    return { config, settings: new Settings({ config, storage, logger: SILENT }) };
  };
  const group = {
    runStep: (_: unknown, argv: readonly string[]) => {
      logged.push(argv);
      return Promise.resolve(reply);
    },
  } as unknown as RaftGroup;
  const end = () => rmSync(path, { recursive: true });
  return { start, storage, group, logged, end };
}

test("CONFIG SET of a parameter of this node alone needs no log entry", () => {
  const { start, group, logged, end } = make();
  expect(start().settings.set(group, [["maxclients", "8"]])).toBeUndefined();
  expect(logged).toEqual([]);
  expect(start().config.text("maxclients")).toBe("8");
  end();
});

test("a CONFIG SET that the log refuses is reverted, including its per-node values", async () => {
  const { start, storage, group, logged, end } = make(err("no"));
  storage.metadata.settings.set("maxmemory", "5");
  const { config, settings } = start();
  const pairs = [["maxmemory", "9"], ["timeout", "7"], ["maxclients", "8"]] as const;
  expect(await settings.set(group, pairs)).toEqual(err("no"));
  expect(logged).toEqual([["\0settings", "maxmemory", "9", "timeout", "7"]]);
  const values = pairs.map(([name]) => config.text(name));
  expect(values).toEqual(["5", "0", "1000"]);
  expect(start().config.text("maxclients")).toBe("1000");
  end();
});

test("a replaced state brings its own settings, and removes the earlier ones", () => {
  const { start, storage, end } = make();
  const { config } = start();
  const { settings } = storage.metadata;
  settings.set("maxmemory", "5");
  // A setting that this release does not know, and a value that it does not accept.
  settings.set("newer", "5");
  settings.set("timeout", "soon");
  expect([config.text("maxmemory"), config.text("timeout")]).toEqual(["5", "0"]);
  settings.delete("maxmemory");
  settings.onChange();
  expect(config.text("maxmemory")).toBe("0");
  end();
});
