import type { JSX } from "preact";
import { countSlots, formatRanges, type SlotRange } from "../../src/base/slots.ts";
import {
  type ShardsStatus,
  type ShardStatus,
  wholeTenantNames,
} from "../../src/commands/shards_view.ts";
import { blockOfSlot, isSpreadBlock, shortShardId } from "../../src/base/placement.ts";
import { consoleOf, useCluster } from "../cluster_status.ts";
import { sizeText } from "../../src/base/size_text.ts";
import { count, counted } from "../format.ts";
import { usePolled } from "../hooks.ts";
import { Pending } from "../parts.tsx";
import { HealthPill } from "../problems.tsx";
import { askJson } from "../server.ts";

const EVERY_MS = 2000;
const RANGES_MAX = 4;
const NAMES_MAX = 4;

/** All shards with their tenants and slots, and the moves between them. */
export function Shards(): JSX.Element {
  const { value, error } = usePolled(
    (signal) => askJson<ShardsStatus>("/shards", signal),
    EVERY_MS,
  );
  if (value === undefined || error !== "") return <Pending error={error} />;
  const { self, shards } = value;
  return (
    <section class="card scroll" aria-label="Shards">
      <h2>{counted(shards.length, "shard")}</h2>
      <table class="stack">
        <thead>
          <tr>
            <th>Shard</th>
            <th>Health</th>
            <th>Leader</th>
            <th class="number">Nodes up</th>
            <th>Tenants</th>
            <th>Slots</th>
            <th class="number">Keys</th>
            <th class="number">Data</th>
          </tr>
        </thead>
        <tbody>
          {shards.map((shard) => <Row key={shard.id} shard={shard} all={value} />)}
        </tbody>
      </table>
      {shards.flatMap(({ moves = [] }) => moves).map((move) => (
        <p key={move.name} role="status">
          <span class="pill warn">{move.phase}</span>
          {` Moving ${movedText(value, move.slots)} from ${shortShardId(move.source)}`}
          {` to ${shortShardId(move.target)}: ${counted(move.sentKeys, "key")} sent`}
          {` (${sizeText(move.sentBytes)}). ${move.message}`}
        </p>
      ))}
      <p class="dim">
        The nodes below are those of shard {shortShardId(self)}
        {shards.some(({ id }) => id === self) ? "." : ", which was removed."}
      </p>
    </section>
  );
}

function movedText(all: ShardsStatus, slots: readonly SlotRange[]): string {
  if (isSpreadBlock(all.placement, blockOfSlot(slots[0][0]))) {
    return counted(countSlots(slots), "slot");
  }
  return namesText(wholeTenantNames(all, slots)) || "the slots of future tenants";
}

function namesText(names: readonly string[]): string {
  return names.slice(0, NAMES_MAX).join(", ") +
    (names.length > NAMES_MAX ? ` and ${count(names.length - NAMES_MAX)} more` : "");
}

function Row(
  { shard, all }: { readonly shard: ShardStatus; readonly all: ShardsStatus },
): JSX.Element {
  const { id, slots, allSlots = slots, status, keys, bytes, error } = shard;
  const isOwn = id === all.self;
  const tenants = wholeTenantNames(all, allSlots);
  const leader = status?.members.find(({ isLeader }) => isLeader);
  const up = status?.members.filter(({ isConnected }) => isConnected).length ?? "?";
  const ranges = formatRanges(slots.slice(0, RANGES_MAX)) + (slots.length > RANGES_MAX ? " …" : "");
  const problems = status?.problems?.filter(({ code }) => code !== "shard_down") ?? [];
  return (
    <tr>
      <td data-label="Shard">
        <span>
          <b>{shortShardId(id)}</b> {isOwn && <span class="dim">this one</span>}
        </span>
      </td>
      <td data-label="Health" title={error ?? problems.map(({ message }) => message).join("\n")}>
        {status === undefined
          ? <span class="pill bad">Unreachable</span>
          : <HealthPill problems={problems} />}
      </td>
      <td data-label="Leader">
        {leader === undefined ? "–" : <a href={consoleOf(leader)}>{leader.address}</a>}
      </td>
      <td data-label="Nodes up" class="number">{`${up} of ${shard.members.length}`}</td>
      <td data-label="Tenants" title={tenants.join(", ")}>{namesText(tenants) || "–"}</td>
      <td data-label="Slots" title={formatRanges(slots)}>
        <span>
          {count(countSlots(slots))} {ranges !== "" && <span class="dim">({ranges})</span>}
        </span>
      </td>
      <td data-label="Keys" class="number">{keys === undefined ? "–" : count(keys)}</td>
      <td data-label="Data" class="number">{bytes === undefined ? "–" : sizeText(bytes)}</td>
    </tr>
  );
}

/** A note that only a sharded cluster shows. */
export function ShardNote({ children }: { readonly children: string }): JSX.Element | null {
  return useCluster().value?.isSharded ? <p class="dim">{children}</p> : null;
}
