// What a node's configuration declared at its earlier starts.
import { join } from "node:path";
import * as v from "valibot";
import type { Logger } from "../base/log.ts";
import type { NodeStorage } from "../server/node_storage.ts";
import { writeFileDurably } from "../storage/files.ts";

const FILE = "declared_users.json";
const PairsSchema = v.array(v.tuple([v.string(), v.string()]));
const RecordSchema = v.object({
  clusterId: v.string(),
  /** The log index from which the state contains `rules`. */
  index: v.number(),
  /** The rules of each declared user. */
  rules: PairsSchema,
  /** The hash of each parameter's startup value. Absent if no release after 0.9.0 has run here. */
  parameters: v.optional(PairsSchema),
  /** The log index from which the state accepts only the password in `parameters`. */
  passwordIndex: v.optional(v.number()),
});

export type DeclarationRecord = v.InferOutput<typeof RecordSchema>;
type Storage = Pick<NodeStorage, "disk" | "directory">;

/**
 * Reads the record. If it is from another cluster, only its parameters count, because they describe
 * the node. A record that is missing or unreadable counts as empty.
 */
export function readRecord(storage: Storage, clusterId: string, logger: Logger): DeclarationRecord {
  const empty = { clusterId, index: 0, rules: [] };
  try {
    const text = storage.disk.readText(join(storage.directory.path, FILE));
    if (text === undefined) return empty;
    const record = v.parse(RecordSchema, JSON.parse(text));
    return record.clusterId === clusterId ? record : { ...empty, parameters: record.parameters };
  } catch (error) {
    logger.warn(`cannot read ${FILE}`, { error: String(error) });
    return empty;
  }
}

/** Replaces the record durably. Throws I/O errors. */
export function writeRecord({ disk, directory }: Storage, record: DeclarationRecord): void {
  const content = new TextEncoder().encode(JSON.stringify(record));
  writeFileDurably(disk, join(directory.path, FILE), content);
}

/** Makes all startup values of a restored directory's first start count as changed. */
export function recordNoDeclarations(storage: Storage, clusterId: string): void {
  writeRecord(storage, { clusterId, index: 0, rules: [], parameters: [] });
}
