import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { TenantReport } from "../../src/listeners/http/tenant_types.ts";
import { reporting } from "../dialogs.tsx";
import { sizeText } from "../../src/base/size_text.ts";
import { count, counted } from "../format.ts";
import { usePolled } from "../hooks.ts";
import { ActionsHeading, Choice, Pending, PendingPage, ShowMore } from "../parts.tsx";
import { askJson } from "../server.ts";
import { may } from "../session.ts";
import { add, changeLimits, remove, revocable, revoke, rotate } from "../tenants/actions.tsx";
import { ofLimit } from "../tenants/format.ts";
import { ShardNote } from "./shards.tsx";

const EVERY_MS = 10_000;
const ROWS = 50;
/** From this share of `maxmemory` on, a tenant that evicts nothing is marked. */
const NEARLY_FULL = 0.9;
const ORDERS = [
  ["Name", "name"],
  ["Size", "used-memory"],
  ["Commands", "commands"],
  ["Rejected", "rejected"],
] as const;

/** The tenants of the cluster, with their usage and limits. */
export function Tenants(): JSX.Element {
  const { value: tenants, error, again } = usePolled(
    (signal) => askJson<TenantReport[]>("/tenants", signal),
    EVERY_MS,
  );
  const [filter, setFilter] = useState("");
  const [order, setOrder] = useState<typeof ORDERS[number][1]>("name");
  const [rows, setRows] = useState(ROWS);
  if (tenants === undefined) return <PendingPage title="Tenants" error={error} />;
  const found = tenants.filter(({ name }) => name.toLowerCase().includes(filter));
  if (order !== "name") found.sort((a, b) => b[order] - a[order]);
  const button = (label: string, action: () => Promise<void>, kind = "quiet") => (
    <button
      type="button"
      class={kind}
      onClick={() => void reporting("The change has failed", action).then(again)}
    >
      {label}
    </button>
  );
  return (
    <>
      <header>
        <h1>Tenants</h1>
        {may("addTenant") && button("New tenant", add, "")}
      </header>
      <ShardNote>The limits of a spread tenant apply to each shard.</ShardNote>
      {tenants[0]?.["missing-shards"] && (
        <p class="card">
          Keys and sizes leave out the shards that are down: {tenants[0]["missing-shards"]}.
        </p>
      )}
      {error !== "" && <Pending error={error} />}
      {tenants.length === 0 && (
        <p class="card">
          There are no tenants. A tenant gives an application its own password, databases, channels
          and limits.
        </p>
      )}
      {tenants.length > 0 && (
        <div class="card scroll tenants">
          <div class="row apart">
            <input
              type="search"
              aria-label="Find a tenant"
              placeholder="Find a tenant"
              onInput={({ currentTarget }) => setFilter(currentTarget.value.trim().toLowerCase())}
            />
            <Choice label="Sort by" options={ORDERS} value={order} onChange={setOrder} />
          </div>
          <table class="stack">
            <thead>
              <tr>
                <th>Tenant</th>
                {tenants[0].shard !== undefined && <th>Shard</th>}
                <th class="number">Keys</th>
                <th class="number">Size</th>
                <th class="number">Connections</th>
                <th class="number">Commands</th>
                <th class="number">Rejected</th>
                <ActionsHeading />
              </tr>
            </thead>
            <tbody>
              {found.slice(0, rows).map((tenant) => (
                <tr key={tenant.name}>
                  <Cells tenant={tenant} />
                  <td class="row end">
                    {may("setTenant") && button("Limits", () => changeLimits(tenant))}
                    {may("rotateTenant") && button("Rotate", () => rotate(tenant))}
                    {may("revokeTenant") && revocable(tenant).length > 0 &&
                      button("Revoke", () => revoke(tenant))}
                    {may("removeTenant") && button("Remove", () => remove(tenant), "danger")}
                  </td>
                </tr>
              ))}
            </tbody>
          </table>
          <p class="dim">
            {`${count(Math.min(rows, found.length))} of ${counted(tenants.length, "tenant")}. `}
            Connections and commands are those of this node.
          </p>
          {found.length > rows && <ShowMore onClick={() => setRows(rows * 2)} />}
        </div>
      )}
    </>
  );
}

function Cells({ tenant }: { readonly tenant: TenantReport }): JSX.Element {
  const { "used-memory": total, maxmemory, "max-rate": rate } = tenant;
  const used = tenant["largest-shard-memory"] ?? total;
  const isNearlyFull = maxmemory > 0 && used >= maxmemory * NEARLY_FULL &&
    tenant["maxmemory-policy"] === "noeviction";
  return (
    <>
      <td data-label="Tenant">
        <span>
          <b>{tenant.name}</b>{" "}
          {isNearlyFull && (
            <span class="pill warn">{used < maxmemory ? "nearly full" : "full"}</span>
          )}
        </span>
      </td>
      {tenant.shard !== undefined && <td data-label="Shard">{tenant.shard}</td>}
      <td data-label="Keys" class="number">{count(tenant.keys)}</td>
      <td data-label="Size" class="number">
        {used === total || maxmemory === 0
          ? ofLimit(total, maxmemory, sizeText)
          : `${sizeText(total)} (fullest shard: ${ofLimit(used, maxmemory, sizeText)})`}
      </td>
      <td data-label="Connections" class="number">
        {ofLimit(tenant.connections, tenant.maxclients)}
      </td>
      <td data-label="Commands" class="number">
        <span>
          {count(tenant.commands)} {rate > 0 && <span class="dim">(≤ {count(rate)} / s)</span>}
        </span>
      </td>
      <td data-label="Rejected" class="number">{count(tenant.rejected)}</td>
    </>
  );
}
