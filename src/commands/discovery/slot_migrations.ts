import type { Bytes } from "../../base/bytes.ts";
import { countSlots, rangesOf, slotMask } from "../../base/slots.ts";
import { err, ErrorReply, MapReply, type Reply, SYNTAX_ERROR } from "../../resp/reply.ts";
import type { Subcommand } from "../define_local.ts";
import { errQuoting, quoted } from "../help.ts";
import { parseRanges } from "../keys/flush_slots.ts";
import type { LocalContext } from "../local_context.ts";
import { optionName } from "../parse.ts";
import type { MoveRequest } from "../shards_view.ts";
import { listShards } from "./topology.ts";

/** CLUSTER MIGRATESLOTS SLOTSRANGE start end [start end ...] NODE id [SLOTSRANGE ...] */
function migrateSlots(context: LocalContext, argv: readonly Bytes[]): Reply | Promise<Reply> {
  const shards = listShards(context);
  const requests: MoveRequest[] = [];
  for (let at = 2; at < argv.length;) {
    const end = argv.findIndex((word, i) => i > at && optionName(word) === "node");
    if (optionName(argv[at]) !== "slotsrange" || end < 0 || end + 1 === argv.length) {
      return SYNTAX_ERROR;
    }
    const words = argv.slice(at + 1, end);
    if (words.length === 0) return err("No slot ranges specified");
    if (words.length % 2 !== 0) return err("No end slot for final slot range");
    const ranges = parseRanges(words);
    if (ranges instanceof ErrorReply) return ranges;
    const slots = rangesOf(slotMask(ranges));
    if (countSlots(slots) !== countSlots(ranges)) return err("Slot ranges in migrations overlap");
    const target = shards.find(({ endpoints }) => endpoints.some(({ id }) => id === argv[end + 1]));
    if (target === undefined) return errQuoting(`Unknown node name: ${quoted(argv[end + 1], 128)}`);
    if (target === shards[0]) return err("Target node can not be this node, or one of its shard");
    requests.push({ target: target.id, slots });
    at = end + 2;
  }
  return context.node.shards.migrate(requests);
}

/** CLUSTER GETSLOTMIGRATIONS: newest first. */
function getSlotMigrations(context: LocalContext): Reply {
  const { self, moves } = context.node.shards.table.state;
  const masters = new Map(listShards(context).map(({ id, endpoints }) => [id, endpoints[0].id]));
  return moves.toReversed().map((move) =>
    new MapReply([
      ["name", move.name],
      ["operation", move.source === self ? "EXPORT" : "IMPORT"],
      ["slot_ranges", move.slots.map((range) => range.join("-")).join(" ")],
      ["target_node", masters.get(move.target) ?? ""],
      ["source_node", masters.get(move.source) ?? ""],
      ["create_time", Math.floor(move.createdMs / 1000)],
      ["last_update_time", Math.floor(move.updatedMs / 1000)],
      ["last_ack_time", Math.floor(move.updatedMs / 1000)],
      ["state", move.phase],
      ["message", move.message],
      ["cow_size", 0],
    ])
  );
}

/** Valkey's subcommands of CLUSTER that move slots. Any node of the source shard accepts them. */
export const slotMigrationCommands: readonly Subcommand[] = [
  ["migrateslots", -4, migrateSlots],
  ["getslotmigrations", 2, getSlotMigrations],
  ["cancelslotmigrations", 2, ({ node }) => node.shards.cancelMigrations()],
];
