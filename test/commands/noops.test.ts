import { expect, test } from "bun:test";
import { Prng } from "../../src/base/prng.ts";
import type { DataCommand } from "../../src/commands/command.ts";
import type { DataContext } from "../../src/commands/data_context.ts";
import { commands, resolve } from "../../src/commands/table.ts";
import { encodeReply } from "../../src/resp/encoder.ts";
import { show } from "./compare.ts";
import { LocalRunner } from "./local_runner.ts";
import { randomCommand } from "./random_commands.ts";
import { testSeed } from "../seeds.ts";

const SEED = testSeed();
const NOW_MS = 1_800_000_000_000;

/** As in random_commands.ts: `N` is a number from 0 to 2, `K` any key, `D` any duration. */
const CHOICES = [
  "SADD s N|SADD s N N N|SREM s N|SREM s N N|SPOP s|SPOP s N|SPOP s I|SMOVE s t N|SADD K N",
  "RPUSH l N|LPUSH l N|LPUSHX l N|RPUSHX l N|LPOP l|RPOP l|LPOP l N|RPOP l I|LREM l N N",
  "LREM l I N|LTRIM l N N|LTRIM l O I|LMOVE l m LEFT RIGHT|LMOVE l m LEFT x|RPOPLPUSH l m",
  "LMPOP 2 l m LEFT|LMPOP N l m RIGHT COUNT N|DEL m|LPOP m|LPOP m I|DEL l|DEL s|DEL z",
  "HSET h N V|HSETNX h N V|HDEL h N|HDEL h N N|HDEL K N|HPEXPIRE h 100000 FIELDS 1 N",
  "ZADD z N N|ZADD z N N N N|ZADD z [NX] [XX] [GT] [LT] [CH] [INCR] N N|ZADD z x N|ZREM z N",
  "ZREM z N N|ZPOPMIN z|ZPOPMAX z|ZPOPMIN z N|ZPOPMAX z I|ZMPOP 1 z MIN|ZMPOP N z MAX COUNT N",
  "ZREMRANGEBYSCORE z N N|ZREMRANGEBYSCORE z x N|ZREMRANGEBYRANK z O O|ZREMRANGEBYLEX z (1 +",
  "ZREMRANGEBYLEX z - +|ZADD z 0 a 0 b|SET K V|SET K V [NX] [GET] [EX D]|SET K V [XX] [PX D]",
  "SET K V [KEEPTTL] [XX] [GET] [NX]|SETNX K V|MSETNX K V K V|MSETNX K V K|GETDEL K|GETEX K",
  "GETEX K PERSIST|DEL K|UNLINK K K|EXPIRE K D|PEXPIRE K D [GT]|EXPIREAT K T|PEXPIREAT K T [x]",
  "PERSIST K|XADD x * a b|XGROUP CREATE x g $ MKSTREAM|XACK x g 1-1|XACK y g 1-1|XDEL x 1-1",
  "XREADGROUP GROUP g c STREAMS x >|XREADGROUP GROUP g c COUNT N STREAMS x N|DEL x|XTRIM x MAXLEN N",
  "PFADD p N|PFADD p N I|PFADD p|PFADD K N|PFDEBUG TODENSE p|DEL p|DELIFEQ K V",
].flatMap((line) => line.split("|"));

/** Everything that a command could change, and how often. */
function stateOf({ ops }: DataContext): string {
  const keys = [0, 1, 2].map((db) => [...ops.keys(db)].map((key) => [key, ops.find(db, key)]));
  return JSON.stringify(keys);
}

test(`a write that says so changes nothing, and answers the same (BALSA_SEED=${SEED})`, () => {
  const random = new Prng(SEED);
  const { context } = new LocalRunner(NOW_MS);
  let events = 0;
  context.notifier = () => events++;
  const counts = new Map<string, { noops: number; changes: number }>();
  for (let i = 0; i < 30_000; i++) {
    const argv = randomCommand(random, CHOICES);
    const command = resolve(argv) as DataCommand;
    const { name, noopReply } = command;
    if (command.run === undefined) continue;
    const before = noopReply && stateOf(context);
    const reply = noopReply?.(context, argv);
    events = 0;
    const answer = command.run(context, argv);
    if (noopReply === undefined) continue;
    const count = counts.get(name) ?? { noops: 0, changes: 0 };
    counts.set(name, count);
    if (reply === undefined) {
      count.changes++;
      continue;
    }
    count.noops++;
    expect(`${show(argv)} ${encodeReply(reply, 2)}`).toBe(
      `${show(argv)} ${encodeReply(answer, 2)}`,
    );
    expect(encodeReply(reply, 3)).toBe(encodeReply(answer, 3));
    expect([show(argv), events, stateOf(context)]).toEqual([show(argv), 0, before ?? ""]);
  }
  const known = [...commands.values()].flatMap((command) =>
    command.path === "write" && command.noopReply !== undefined ? [command.name] : []
  );
  expect([...counts.keys()].sort()).toEqual(known.sort());
  for (const [name, { noops, changes }] of counts) {
    expect([name, noops > 0, changes > 0]).toEqual([name, true, true]);
  }
});
