// Reads and writes the sections HEAD, IDS and DOCUMENTS of an index's tree: see layout.ts.
import type { Bytes } from "../../../base/bytes.ts";
import { keyOfName } from "../../../storage/collections/layout.ts";
import type { IndexTree } from "../../../storage/keys/index_store.ts";
import { idName } from "../../../storage/vectors/vector_set.ts";
import type { Document } from "./document.ts";
import { DOCUMENTS, HEAD, IDS } from "./layout.ts";

/** The id of a key that is not in the index. */
export const NO_ID = 0;
/** The parts of an entry that its section does not use. */
export const UNUSED = { key: 0, name: "", tag: 0, value: "" } as const;

/**
 * In a document's JSON, the key lies between this marker and AFTER_KEY. Neither marker can occur
 * inside a string, where every quote is escaped.
 */
const BEFORE_KEY = '{"key":';
const AFTER_KEY = ',"score":';

/** `item` is DEFINITION, PROGRESS or ALIASES. Returns its JSON. */
export function readHead(tree: IndexTree, item: number): Bytes | undefined {
  return tree.valueAt(HEAD, item, UNUSED.name);
}

/** Stores DEFINITION, PROGRESS or ALIASES as JSON. */
export function writeHead(tree: IndexTree, item: number, value: unknown): void {
  tree.put(HEAD, item, UNUSED.name, UNUSED.tag, JSON.stringify(value));
}

/** The id of a key's document, or NO_ID. */
export function readId(tree: IndexTree, key: Bytes): number {
  return tree.seek(IDS, keyOfName(key), key) ? tree.cursor.leaf.tag(tree.cursor.index) : NO_ID;
}

/** Stores the id of a key's document. NO_ID deletes the entry. */
export function writeId(tree: IndexTree, key: Bytes, id: number): void {
  if (id === NO_ID) tree.delete(IDS, keyOfName(key), key);
  else tree.put(IDS, keyOfName(key), key, id, UNUSED.value);
}

/** Undefined if no document has this id. */
export function readDocument(tree: IndexTree, id: number): Document | undefined {
  const json = documentJson(tree, id);
  return json === undefined ? undefined : JSON.parse(json);
}

/** The key of an existing document. It is read without parsing the values. */
export function readDocumentKey(tree: IndexTree, id: number): Bytes {
  const json = documentJson(tree, id)!;
  return JSON.parse(json.slice(BEFORE_KEY.length, json.indexOf(AFTER_KEY)));
}

/**
 * Stores a document, or deletes it if `document` is undefined. An unchanged document is not
 * written, so its page stays clean.
 */
export function writeDocument(tree: IndexTree, id: number, document: Document | undefined): void {
  if (document === undefined) {
    tree.delete(DOCUMENTS, UNUSED.key, idName(id));
    return;
  }
  const { key, score, length, values } = document;
  // `readDocumentKey` depends on this order.
  const json = JSON.stringify({ key, score, length, values } satisfies Document);
  if (documentJson(tree, id) !== json) tree.put(DOCUMENTS, UNUSED.key, idName(id), id, json);
}

function documentJson(tree: IndexTree, id: number): Bytes | undefined {
  return tree.valueAt(DOCUMENTS, UNUSED.key, idName(id));
}
