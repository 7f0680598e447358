import { createHash } from "node:crypto";
import type { NodeStorage } from "../server/node_storage.ts";
import { snapshotPath } from "../storage/snapshots/snapshot.ts";
import { MemoryMachine } from "./nodes/machine.ts";
import type { SimNode } from "./nodes/node.ts";
import type { Oracle } from "./oracle/oracle.ts";
import { around, before } from "./hooks.ts";

const ROW_BETWEEN = "SELECT first FROM log WHERE first > ? AND first <= ? LIMIT 1";

/**
 * Checks what truncations and snapshot transfers leave on a simulated disk. Without these checks, a
 * bug would show only at a later read of the file, or at a power loss within a few milliseconds.
 */
export function watchFiles(node: SimNode, { log, snapshots }: NodeStorage, oracle: Oracle): void {
  const { machine, name } = node;
  if (!(machine instanceof MemoryMachine)) return;
  around(log, "append", (append, entries, hardState, ...rest) => {
    const truncates = entries.length > 0 && entries[0].index <= log.lastIndex;
    const isWritten = append(entries, hardState, ...rest);
    if (!truncates || !isWritten || node.isDamaged) return isWritten;
    for (const { raw, last } of machine.logsInUse) {
      const row = raw.prepare(ROW_BETWEEN).get(log.lastIndex, last);
      if (row) oracle.violate("a truncation removes all later entries", `${name}: ${row.first}`);
    }
    return true;
  });
  before(snapshots, "adopt", (info) => {
    const path = snapshotPath(snapshots.directory, info);
    const hash = createHash("sha256").update(machine.disk.names.get(path)?.durable ?? "");
    if (hash.digest("hex") !== info.sha256 || !machine.disk.isNameDurable(path)) {
      oracle.violate("a received snapshot is intact and durable", `${name}: ${info.index}`);
    }
  });
  around(snapshots, "install", (install, statePath) => {
    if (snapshots.current!.index > log.snapshot.index) {
      oracle.violate("the log is reset before a snapshot is installed", name);
    }
    install(statePath);
    if (!machine.disk.isNameDurable(statePath)) {
      oracle.violate("an installed snapshot is durable", name);
    }
  });
}
