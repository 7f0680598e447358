import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import { OK, type Reply } from "../../resp/reply.ts";
import { SINCE } from "../../state_versions.ts";
import { DATABASES_IN_EFFECT } from "../../storage/metadata/settings.ts";
import { defaultUser, withOnlyPassword } from "../acl/user.ts";
import type { DataCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { since } from "../since.ts";
import { LOST_WRITES, type LostWrites, lostWritesIn } from "../../storage/metadata/lost_writes.ts";

/** The name of the log command that applies a cluster-wide CONFIG SET. No client can send it. */
export const SETTINGS_NAME = "\0settings";
/**
 * The parameter for the default user's password. The log holds the password's hash, or "" for none.
 */
export const PASSWORD = "requirepass";

/** `SETTINGS_NAME parameter value …`, with values as CONFIG GET shows them. */
export const CHANGE_SETTINGS: DataCommand = since(SINCE.replicatedSettings, {
  name: "config|set",
  arity: -3,
  path: "write",
  refusedOnReplica: false,
  isStep: true,
  run: changeSettings,
});

function changeSettings(context: DataContext, argv: readonly Bytes[]): Reply {
  const { settings } = context;
  assert(settings !== undefined, "it runs where the state is changed");
  for (let i = 1; i < argv.length; i += 2) {
    // The number of databases never shrinks.
    if (argv[i] === DATABASES_IN_EFFECT && Number(argv[i + 1]) < settings.databaseCount) continue;
    if (argv[i] === PASSWORD) setPassword(context, argv[i + 1]);
    else if (clearsLostWrites(context, argv[i], argv[i + 1])) settings.delete(argv[i]);
    else if (argv[i].startsWith(LOST_WRITES)) recordLoss(context, argv[i], argv[i + 1]);
    else settings.set(argv[i], argv[i + 1]);
  }
  return OK;
}

function clearsLostWrites({ version }: DataContext, name: Bytes, value: Bytes): boolean {
  return value === "" && name.startsWith(LOST_WRITES) && version >= SINCE.lostWrites;
}

/**
 * Stores a record of lost writes. A newly reported loss also starts a timeline (a new range of the
 * positions that clients see), unless the leader's no-op entry has already started one.
 */
function recordLoss(
  { ops, settings, version, wallMs }: DataContext,
  name: Bytes,
  json: Bytes,
): void {
  assert(settings !== undefined, "it runs where the state is changed");
  const knownLosses = lostWritesIn(settings);
  settings.set(name, json);
  if (version < SINCE.timelines) return;
  const { from, to, folder } = JSON.parse(json) as LostWrites;
  // Several nodes may report the same loss. Reports with and without a `folder` count separately.
  const isKnown = knownLosses.some((lost) => lost.from === from && !lost.folder === !folder);
  const isBeyondLog = from > ops.applied.index + 1;
  if (isKnown || isBeyondLog) return;
  // With `folder`, a node has kept lost entries, which may be any number: skip by the time of day.
  // Without `to`, entries from `from` on may have been lost.
  if (folder !== undefined) settings.timelines.start(ops, from, wallMs);
  else if (to === undefined) settings.timelines.start(ops, from);
}

/** Replaces all passwords of the default user by this one, as Redis does. Its rules stay. */
function setPassword({ users }: DataContext, hash: Bytes): void {
  assert(users !== undefined, "it runs where the state is changed");
  const user = users.find("default") ?? defaultUser("");
  users.set("default", withOnlyPassword(user, hash));
}
