import { Moved } from "../../../commands/sharding/rules.ts";
import type { Reply } from "../../../resp/reply.ts";
import { argumentsBytes } from "../../../server/entries/batch.ts";
import type { Argv } from "./batch.ts";
import { firstError, sum, writeError } from "./joins.ts";
import { type ShardedRequest, STILL_MOVING, type Unwrapped } from "./request.ts";

/** A longer pipeline is sent in portions of this many parts, each with its own timeout. */
const PORTION_PARTS = 1000;
/** A portion also ends once its arguments have this size. */
const PORTION_BYTES = 1024 * 1024;

/** A command for one slot. */
interface Part {
  readonly argv: Argv;
  readonly slot: number;
  reply?: Reply;
}

/** A command with keys, as the parts that shards accept. */
export interface KeyedCommand {
  readonly parts: readonly Part[];
  join(replies: readonly Reply[]): Reply;
}

export function inOneSlot(argv: Argv, slot: number): KeyedCommand {
  return { parts: [{ argv, slot }], join: ([reply]) => reply };
}

/** Divides a command by the slots of its keys. Returns undefined if it must stay atomic. */
export function inSeveralSlots(
  request: ShardedRequest,
  { name, argv, wrap }: Unwrapped,
): KeyedCommand | undefined {
  if (!/^(mget|exists|touch|del|unlink)$/.test(name)) return undefined;
  const keys = argv.slice(1);
  const groups = [...Map.groupBy(keys.keys(), (at) => request.slotOf(keys[at]))];
  const parts = groups.map(([slot, positions]) => {
    return {
      slot,
      argv: wrap([argv[0], ...positions.map((at) => keys[at])], `\0s${slot - request.base}`),
    };
  });
  const inKeyOrder = (replies: readonly Reply[]): Reply => {
    const values: Reply[] = keys.map(() => null);
    for (const [part, [, positions]] of groups.entries()) {
      positions.forEach((at, i) => values[at] = (replies[part] as readonly Reply[])[i]);
    }
    return values;
  };
  const errorOf = name === "del" || name === "unlink" ? writeError : firstError;
  return {
    parts,
    join: (replies) => errorOf(replies) ?? (name === "mget" ? inKeyOrder : sum)(replies),
  };
}

/**
 * Runs commands on the owners of their keys: in order within a slot, and on all shards in parallel.
 */
export async function runKeyed(
  request: ShardedRequest,
  commands: readonly KeyedCommand[],
): Promise<Reply[]> {
  for (let pendingParts of portionsOf(commands.flatMap(({ parts }) => parts))) {
    const isDone = await request.retryDuringMoves(async () => {
      const byOwner = Map.groupBy(pendingParts, ({ slot }) => request.ownerOf(slot));
      await Promise.all([...byOwner].map(async ([shard, parts]) => {
        const { replies } = await request.send(shard, parts.map(({ argv }) => argv));
        store(request, parts, replies);
      }));
      pendingParts = pendingParts.filter(({ reply }) => reply === undefined);
      // Undefined asks for another attempt.
      return pendingParts.length === 0 ? true : undefined;
    });
    if (!isDone) break;
  }
  return commands.map(({ parts, join }) => join(parts.map(({ reply = STILL_MOVING }) => reply)));
}

/** Stores each part's reply. A redirected part gets no reply, so that it is sent again. */
function store(request: ShardedRequest, parts: readonly Part[], replies: readonly Reply[]): void {
  // A slot may leave and return while commands are in the log. A command that a later one has
  // overtaken must not be sent again.
  const lastRunAtBySlot = new Map<number, number>();
  for (const [at, { slot }] of parts.entries()) {
    if (!(replies[at] instanceof Moved)) lastRunAtBySlot.set(slot, at);
  }
  for (const [at, part] of parts.entries()) {
    if (!(replies[at] instanceof Moved)) part.reply = request.chargeReply(part.argv, replies[at]);
    else if (at < (lastRunAtBySlot.get(part.slot) ?? 0)) part.reply = STILL_MOVING;
  }
}

function* portionsOf(parts: readonly Part[]): Generator<readonly Part[]> {
  let start = 0;
  let bytes = 0;
  for (let end = 1; end <= parts.length; end++) {
    bytes += argumentsBytes(parts[end - 1].argv);
    if (end < parts.length && end - start < PORTION_PARTS && bytes < PORTION_BYTES) continue;
    yield parts.slice(start, end);
    start = end;
    bytes = 0;
  }
}

/** Runs MULTI … EXEC on the owner of a slot. */
export async function runTransaction(
  request: ShardedRequest,
  commands: readonly Argv[],
  slot: number,
): Promise<readonly Reply[]> {
  return await request.retryDuringMoves(async () => {
    const { replies } = await request.send(request.ownerOf(slot), commands);
    return replies.at(-1) instanceof Moved ? undefined : replies;
  }) ?? commands.map(() => STILL_MOVING);
}
