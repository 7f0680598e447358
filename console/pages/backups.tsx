import { useState } from "preact/hooks";
import {
  type BackupStatus as Backup,
  type ClusterStatus as Status,
  type Problem,
  useCluster,
} from "../cluster_status.ts";
import { sizeText } from "../../src/base/size_text.ts";
import { duration } from "../format.ts";
import { messageOf } from "../hooks.ts";
import { Pending } from "../parts.tsx";
import { Problems } from "../problems.tsx";
import { ask } from "../server.ts";
import { may } from "../session.ts";
import { Restore } from "./restore.tsx";
import { ShardNote } from "./shards.tsx";

/** The page for the continuous backup, and for downloading a backup file. */
export function Backups() {
  const { value: status, error } = useCluster();
  const [message, setMessage] = useState("");
  const download = async () => {
    setMessage("Copying …");
    try {
      const response = await ask("/backup");
      if (!response.ok) throw new Error((await response.json()).error);
      const name = /filename="([^"]+)"/.exec(response.headers.get("content-disposition") ?? "");
      const copy = await response.blob();
      const link = document.createElement("a");
      link.href = URL.createObjectURL(copy);
      link.download = name?.[1] ?? "balsa.backup";
      link.click();
      setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
      setMessage(`${link.download}: ${sizeText(copy.size)}`);
    } catch (error) {
      setMessage(messageOf(error));
    }
  };
  return (
    <>
      <header>
        <h1>Backups</h1>
      </header>
      <ShardNote>
        The state of the backup is that of this shard. balsa backup writes one file with all shards.
      </ShardNote>
      {status === undefined
        ? <Pending error={error} />
        : <Continuous status={status} isStale={error !== ""} />}
      {!may("backup") && (
        <Pending error="This user may not run RAFT.BACKUP, which restores and downloads need." />
      )}
      {may("backup") && status?.backup !== undefined && <Restore clusterId={status.clusterId} />}
      {may("backup") && !status?.isSharded && (
        <section class="card">
          <h2>One file with all data</h2>
          <p>
            It is a consistent copy with all earlier writes. Restore it with{" "}
            <code>balsa restore FILE --data DIR</code>, which creates a new cluster.
          </p>
          <p class="row">
            <button type="button" onClick={() => void download()}>Download</button>
            <span role="status">{message}</span>
          </p>
        </section>
      )}
    </>
  );
}

function Continuous(
  { status: { problems, backup }, isStale }: { readonly status: Status; readonly isStale: boolean },
) {
  const own = problems.filter(({ code }) => code.startsWith("backup_"));
  return (
    <section class="card">
      <h2>Continuous backup</h2>
      {backup === undefined
        ? (
          <>
            <p>
              <span class="pill warn">none</span>{" "}
              Start each node with a location for backups: then the leader writes one every second,
              and any moment can be restored.
            </p>
            <pre class="value"><code>balsa serve … --backup-to file:///mnt/backups/balsa</code></pre>
          </>
        )
        : isStale
        ? (
          <p>
            <span class="pill warn">unknown</span> {backup.place}
          </p>
        )
        : <Facts backup={backup} problems={own} />}
      <Problems problems={own} />
    </section>
  );
}

function Facts(
  { backup, problems }: { readonly backup: Backup; readonly problems: readonly Problem[] },
) {
  const { place, index, snapshotTimeMs = 0 } = backup;
  if (index === undefined) {
    return (
      <p>
        <span class="pill warn">unknown</span> No leader reports on the backup at {place}.
      </p>
    );
  }
  const isFailing = problems.some(({ severity }) => severity === "critical");
  return (
    <>
      <p>
        <span class={`pill ${isFailing ? "bad" : "good"}`}>
          {isFailing ? "not up to date" : "up to date"}
        </span>{" "}
        {`The backup has the writes up to index ${index}.`}
      </p>
      <p class="dim">
        {place}
        {" · "}
        {snapshotTimeMs === 0
          ? "no snapshot yet"
          : `last snapshot ${duration(Math.max(0, Date.now() - snapshotTimeMs))} ago`}
      </p>
    </>
  );
}
