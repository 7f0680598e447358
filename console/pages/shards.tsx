import type { JSX } from "preact";
import { countSlots, formatRanges } from "../../src/base/slots.ts";
import {
  type ShardsStatus,
  type ShardStatus,
  shortShardId,
} from "../../src/commands/shards_view.ts";
import { consoleOf, useCluster } from "../cluster_status.ts";
import { sizeText } from "../../src/base/size_text.ts";
import { count, counted } from "../format.ts";
import { usePolled } from "../hooks.ts";
import { Pending } from "../parts.tsx";
import { HealthPill } from "../problems.tsx";
import { askJson } from "../server.ts";

const EVERY_MS = 2000;
const RANGES_MAX = 4;

/** All shards with their slots, and the moves between them. */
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
            <th>Slots</th>
            <th class="number">Keys</th>
            <th class="number">Data</th>
          </tr>
        </thead>
        <tbody>
          {shards.map((shard) => <Row key={shard.id} shard={shard} isOwn={shard.id === self} />)}
        </tbody>
      </table>
      {shards.flatMap(({ moves = [] }) => moves).map((move) => (
        <p key={move.name} role="status">
          <span class="pill warn">{move.phase}</span>
          {` Moving ${counted(countSlots(move.slots), "slot")} from ${shortShardId(move.source)}`}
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

function Row(
  { shard, isOwn }: { readonly shard: ShardStatus; readonly isOwn: boolean },
): JSX.Element {
  const { id, slots, status, keys, bytes, error } = shard;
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
