import type { JSX } from "preact";
import { sizeText } from "../../src/base/size_text.ts";
import { count, percent } from "../format.ts";
import { Fact, PendingPage } from "../parts.tsx";
import { session } from "../session.ts";
import { useShared } from "../shared.ts";

/** The usage and limits of the tenant that is signed in. */
export function Usage(): JSX.Element {
  const { tenant, usageError = "" } = useShared(session) ?? {};
  if (tenant === undefined || usageError !== "") {
    return <PendingPage title="Usage" error={usageError} />;
  }
  const largest = tenant["largest-shard-memory"];
  const limit = (value: number, format = count) => value === 0 ? "no limit" : format(value);
  return (
    <>
      <header>
        <h1>Usage of {tenant.name}</h1>
      </header>
      <section class="card" aria-label="Data">
        <h2>Data</h2>
        <dl class="facts">
          {tenant.shard !== undefined && <Fact name="Shard">{tenant.shard}</Fact>}
          <Fact name="Keys">{count(tenant.keys)}</Fact>
          <Fact name="Size">{sizeText(tenant["used-memory"])}</Fact>
          {tenant.maxmemory > 0 && (
            <Fact name="Share of the limit">
              {percent((largest ?? tenant["used-memory"]) / tenant.maxmemory)}
            </Fact>
          )}
          <Fact name="Search indexes">{count(tenant.indexes)}</Fact>
        </dl>
      </section>
      <section class="card" aria-label="This node">
        <h2>On this node, since its start</h2>
        <dl class="facts">
          <Fact name="Open connections">{count(tenant.connections)}</Fact>
          <Fact name="Commands">{count(tenant.commands)}</Fact>
          <Fact name="Rejected commands">{count(tenant.rejected)}</Fact>
        </dl>
      </section>
      <section class="card" aria-label="Limits">
        <h2>{tenant.shard === "spread" ? "Limits on each shard" : "Limits"}</h2>
        <dl class="facts">
          <Fact name="Size">{limit(tenant.maxmemory, sizeText)}</Fact>
          <Fact name="Eviction policy">{tenant["maxmemory-policy"]}</Fact>
          <Fact name="Connections">{limit(tenant.maxclients)}</Fact>
          <Fact name="Commands / s">{limit(tenant["max-rate"])}</Fact>
          <Fact name="Search indexes">{count(tenant["max-indexes"])}</Fact>
          <Fact name="Work of a command">{`${count(tenant["max-work"])} ms`}</Fact>
        </dl>
        <p class="dim">An administrator of the cluster can change these limits.</p>
      </section>
    </>
  );
}
