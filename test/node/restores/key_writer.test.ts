import { expect, test } from "bun:test";
import type { Access } from "../../../src/listeners/http/auth.ts";
import { KeyWriter } from "../../../src/node/restores/key_writer.ts";
import { ErrorReply, OK, type Reply } from "../../../src/resp/reply.ts";
import { DEFAULT_CLIENT_TENANT } from "../../../src/server/clients/client_tenant.ts";

const NOTHING = { keys: 0, existing: 0, forbidden: 0, expired: 0, first: [] };
const ANN = { tenant: DEFAULT_CLIENT_TENANT, user: "ann", databases: [0] };

/** A cluster that gives each command the next of its key's replies. Ann may write a:* only. */
function writerOn(answers: Readonly<Record<string, readonly Reply[]>>) {
  const left = new Map(Object.entries(answers).map(([key, replies]) => [key, [...replies]]));
  const seen: (readonly string[])[] = [];
  const writer = new KeyWriter({
    execute: (commands) => {
      seen.push(...commands);
      const replies = commands.map(([, key]) => left.get(key)?.shift() ?? OK);
      return Promise.resolve({ replies, position: { index: 1, position: 0 } });
    },
    users: {
      refusal: (_access, [, key]) => key.startsWith("a:") ? undefined : new ErrorReply("NOPERM"),
    },
  });
  return { writer, seen };
}

const write = (writer: KeyWriter, keys: readonly string[], access: Access = "all") =>
  writer.write(["0", ...keys.flatMap((key) => [key, "0", "x", "0"])], "keep", access, () => true);

test("a key is written once the cluster has a leader again, and existing ones stay", async () => {
  const down = new ErrorReply("CLUSTERDOWN no leader");
  const unknown = new ErrorReply("UNKNOWN not confirmed");
  const busy = new ErrorReply("BUSYKEY Target key name already exists.");
  const { writer, seen } = writerOn({ late: [down, OK], sent: [unknown, busy], there: [busy] });
  const written = await write(writer, ["late", "sent", "there", "new"]);
  expect(written).toEqual({
    keys: 3,
    kept: 1,
    refused: 0,
    problems: [],
    failure: undefined,
    answer: [],
  });
  expect(seen.map(([, key]) => key)).toEqual(["late", "sent", "there", "new", "late", "sent"]);
  expect(seen[0]).toEqual(["RESTORE", "late", "0", "x", "ABSTTL"]);
});

test("a key of the preview counts as kept, also after an unknown outcome", async () => {
  const replies = [new ErrorReply("UNKNOWN not confirmed"), new ErrorReply("BUSYKEY it exists")];
  const { writer } = writerOn({ there: replies });
  const written = await writer.write(["0", "there", "0", "x", "7"], "keep", "all", () => true);
  expect(written).toMatchObject({ keys: 0, kept: 1 });
});

test("a cluster that is out of memory ends the restore", async () => {
  const { writer } = writerOn({ b: [new ErrorReply("OOM command not allowed")] });
  const { keys, refused, failure } = await write(writer, ["a", "b"]);
  expect({ keys, refused, failure }).toEqual({
    keys: 1,
    refused: 1,
    failure: "OOM command not allowed",
  });
});

test("keys that the user may not write are counted, and never sent", async () => {
  const { writer, seen } = writerOn({ "a:1": [1], "b:1": [1] });
  const { found } = await writer.lookUp(NOTHING, ["0", "a:1", "string", "b:1", "hash"], ANN);
  expect(found).toEqual({
    keys: 2,
    existing: 1,
    forbidden: 1,
    expired: 0,
    first: [
      { db: 0, key: "a:1", type: "string", exists: true },
      { db: 0, key: "b:1", type: "hash", exists: true },
    ],
  });
  seen.length = 0;
  const written = await write(writer, ["a:1", "b:1"], ANN);
  expect(written).toMatchObject({ keys: 1, refused: 1 });
  expect(written.problems).toEqual(["b:1: this user may not write it"]);
  expect(seen.map(([, key]) => key)).toEqual(["a:1"]);
});
