// The child process of a key restore. It restores a backup into a temporary directory, and sends
// the matching keys to the node over standard output. task.ts lists the messages.

import { Buffer } from "node:buffer";
import { rmSync, writeFileSync } from "node:fs";
import process from "node:process";
import { type Bytes, utf8Encode } from "../../base/bytes.ts";
import { messageOf } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { sizeText } from "../../base/size_text.ts";
import { rebuild } from "../../commands/keys/rebuild.ts";
import { WHOLE_VALUE_SHARE } from "../../commands/memory_limit.ts";
import { withFooter } from "../../commands/rdb/footer.ts";
import { encodeReply } from "../../resp/encoder.ts";
import { lowerPriority } from "../../runtime/priority.ts";
import { diskMarginBytes } from "../../server/disk/disk_guard.ts";
import type { NodeStorage } from "../../server/node_storage.ts";
import { SYSTEM_DISK } from "../../storage/disk.ts";
import { BackupError } from "../backups/copy_file.ts";
import { type Fill, NewDirectory } from "./new_directory.ts";
import { openBackups } from "../backups/open_store.ts";
import { KEYS_CACHE_BYTES, restoreMoment, type RestoreOptions } from "./restore.ts";
import { SavedKeys, type SavedName } from "./saved_keys.ts";
import { KeyVersions } from "./key_versions.ts";
import { restoreShards } from "./shards/restore_shards.ts";
import { shardsInLocation } from "./shards/sources.ts";
import { type RestoreOrder, type RestoreTask, temporaryKeyOf } from "./task.ts";

/** The limit on the number of keys in one message. */
const BATCH_KEYS = 500;
/** A message is also sent once its keys and values have this size. */
const BATCH_BYTES = 2 ** 20;
/** Makes Linux's OOM killer choose this process instead of the node. */
const OOM_SCORE = "900";
/**
 * The multiple of the node's disk reserve to keep free, so that the node does not refuse writes.
 */
const RESERVES_KEPT = 5;

/**
 * Reads keys of a backup for the node that has started this process. Returns the exit code. Exits
 * immediately if the node goes away.
 */
export async function readForNode(): Promise<number> {
  lowerOwnPriority();
  let path: string | undefined;
  const orders = new Orders(() => {
    if (path !== undefined) rmSync(path, { recursive: true, force: true });
    process.exit(1);
  });
  try {
    const task: RestoreTask = JSON.parse(await orders.nextLine());
    path = task.path;
    await restore(task, orders);
    send("end");
  } catch (error) {
    send("failed", utf8Encode(messageOf(error)));
  }
  // The node ends this process once it has read the last message.
  await orders.nextLine();
  return 0;
}

async function restore(task: RestoreTask, orders: Orders): Promise<void> {
  const { secrets, path, selection, driver } = task;
  const encryptionKeys = secrets.map((secret) => Buffer.from(secret, "hex"));
  // Copying the snapshot is the first half of the progress, and replaying the log the second.
  let copiedShare = 0;
  const options: RestoreOptions = {
    ...selection,
    objects: await openBackups({ ...task.place, keys: encryptionKeys }),
    path,
    driver,
    cacheBytes: KEYS_CACHE_BYTES,
    logger: LOGGER,
    checkSpace: (bytes) => checkSpace(path, bytes),
    onCopied: (bytes, total) => {
      copiedShare = bytes / Math.max(1, total) / 2;
      send("reading", String(copiedShare));
    },
    onReplayed: (index, last) => {
      checkSpace(path, /* neededBytes */ 0);
      send("reading", String(Math.max(copiedShare, 0.5 + index / last / 2)));
    },
  };
  if (selection.sinceMs !== undefined) return await sendVersions(options, task, orders);
  const source = await shardsInLocation(options);
  if (source === undefined) {
    await restoreMoment({ ...options, look: (dir) => sendKeys((use) => use(dir), task, orders) });
    return;
  }
  const shards = await restoreShards(source, options);
  const forEachShard = async (use: Fill) => {
    for (const { path } of shards) await NewDirectory.reopen({ ...options, path }, use);
  };
  await sendKeys(forEachShard, task, orders);
}

async function sendVersions(
  options: RestoreOptions,
  task: RestoreTask,
  orders: Orders,
): Promise<void> {
  const observer = new KeyVersions(task.db ?? 0, task.pattern, options.sinceMs!);
  const look: Fill = async ({ storage }) => {
    await orders.sendAndWait("versions", JSON.stringify(observer.finish(storage)));
  };
  await restoreMoment({ ...options, observer, look });
}

/** What the search for names has found. */
interface Found {
  /** The number of matching keys that have expired by now. */
  expired: number;
  /**
   * For each page, the versions of its keys in the cluster. They are kept here, not in the node.
   */
  readonly versions: (readonly number[])[];
}

/** Sends the names of each shard, and then the values once the node asks for them. */
async function sendKeys(
  forEachShard: (use: Fill) => Promise<void>,
  task: RestoreTask,
  orders: Orders,
): Promise<void> {
  const found: Found = { expired: 0, versions: [] };
  let latest = { index: 0, timeMs: -Infinity };
  await forEachShard(async ({ storage }) => {
    await sendNames(storage, { ...task, orders }, found);
    const { index, logTimeMs, wall } = storage.ops.applied;
    const timeMs = logTimeMs + wall.offsetMs;
    if (timeMs > latest.timeMs) latest = { index, timeMs };
  });
  await orders.sendAndWait("found", ...[latest.index, latest.timeMs, found.expired].map(String));
  const versions = found.versions.values();
  await forEachShard(({ storage }) => sendValues(storage, { ...task, orders }, versions));
}

type Search = Pick<RestoreTask, "pattern" | "db" | "limitBytes"> & { readonly orders: Orders };

function isExpired({ expireAtMs = Infinity }: SavedName): boolean {
  return expireAtMs <= Date.now();
}

async function sendNames(
  storage: NodeStorage,
  { pattern, db, orders }: Search,
  found: Found,
): Promise<void> {
  const saved = new SavedKeys(storage);
  for (const page of saved.pages(pattern, db)) {
    const unexpired = page.filter((name) => !isExpired(name));
    found.expired += page.length - unexpired.length;
    const names = unexpired.flatMap(({ key, type }) => [key, type]);
    if (names.length === 0) {
      found.versions.push([]);
      await new Promise((resolve) => setImmediate(resolve));
      continue;
    }
    const versions = await orders.sendAndWait("names", String(unexpired[0].db), ...names);
    // Store one version for each key of the page. Expired keys were not sent, and get 0.
    let next = 0;
    found.versions.push(page.map((name) => name === unexpired[next] ? versions[next++] : 0));
  }
}

async function sendValues(
  storage: NodeStorage,
  search: Search,
  versionsByPage: Iterator<readonly number[]>,
): Promise<void> {
  const { pattern, db, orders, limitBytes = Infinity } = search;
  const partBytes = limitBytes * WHOLE_VALUE_SHARE;
  const saved = new SavedKeys(storage);
  for (const page of saved.pages(pattern, db)) {
    const versions: readonly number[] = versionsByPage.next().value;
    const sendLarge = async (at: number) => {
      const { key, value, expireAtMs = 0 } = saved.readLarge(page[at]);
      const head = ["part", String(page[at].db), key, String(versions[at] ?? 0)];
      // An answer with a number means that the node wants no further steps of this key.
      if ((await orders.sendAndWait(...head, "begin")).length > 0) return;
      for (const command of rebuild(temporaryKeyOf(key), value, partBytes)) {
        if ((await orders.sendAndWait(...head, "add", ...command)).length > 0) return;
      }
      await orders.sendAndWait(...head, "end", String(expireAtMs));
    };
    let batch: Bytes[] = [];
    // For each key of the batch: its position in `page`.
    let positions: number[] = [];
    let bytes = 0;
    const flush = async () => {
      const tooLarge = batch.length > 0
        ? await orders.sendAndWait("values", String(page[0].db), ...batch)
        : [];
      for (const at of tooLarge) await sendLarge(positions[at]);
      // Empty the cache, because the values that were read are not needed again.
      if (bytes >= BATCH_BYTES) storage.ops.reload();
      batch = [];
      positions = [];
      bytes = 0;
    };
    for (const [at, name] of page.entries()) {
      if (isExpired(name)) continue;
      const whole = saved.isLarge(name, partBytes) ? undefined : saved.read(name);
      if (whole === undefined || whole.content.length > limitBytes) {
        await sendLarge(at);
        continue;
      }
      const { key, content, version, expireAtMs = 0 } = whole;
      batch.push(key, String(expireAtMs), withFooter(content, version), String(versions[at] ?? 0));
      positions.push(at);
      bytes += key.length + content.length;
      if (bytes >= BATCH_BYTES || positions.length >= BATCH_KEYS) await flush();
    }
    await flush();
  }
}

/** The node's commands to this process, one per line. */
class Orders {
  #text = "";
  #wake: (() => void) | undefined;

  /** `onEnd` is called when the node closes the pipe, or is gone. */
  constructor(onEnd: () => void) {
    process.stdin.setEncoding("utf8");
    process.stdin.on("data", (text) => {
      this.#text += text;
      this.#wake?.();
    });
    process.stdin.on("end", onEnd).on("error", onEnd);
  }

  async nextLine(): Promise<string> {
    for (;;) {
      const end = this.#text.indexOf("\n");
      if (end >= 0) {
        const line = this.#text.slice(0, end);
        this.#text = this.#text.slice(end + 1);
        return line;
      }
      await new Promise<void>((resolve) => this.#wake = resolve);
    }
  }

  /**
   * Sends a message, and waits until the node has handled it. Returns the numbers in the node's
   * answer.
   */
  async sendAndWait(...message: readonly Bytes[]): Promise<number[]> {
    const wanted: RestoreOrder = message[0] === "found" ? "write" : "next";
    send(...message);
    const [order, ...numbers] = (await this.nextLine()).split(" ");
    if (order !== wanted) throw new Error(`the node said ${order} and not ${wanted}`);
    return numbers.map(Number);
  }
}

function send(...message: readonly Bytes[]): void {
  process.stdout.write(Buffer.from(encodeReply(message, /* protocol */ 2), "latin1"));
}

/** Throws if a node on this disk would soon run out of space. */
function checkSpace(path: string, neededBytes: number): void {
  const free = SYSTEM_DISK.freeBytes(path);
  const marginBytes = RESERVES_KEPT * diskMarginBytes(SYSTEM_DISK, path);
  if (free - neededBytes >= marginBytes) return;
  throw new BackupError(
    "the disk of this node has too little free space: " +
      `${sizeText(neededBytes + marginBytes)} must be free, and ${sizeText(free)} are`,
  );
}

/** Lowers this process's CPU priority, and makes it the OOM killer's choice before the node. */
function lowerOwnPriority(): void {
  try {
    lowerPriority(/* isWholeProcess */ true);
    writeFileSync("/proc/self/oom_score_adj", OOM_SCORE);
  } catch {
    // This system has no such file.
  }
}

const LOGGER: Logger = {
  debug() {},
  info() {},
  warn: (message) => console.error(message),
  error: (message) => console.error(message),
};
