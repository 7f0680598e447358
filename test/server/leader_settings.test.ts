import { expect, test } from "bun:test";
import { RENAMED_IN_EFFECT } from "../../src/commands/renamed.ts";
import { LeaderSettings } from "../../src/server/leader_settings.ts";
import { DATABASES_IN_EFFECT } from "../../src/storage/metadata/settings.ts";

/** A new leader that was started with 300 databases, before its first proposal. */
function newLeader() {
  const proposed: (readonly string[])[] = [];
  const logged = new Map<string, string>();
  const state = { databaseCount: 16, isBehind: true, find: (name: string) => logged.get(name) };
  const settings = new LeaderSettings({
    config: { number: () => 300, text: () => "at-most-once" },
    commandLimit: { wantedBytes: (current) => current },
    settings: state as never,
    writes: { proposeOwn: (argv) => proposed.push(argv.slice(1)) > 0 },
    isBehind: () => state.isBehind,
    schedule() {},
  });
  settings.roleChanged(true);
  return { settings, state, logged, proposed };
}

test("a leader's databases are proposed once, and are pending until they are applied", () => {
  const { settings, state, proposed } = newLeader();
  settings.propose();
  settings.propose();
  expect([proposed, settings.isPending]).toEqual([[[DATABASES_IN_EFFECT, "300"]], true]);
  state.databaseCount = 300;
  expect(settings.isPending).toBe(false);
});

test("a leader cancels an earlier leader's value that it applies only after its election", () => {
  const { settings, state, logged, proposed } = newLeader();
  settings.propose();
  logged.set(RENAMED_IN_EFFECT, "get fetch");
  state.isBehind = false;
  settings.propose();
  expect(proposed.slice(1)).toEqual([[RENAMED_IN_EFFECT, ""]]);
});
