import { Archive, prefetchInOrder } from "./archive.ts";
import type { Chain } from "./layout.ts";
import { type BackupObjects, DamagedObject, MissingObject } from "./objects.ts";
import { KeyError } from "./sealer.ts";
import type { StoredObject } from "./store.ts";

/** What is wrong with the objects of a cluster's backup. */
export interface Findings {
  /** Damage to objects that are listed as restorable, and missing objects of the newest chain. */
  readonly errors: string[];
  /**
   * Missing objects of earlier chains, which a leader has replaced, and earlier chains that need
   * another key.
   */
  readonly warnings: string[];
}

/** Reads every object that some restore needs, and checks its hash. `chains`: oldest first. */
export async function verify(
  objects: BackupObjects,
  chains: readonly Chain[],
  onProgress: (bytes: number, total: number) => void = () => {},
): Promise<Findings> {
  const findings: Findings = { errors: [], warnings: [] };
  for (const chain of chains) {
    const lossFindings = chain === chains.at(-1) ? findings.errors : findings.warnings;
    const archive = await Archive.open(objects, chain).catch((error) => {
      if (!(error instanceof KeyError)) throw error;
      lossFindings.push(`chain ${chain.number} is not checked: ${error.message}`);
    });
    if (archive === undefined) continue;
    for (const { problem } of archive.broken) lossFindings.push(problem);
    const log = await archive.log();
    // In chain 0, the log also has gaps where it was compacted before it was backed up.
    for (const { first, last } of log.gaps) {
      const gap = `entries ${first} to ${last} of chain ${chain.number} are missing`;
      (chain.number === 0 ? findings.warnings : lossFindings).push(gap);
    }
    const total = archive.storedBytes(log);
    let bytes = 0;
    const checkObjects = async (listed: readonly StoredObject[]) => {
      const read = async (each: StoredObject) => ({ each, damage: await damageOf(objects, each) });
      for await (const { each, damage } of prefetchInOrder(listed, read, ({ bytes }) => bytes)) {
        if (damage !== undefined) findings.errors.push(damage);
        bytes += each.bytes;
        onProgress(bytes, total);
      }
    };
    for (const [at, { index, parts }] of archive.snapshots.entries()) {
      await checkObjects(parts);
      const nextIndex = archive.snapshots[at + 1]?.index ?? Infinity;
      const last = Math.min(log.lastReachableIndex(index), nextIndex);
      await checkObjects(await log.segments({ first: index + 1, last }));
    }
  }
  return { errors: [...new Set(findings.errors)], warnings: findings.warnings };
}

/** Reads an object. Returns what is wrong with it, or undefined. */
async function damageOf(
  objects: BackupObjects,
  { name }: StoredObject,
): Promise<string | undefined> {
  try {
    await objects.open(await objects.fetch(name));
    return undefined;
  } catch (error) {
    // It was listed a moment ago, so the leader has pruned it since.
    if (error instanceof MissingObject) return undefined;
    if (error instanceof DamagedObject) return error.message;
    throw error;
  }
}
