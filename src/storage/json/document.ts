import type { Bytes } from "../../base/bytes.ts";
import { SINCE } from "../../state_versions.ts";
import type { CacheRecord } from "../cache/record.ts";
import { SLOT_BYTES } from "../pages/page.ts";
import { PagedValue } from "../pages/paged_value.ts";
import { ELEMENT_BYTES } from "../types.ts";
import { applyChange, type JsonChange, readChange, writeChange } from "./change.ts";
import { parseJson } from "./parse.ts";
import { heldBytesOf, type JsonValue } from "./value.ts";
import { writeJson } from "./write.ts";

/** The operations on the document of a key. */
export interface JsonOperations {
  /** The document. Undefined while the key does not exist. Only `change` may change it. */
  readonly root: JsonValue | undefined;
  /** The approximate memory of the document in bytes. It is the same on all nodes. */
  readonly heldBytes: number;
  /** Replaces the whole document. `text`, if given, may be any JSON text of the same value. */
  assign(root: JsonValue, text?: Bytes): void;
  /** Changes a part of the document, which must not be the root. */
  change(change: JsonChange): void;
}

/** The section with the document's text, in parts. Keys count from 0. */
export const JSON_TEXT = 0;
/** The section with the changes made since the text was written. Keys count from 0. */
export const JSON_CHANGES = 1;
/** The size of a part of the text. It fills a page. */
export const JSON_PART_BYTES = 4000;

/** The units of work for a change. */
const CHANGE_UNITS = 32;
/** The estimated garbage that a change produces, besides its text. */
const CHANGE_BYTES = 256;
/**
 * A document is charged to the memory meter with this fraction of its size, and in full only when
 * it grows. So a document never becomes too large to be read or made smaller.
 */
const LOADED_SHARE = 1 / 2;

/** Whether a change may remove data. Setting a number does not count: it may be a counter. */
function mayErase(change: JsonChange): boolean {
  if (change.kind === "set") return typeof change.value !== "number";
  return change.kind === "remove" || (change.kind === "splice" && change.count > 0);
}

/** A parsed document. The cache keeps it as the attachment of its key. */
interface ParsedDocument {
  readonly root: JsonValue;
  heldBytes: number;
  /** The size of the stored text. */
  readonly textBytes: number;
  /** The size of the stored changes. */
  changeBytes: number;
  /** The number of the stored changes. */
  changeCount: number;
}

/**
 * A JSON document. A change is stored as an entry of its own. When the changes have become as long
 * as the text, the text is written again. A text of one part is also written again if a change may
 * remove data, so that no backup has the removed data.
 */
export class PagedJson extends PagedValue implements JsonOperations {
  get type(): "ReJSON-RL" {
    return "ReJSON-RL";
  }

  /** The document at the key version `#parsedVersion`, kept even if the cache has evicted it. */
  #parsed: ParsedDocument | undefined;
  #parsedVersion = 0;

  get root(): JsonValue | undefined {
    return this.#load()?.root;
  }

  get heldBytes(): number {
    return Math.max(0, this.elementBytes - ELEMENT_BYTES);
  }

  assign(root: JsonValue, text?: Bytes): void {
    const heldBytes = heldBytesOf(root);
    const shortText = text && text.length <= heldBytes ? text : undefined;
    this.#store(this.#rewrite(root, heldBytes, shortText));
  }

  change(change: JsonChange): void {
    const parsed = this.#load() as ParsedDocument;
    const text = writeChange(change);
    parsed.heldBytes += applyChange(parsed.root, change);
    this.work.spend(CHANGE_UNITS);
    this.work.pressure.reportAllocation(CHANGE_BYTES + text.length);
    parsed.changeBytes += SLOT_BYTES + text.length;
    const mustErase = parsed.textBytes <= JSON_PART_BYTES && mayErase(change) &&
      this.context.stateVersion >= SINCE.erasedJson;
    if (mustErase || parsed.changeBytes > parsed.textBytes) {
      return this.#store(this.#rewrite(parsed.root, parsed.heldBytes));
    }
    this.put(JSON_CHANGES, parsed.changeCount++, "", 0, text);
    this.#store(parsed);
  }

  protected override get copyVersions(): number {
    return 1;
  }

  override copyTo(other: this): void {
    this.work.copyBytes(this.heldBytes);
    super.copyTo(other);
  }

  /** Replaces the stored text, and deletes the stored changes. */
  #rewrite(root: JsonValue, heldBytes: number, text = writeJson(root)): ParsedDocument {
    const parts = Math.ceil(text.length / JSON_PART_BYTES);
    const first = this.rankOf(JSON_TEXT, parts);
    this.deleteRanks(first, this.rankOf(JSON_CHANGES + 1) - first);
    for (let part = 0; part < parts; part++) {
      const at = part * JSON_PART_BYTES;
      this.put(JSON_TEXT, part, "", 0, text.slice(at, at + JSON_PART_BYTES));
      this.work.step();
    }
    return { root, heldBytes, textBytes: text.length, changeBytes: 0, changeCount: 0 };
  }

  /** Updates the key's size, version and attachment after its tree has changed. */
  #store(parsed: ParsedDocument): void {
    const { size, elementBytes, owner } = this.edit();
    const bytes = parsed.heldBytes + ELEMENT_BYTES;
    this.work.memory.keepValue(owner, bytes * (bytes > elementBytes ? 1 : LOADED_SHARE));
    // A document counts as one element, and `size` is 0 if the key is new.
    this.changed(1 - size, bytes - elementBytes);
    this.#attachToCache(parsed);
  }

  #attachToCache(parsed: ParsedDocument): ParsedDocument {
    const record = this.record as CacheRecord;
    this.context.cache.attach(record, { value: parsed, bytes: parsed.heldBytes });
    this.#parsedVersion = record.version;
    return this.#parsed = parsed;
  }

  #load(): ParsedDocument | undefined {
    const { record } = this;
    if (record === undefined) return undefined;
    if (record.version === this.#parsedVersion) return this.#parsed;
    this.work.memory.needValue(record.owner, record.elementBytes * LOADED_SHARE);
    if (record.attachment === undefined) return this.#attachToCache(this.#parse());
    this.#parsedVersion = record.version;
    return this.#parsed = record.attachment.value as ParsedDocument;
  }

  #parse(): ParsedDocument {
    const { cache } = this.context;
    // If memory is short, drop other parsed documents. Refuse the read only if there are none.
    if (cache.derivedBytes === 0) this.work.pressure.reportCopy(this.heldBytes);
    else if (!this.work.pressure.reportAllocation(this.heldBytes)) cache.dropDerived();
    const parts: Bytes[] = [];
    for (const walk = this.walk(JSON_TEXT, 0); walk.next();) parts.push(walk.value);
    const text = parts.join("");
    const root = parseJson(text);
    const parsed = {
      root,
      heldBytes: this.heldBytes,
      textBytes: text.length,
      changeBytes: 0,
      changeCount: 0,
    };
    for (const walk = this.walkFrom(JSON_CHANGES); walk.next(); parsed.changeCount++) {
      parsed.changeBytes += SLOT_BYTES + walk.valueLength;
      applyChange(root, readChange(walk.value));
    }
    return parsed;
  }
}
