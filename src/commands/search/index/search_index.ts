import type { Bytes } from "../../../base/bytes.ts";
import { headOf } from "../../../base/joined_bytes.ts";
import { type Stemmer, stemmerOf } from "../../../base/stemmer.ts";
import { assertStored } from "../../../storage/errors.ts";
import type { IndexStore, IndexTree } from "../../../storage/keys/index_store.ts";
import type { EntryRange } from "../../../storage/pages/paged_value.ts";
import type { RedisOperations } from "../../../storage/redis_operations.ts";
import { setCode } from "../../../storage/vectors/code_blocks.ts";
import { CODED_DIMENSIONS_MIN, encodeVector } from "../../../storage/vectors/encoding.ts";
import { idName } from "../../../storage/vectors/vector_set.ts";
import { fail } from "../../command_error.ts";
import { PathError } from "../../json/paths/path.ts";
import { quoteArgument } from "../arguments.ts";
import {
  type Document,
  extractDocument,
  type ExtractedDocument,
  frequencyOf,
  IndexingError,
} from "./document.ts";
import {
  NO_ID,
  readDocument,
  readDocumentKey,
  readHead,
  readId,
  UNUSED,
  writeDocument,
  writeHead,
  writeId,
} from "./entries.ts";
import {
  CODES,
  DEFINITION,
  postingOf,
  POSTINGS,
  PROGRESS,
  termsOf,
  vectorName,
  VECTORS,
} from "./layout.ts";
import { type Definition, type Field, isSearchedText, type VectorField } from "./schema.ts";
import { partlyExpiredSource, type Source, sourceOf } from "./source.ts";
import { STOP_WORDS } from "./text.ts";

/** The storage of a node that has indexes. */
export type IndexedOperations = RedisOperations & { readonly indexes: IndexStore };

/** The totals of an index on this node. They are stored with its entries. */
export interface IndexingProgress {
  documents: number;
  /** The sum of `Document.length`. */
  words: number;
  /** Absent in an index of release 0.9.0 or earlier, whose lengths count each word once. */
  hasWeightedLengths?: true;
  /** The SCAN cursor of the existing keys that are not indexed yet; null when all are. */
  cursor: number | null;
  /**
   * How many keys the running or last scan has visited, including keys without a matching prefix.
   */
  scannedKeys: number;
  /**
   * During the scan after FT.ALTER: the number of fields that the last complete scan has indexed.
   */
  completeFields?: number;
  /** The numbers of the fields in which a document has had several values. */
  multiValued: number[];
  /** How often a key could not be indexed because of an invalid value. */
  failures: number;
  lastFailure?: readonly [key: Bytes, reason: Bytes];
  /** An unexpected error that has stopped the index. */
  defect?: Bytes;
}

/** The number of keys that a step of the initial scan examines. */
const KEYS_PER_STEP = 16;
/** The key and the reason of `lastFailure` are cut to this length. */
const FAILURE_TEXT_MAX = 256;

/** The memory in bytes of one prefix in the catalog's lookup structure. */
const PREFIX_BYTES = 256;
/** The memory in bytes of one stop word in its set. */
const STOP_WORD_BYTES = 64;

/** The memory that is accounted for a definition. It is the same on every node. */
export function definitionBytesOf(definition: Definition): number {
  return JSON.stringify(definition).length + definition.prefixes.length * PREFIX_BYTES +
    (definition.stopWords?.length ?? 0) * STOP_WORD_BYTES;
}

/**
 * One search index on this node: its definition, and the tree with its documents, postings and
 * vectors (layout.ts). `update` keeps the postings, vectors and totals consistent with the stored
 * documents. The definition never changes: FT.ALTER closes this object and opens a new one on the
 * same tree.
 */
export class SearchIndex {
  readonly definition: Definition;
  /** See `definitionBytesOf`. */
  readonly definitionBytes: number;
  readonly tree: IndexTree;
  readonly progress: IndexingProgress;
  readonly stopWords: ReadonlySet<Bytes>;
  readonly stem: Stemmer;
  /** Callbacks of running queries. Each receives the id of a document whose key has changed. */
  readonly watchers = new Set<(id: number) => void>();
  /**
   * Whether the index was dropped, or replaced by another object. A closed index must not be used.
   */
  isClosed = false;
  readonly ops: IndexedOperations;

  /** Opens the index in a tree. */
  constructor(ops: IndexedOperations, tree: IndexTree) {
    const definition = readHead(tree, DEFINITION);
    const progress = readHead(tree, PROGRESS);
    assertStored(definition !== undefined && progress !== undefined, "an index has a definition");
    this.ops = ops;
    this.tree = tree;
    this.definition = JSON.parse(definition);
    this.definitionBytes = definitionBytesOf(this.definition);
    this.progress = JSON.parse(progress);
    this.stopWords = new Set(this.definition.stopWords ?? STOP_WORDS);
    this.stem = stemmerOf(this.definition.language);
    if (!this.progress.hasWeightedLengths) this.#updateLengths();
  }

  /** Scans the keys again if the weights of the fields change the lengths of the documents. */
  #updateLengths(): void {
    const { progress, definition: { fields, flags } } = this;
    progress.hasWeightedLengths = true;
    const isWeighted = (field: Field) =>
      field.type === "TEXT" && (frequencyOf(field.weight) > 1 || !isSearchedText(field));
    // With SKIPINITIALSCAN, a scan would add keys that the index must not have.
    if (!fields.some(isWeighted) || flags.includes("SKIPINITIALSCAN")) return;
    if (!this.isScanning) progress.completeFields = fields.length;
    progress.cursor = 0;
    progress.scannedKeys = 0;
  }

  /** Writes a definition into a tree, and opens it. `progress` defaults to an empty index's. */
  static define(
    ops: IndexedOperations,
    tree: IndexTree,
    definition: Definition,
    progress: Partial<IndexingProgress>,
  ): SearchIndex {
    const initialProgress = {
      documents: 0,
      words: 0,
      hasWeightedLengths: true,
      cursor: 0,
      scannedKeys: 0,
      multiValued: [],
      failures: 0,
    };
    writeHead(tree, DEFINITION, definition);
    writeHead(tree, PROGRESS, { ...initialProgress, ...progress });
    return new SearchIndex(ops, tree);
  }

  /** Whether existing keys are still to be indexed. */
  get isScanning(): boolean {
    return this.progress.cursor !== null && this.progress.defect === undefined;
  }

  /** Whether a key has one of the prefixes. */
  covers(key: Bytes): boolean {
    for (const prefix of this.definition.prefixes) if (key.startsWith(prefix)) return true;
    return false;
  }

  /** The field with this name in queries; undefined if there is none. */
  findField(name: Bytes): Field | undefined {
    return this.definition.fields.find((field) => field.name === name);
  }

  /** Like `findField`, but throws CommandError. */
  field(name: Bytes): Field {
    const field = this.findField(name);
    if (field !== undefined) return field;
    fail(`Unknown field ${quoteArgument(name)}: FT.INFO lists the fields of the index`);
  }

  /** Like `field`, for a field that must be a VECTOR field. */
  vectorField(name: Bytes): VectorField {
    const field = this.field(name);
    return field.type === "VECTOR" ? field : fail(`${quoteArgument(name)} is not a VECTOR field`);
  }

  document(id: number): Document | undefined {
    return readDocument(this.tree, id);
  }

  /** Whether a key has a document. */
  has(key: Bytes): boolean {
    return readId(this.tree, key) !== NO_ID;
  }

  /** The key of an existing document. It is read without parsing the values. */
  keyOf(id: number): Bytes {
    return readDocumentKey(this.tree, id);
  }

  /** The current value of a key; undefined unless the key has the type of the index. */
  source(key: Bytes): Source | undefined {
    const { ops, definition } = this;
    return partlyExpiredSource(ops, definition, key) ?? sourceOf(ops, definition, key);
  }

  /** The document of a hash without its expired fields; undefined if the stored one is current. */
  documentWithoutExpired(key: Bytes): Document | undefined {
    const source = partlyExpiredSource(this.ops, this.definition, key);
    return source && extractDocument(this.definition, this.stopWords, key, source).document;
  }

  /** The number of entries in a range, in logarithmic time. */
  count({ section, key, from, to }: EntryRange): number {
    return Math.max(0, this.tree.rankOf(section, key, to) - this.tree.rankOf(section, key, from));
  }

  /** Indexes some of the keys that existed before the index. Call `saveProgress` afterwards. */
  scanSome(): void {
    const { progress } = this;
    const { db } = this.definition;
    const { keys, cursor } = this.ops.indexes.scan(db, progress.cursor!, KEYS_PER_STEP);
    for (const key of keys) if (this.covers(key)) this.update(key);
    progress.scannedKeys += keys.length;
    progress.cursor = cursor === 0 ? null : cursor;
    if (cursor === 0) delete progress.completeFields;
  }

  saveProgress(): void {
    writeHead(this.tree, PROGRESS, this.progress);
  }

  /** Updates the index entries of a key from its value. Call `saveProgress` afterwards. */
  update(key: Bytes): void {
    const { tree } = this;
    if (this.ops.indexes.isIncomplete(this.definition.db, key)) return;
    const extracted = this.#extractOrRecordFailure(key);
    const oldId = readId(tree, key);
    const id = extracted === undefined ? NO_ID : this.ops.indexes.idOf(this.definition.db, key);
    if (id !== oldId) {
      writeId(tree, key, id);
      if (oldId !== NO_ID) this.#replaceDocument(oldId, { old: this.document(oldId) });
    }
    if (id === NO_ID) return;
    this.#replaceDocument(id, { old: id === oldId ? this.document(id) : undefined, extracted });
  }

  /** Measures a key's indexed content: its bytes, its words or values, and its distinct terms. */
  measure(key: Bytes): { bytes: number; values: number; terms: number } {
    const size = { bytes: 0, values: 0, terms: 0 };
    try {
      const source = sourceOf(this.ops, this.definition, key);
      if (source === undefined) return size;
      const { document, vectors } = extractDocument(this.definition, this.stopWords, key, source);
      for (const fieldValues of document.values) {
        const values = (fieldValues ?? []).flat() as (Bytes | number)[];
        for (const value of values) size.bytes += typeof value === "string" ? value.length : 8;
        size.values += values.length;
        size.terms += new Set(values).size;
      }
      for (const [field, fieldVectors] of vectors) {
        size.bytes += Float32Array.BYTES_PER_ELEMENT * field.dimensions * fieldVectors.length;
      }
    } catch (error) {
      if (!(error instanceof IndexingError || error instanceof PathError)) throw error;
    }
    return size;
  }

  #extractOrRecordFailure(key: Bytes): ExtractedDocument | undefined {
    try {
      const source = sourceOf(this.ops, this.definition, key);
      return source && extractDocument(this.definition, this.stopWords, key, source);
    } catch (error) {
      if (!(error instanceof IndexingError || error instanceof PathError)) throw error;
      this.progress.failures++;
      this.progress.lastFailure = [
        headOf(key, FAILURE_TEXT_MAX),
        headOf(error.message, FAILURE_TEXT_MAX),
      ];
      return undefined;
    }
  }

  /** Writes the differences between two versions of a document. */
  #replaceDocument(
    id: number,
    { old, extracted }: { old?: Document; extracted?: ExtractedDocument },
  ): void {
    const { tree, progress, definition: { fields } } = this;
    const document = extracted?.document;
    const name = idName(id);
    writeDocument(tree, id, document);
    const newTerms = termsOf(fields, this.stem, document);
    for (const item of termsOf(fields, this.stem, old)) {
      if (!newTerms.delete(item)) tree.delete(POSTINGS, ...postingOf(item, name));
    }
    for (const item of newTerms) tree.put(POSTINGS, ...postingOf(item, name), id, UNUSED.value);
    for (const field of fields) {
      const { number } = field;
      let count = document?.values[number]?.length ?? 0;
      if (field.type === "VECTOR") {
        const vectors = extracted?.vectors.get(field) ?? [];
        // For a vector field, a document stores only the number of vectors.
        const [oldCount = 0] = old?.values[number] ?? [];
        this.#replaceVectors(field, id, Number(oldCount), vectors);
        count = vectors.length;
      }
      if (count > 1 && !progress.multiValued.includes(number)) progress.multiValued.push(number);
    }
    progress.documents += Number(document !== undefined) - Number(old !== undefined);
    progress.words += (document?.length ?? 0) - (old?.length ?? 0);
    for (const watcher of this.watchers) watcher(id);
  }

  #replaceVectors(
    field: VectorField,
    id: number,
    oldCount: number,
    vectors: readonly Float32Array[],
  ): void {
    const { number: key, dimensions } = field;
    for (let at = 0; at < Math.max(oldCount, vectors.length); at++) {
      const name = vectorName(id, at);
      const isChanged = at < vectors.length
        ? this.#putVector(field, name, id, vectors[at])
        : this.tree.delete(VECTORS, key, name);
      if (!isChanged || !hasCodes(field)) continue;
      const nameOf = (firstId: number) => vectorName(firstId, at);
      setCode(this.tree, { section: CODES, key, dimensions, nameOf }, id, vectors[at]);
    }
  }

  /** Returns whether the vector has changed. If not, its page stays clean. */
  #putVector(field: VectorField, name: Bytes, id: number, vector: Float32Array): boolean {
    const value = encodeVector(vector);
    if (this.tree.valueAt(VECTORS, field.number, name) === value) return false;
    this.tree.put(VECTORS, field.number, name, id, value);
    return true;
  }
}

/** Whether a field has codes for approximate search. */
export function hasCodes({ algorithm, dimensions }: VectorField): boolean {
  return algorithm !== "FLAT" && dimensions >= CODED_DIMENSIONS_MIN;
}
