import { expect, test } from "bun:test";
import { Prng } from "../../src/base/prng.ts";
import { denialReply, scriptDenialReply } from "../../src/commands/acl/denial.ts";
import type { DataCommand } from "../../src/commands/command.ts";
import { DataContext } from "../../src/commands/data_context.ts";
import { resolve } from "../../src/commands/table.ts";
import { err, OK } from "../../src/resp/reply.ts";
import { UsersTable } from "../../src/storage/metadata/users.ts";
import { ModelRedisOperations } from "../storage/model/redis_operations.ts";

const setUser = resolve(["ACL", "SETUSER", "u"]) as DataCommand;

test("rules of version 6 have their old errors in an older log", () => {
  const users = new UsersTable();
  const context = new DataContext(new ModelRedisOperations(), new Prng(1), { users });
  const unknown = "Unknown command or category name in ACL";
  const rows = [["db=1", "Syntax error"], ["+@bloom", unknown], ["-bf.add", unknown]];
  for (const [rule, text] of rows) {
    const logged = ["ACL", "SETUSER", "u", "resetchannels", rule];
    context.version = 4;
    expect(setUser.run(context, logged)).toEqual(
      err(`Error in ACL SETUSER modifier '${rule}': ${text}`),
    );
    context.version = 6;
    expect(setUser.run(context, logged)).toBe(OK);
  }
});

test("denials in an older log have their old texts", () => {
  const denial = { reason: "key", object: "k", at: 1 } as const;
  expect(denialReply(denial, "u", 4).text)
    .toBe("NOPERM this user has no permissions to access one of the keys used as arguments");
  expect(scriptDenialReply(denial, "u", 4).text).toBe(
    "ERR The user executing the script can't access at least one of the keys mentioned in the " +
      "command arguments",
  );
});

test("names and patterns may contain UTF-8 with the byte 0xA0, except in an older log", () => {
  const users = new UsersTable();
  const context = new DataContext(new ModelRedisOperations(), new Prng(1), { users });
  const run = (version: number, name: string, rule: string) => {
    context.version = version;
    return setUser.run(context, ["ACL", "SETUSER", name, "resetchannels", rule]);
  };
  const word = "voil\xc3\xa0";
  for (const [name, rule] of [[word, "on"], ...["~", "%R~", "&"].map((at) => ["u", at + word])]) {
    expect(run(12, name, rule)).not.toBe(OK);
    expect(run(13, name, rule)).toBe(OK);
  }
  for (const space of "\0\t\n\v\f\r ") expect(run(13, "u", `~a${space}b`)).not.toBe(OK);
});
