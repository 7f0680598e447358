import { type Bytes, utf8Decode } from "../../base/bytes.ts";
import { sleep, SYSTEM_CLOCK } from "../../base/clock.ts";
import { isTooMuchMemory } from "../../commands/memory_limit.ts";
import type { ExistingKeyPolicy, RestoreState } from "../../listeners/console/restore_state.ts";
import type { Access, HttpUsers } from "../../listeners/http/auth.ts";
import { runIfUnchanged } from "../../listeners/http/transaction.ts";
import type { HttpExecutor } from "../../listeners/http/types.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import { VERSION_NAME } from "../../server/clients/versions.ts";
import { temporaryKeyOf } from "./task.ts";

/** This many keys are shown before they are written. */
const SHOWN_KEYS = 20;
/** Errors of a cluster that elects a leader, or is busy. They are temporary. */
const TRANSIENT_ERROR = /^(CLUSTERDOWN|TRYAGAIN|LOADING|BUSY|STALE|UNKNOWN) /;
/**
 * Errors that end the restore once retries are over, because all further keys would get them too.
 */
const FINAL_ERROR = /^(CLUSTERDOWN|TRYAGAIN|LOADING|BUSY|STALE|UNKNOWN|SHUTDOWN|MISCONF|OOM) /;
/**
 * Stands for a version conflict. The key is then kept, like an existing key that RESTORE does not
 * replace.
 */
const CHANGED = new ErrorReply("BUSYKEY the key has changed");
const INTERRUPTED = new ErrorReply("the outcome of a part is unknown: restore the key again");
/** `write` gets a key's name, expiry, payload and preview. */
const VALUES_PER_KEY = 4;
const RETRY_MS = 250;
/** The longest wait for a cluster without a leader. */
const RETRY_TIMEOUT_MS = 120_000;

export interface KeyWriterOptions {
  readonly execute: HttpExecutor["execute"];
  readonly users: Pick<HttpUsers, "refusal">;
}

type Found = NonNullable<RestoreState["found"]>;

/** A key to restore. */
interface KeyToRestore {
  readonly key: Bytes;
  /** Its position in the message. */
  readonly position: number;
  /** Whether the key already existed at the preview, and the command does not replace it. */
  readonly existedAtPreview?: boolean;
  readonly command: readonly Bytes[];
  /** The version that the key must have; undefined: the command runs unconditionally. */
  readonly version: number | undefined;
}

/** The result of writing some keys. */
export interface WriteResult {
  readonly keys: number;
  readonly kept: number;
  readonly refused: number;
  readonly problems: readonly string[];
  /** The error that ends the restore. */
  readonly failure: string | undefined;
  /** The numbers that are sent back to the child process with "next": see task.ts. */
  readonly answer: readonly number[];
}

const NOTHING_WRITTEN: WriteResult = {
  keys: 0,
  kept: 0,
  refused: 0,
  problems: [],
  failure: undefined,
  answer: [],
};

/** Looks up and writes keys in the cluster, with the permissions of the user. */
export class KeyWriter {
  readonly #options: KeyWriterOptions;
  /** The temporary key in which a large value is being assembled. */
  #incompleteKey: { readonly db: number; readonly key: Bytes } | undefined;

  constructor(options: KeyWriterOptions) {
    this.#options = options;
  }

  /**
   * Adds keys to those that were found, and reads their versions. `values`: a database, then each
   * key and its type. Throws if the cluster does not answer.
   */
  async lookUp(
    found: Found,
    [database, ...values]: readonly Bytes[],
    access: Access,
  ): Promise<{ readonly found: Found; readonly versions: readonly number[] }> {
    const db = Number(database);
    const keys = values.filter((_, at) => at % 2 === 0);
    const allowed = new Set(keys.filter((key) => this.#mayWrite(access, db, key)));
    const read = async (names: readonly Bytes[]) => {
      const reads = names.map((key) => [VERSION_NAME, key]);
      return (await this.#options.execute(reads, { db, readsVersions: true })).replies;
    };
    const replies = await retrying(keys, read, /* isActive */ () => true);
    const failure = replies.find((reply) => reply instanceof ErrorReply);
    if (failure !== undefined) throw new Error(utf8Decode(failure.text));
    const first = keys.slice(0, SHOWN_KEYS - found.first.length).map((key, at) => ({
      db,
      key: utf8Decode(key),
      type: values[2 * at + 1],
      exists: replies[at] !== 0,
    }));
    const all = {
      ...found,
      keys: found.keys + keys.length,
      existing: found.existing +
        keys.filter((key, at) => allowed.has(key) && replies[at] !== 0).length,
      forbidden: found.forbidden + keys.length - allowed.size,
      first: [...found.first, ...first],
    };
    return { found: all, versions: replies as readonly number[] };
  }

  /**
   * Writes keys. `values`: a database, then each key with its expiry, its RESTORE payload, and its
   * `preview`: the version that `lookUp` has read, which is 0 if the key did not exist.
   */
  async write(
    [database, ...values]: readonly Bytes[],
    existing: ExistingKeyPolicy,
    access: Access,
    isActive: () => boolean,
  ): Promise<WriteResult> {
    const db = Number(database);
    const problems: string[] = [];
    const allowed: KeyToRestore[] = [];
    let refused = 0;
    const refuse = (key: Bytes, why: string) => {
      refused++;
      problems.push(`${utf8Decode(key)}: ${why}`);
    };
    const keyCount = values.length / VALUES_PER_KEY;
    for (let position = 0; position < keyCount; position++) {
      const at = position * VALUES_PER_KEY;
      const [key, expiry, payload, preview] = values.slice(at, at + VALUES_PER_KEY);
      const version = requiredVersion(existing, preview);
      const command = ["RESTORE", key, expiry, payload, "ABSTTL"];
      if (existing === "replace" || version !== undefined) command.push("REPLACE");
      if (this.#mayWrite(access, db, key)) {
        const existedAtPreview = existing === "keep" && preview !== "0";
        allowed.push({ key, position, existedAtPreview, command, version });
      } else refuse(key, "this user may not write it");
    }
    const user = typeof access === "string" ? undefined : access.user;
    const replies = await retrying(
      allowed,
      (remaining) => this.#restore(remaining, db, user),
      isActive,
      /* mayHaveWritten */ ({ existedAtPreview }) => !existedAtPreview,
    );
    let kept = 0;
    const tooLarge: number[] = [];
    replies.forEach((reply, at) => {
      if (!(reply instanceof ErrorReply)) return;
      const { key, position } = allowed[at];
      if (isTooMuchMemory(reply)) return tooLarge.push(position);
      if (!reply.text.startsWith("BUSYKEY ")) return refuse(key, utf8Decode(reply.text));
      kept++;
      if (existing === "unchanged") problems.push(`${utf8Decode(key)}: changed since the preview`);
    });
    const finalError = replies.find((reply) => reply instanceof ErrorReply && isFinal(reply));
    const failure = finalError instanceof ErrorReply ? utf8Decode(finalError.text) : undefined;
    const keys = keyCount - kept - refused - tooLarge.length;
    return { keys, kept, refused, problems, failure, answer: tooLarge };
  }

  /**
   * Carries out a step of a value that is restored in parts (task.ts). "begin" clears a temporary
   * key, "add" runs a command that fills it, and "end" sets its expiry and renames it to `key`.
   */
  async writePart(
    [database, key, preview, step, ...args]: readonly Bytes[],
    existing: ExistingKeyPolicy,
    access: Access,
    isActive: () => boolean,
  ): Promise<WriteResult> {
    const db = Number(database);
    const temporary = temporaryKeyOf(key);
    const version = requiredVersion(existing, preview);
    const replaces = existing === "replace" || version !== undefined;
    const run = async (command: readonly Bytes[], version?: number) => {
      const attempt = async (remaining: readonly KeyToRestore[]) =>
        (await this.#restore(remaining, db, undefined)).map((reply) =>
          // A part must not be added twice.
          reply instanceof ErrorReply && reply.text.startsWith("UNKNOWN ") ? INTERRUPTED : reply
        );
      return (await retrying([{ key, position: 0, command, version }], attempt, isActive))[0];
    };
    let reply: Reply = null;
    if (!this.#mayWrite(access, db, key)) reply = new ErrorReply("this user may not write it");
    else if (step === "add") reply = await run(args);
    else if (step === "begin") {
      this.#incompleteKey = { db, key: temporary };
      reply = !replaces && await run(["EXISTS", key]) === 1
        ? CHANGED
        : await run(["DEL", temporary]);
    } else {
      const [expiry] = args;
      if (expiry !== "0") reply = await run(["PEXPIREAT", temporary, expiry]);
      if (!(reply instanceof ErrorReply)) {
        // RENAMENX replies 0 if the key exists.
        reply = await run([replaces ? "RENAME" : "RENAMENX", temporary, key], version) || CHANGED;
      }
    }
    if (!(reply instanceof ErrorReply) && step !== "end") return NOTHING_WRITTEN;
    await this.dropIncomplete();
    // The answer tells the child process to send no further steps of this value.
    const done = { ...NOTHING_WRITTEN, answer: [1] };
    if (!(reply instanceof ErrorReply)) return { ...done, keys: 1 };
    const name = utf8Decode(key);
    const text = utf8Decode(reply.text);
    if (reply === CHANGED) {
      const problems = existing === "unchanged" ? [`${name}: changed since the preview`] : [];
      return { ...done, kept: 1, problems };
    }
    const failure = isFinal(reply) ? text : undefined;
    return { ...done, refused: 1, problems: [`${name}: ${text}`], failure };
  }

  /** Deletes the parts of a value that is not complete. */
  async dropIncomplete(): Promise<void> {
    if (this.#incompleteKey === undefined) return;
    const { db, key } = this.#incompleteKey;
    this.#incompleteKey = undefined;
    await this.#options.execute([["DEL", key]], { db });
  }

  /** Each key with a version has a transaction of its own. The other keys share a pipeline. */
  async #restore(
    values: readonly KeyToRestore[],
    db: number,
    user: Bytes | undefined,
  ): Promise<Reply[]> {
    const execute: HttpExecutor["execute"] = (commands, how) =>
      this.#options.execute(commands, { ...how, durability: "disk" });
    const unconditional = values.filter(({ version }) => version === undefined);
    const pipeline = execute(unconditional.map(({ command }) => command), { db, user });
    let next = 0;
    return await Promise.all(values.map(async ({ key, command, version }) => {
      if (version === undefined) {
        const at = next++;
        return (await pipeline).replies[at];
      }
      const watched = [{ db, key, version }];
      const replies = await runIfUnchanged(execute, [command], { db, watched }) ?? CHANGED;
      return replies instanceof ErrorReply ? replies : replies[0];
    }));
  }

  #mayWrite(access: Access, db: number, key: Bytes): boolean {
    if (typeof access === "string") return access === "all";
    const { users } = this.#options;
    const isAllowed = (argv: readonly Bytes[]) => users.refusal(access, argv, db) === undefined;
    return isAllowed(["restore", key, "0", ""]) && (db === 0 || isAllowed(["select", `${db}`]));
  }
}

/** The version that a key must still have to be replaced. Undefined if there is no such check. */
function requiredVersion(existing: ExistingKeyPolicy, preview: Bytes): number | undefined {
  return existing === "unchanged" && preview !== "0" ? Number(preview) : undefined;
}

function isFinal(error: ErrorReply): boolean {
  return FINAL_ERROR.test(error.text) && !isTooMuchMemory(error);
}

/**
 * Gets a reply for each item, and retries the items that fail with a temporary error. If an attempt
 * with an unknown outcome `mayHaveWritten` an item, a later BUSYKEY for that item counts as
 * success.
 */
async function retrying<Item>(
  items: readonly Item[],
  run: (items: readonly Item[]) => Promise<readonly Reply[]>,
  isActive: () => boolean,
  mayHaveWritten: (item: Item) => boolean = () => true,
): Promise<Reply[]> {
  const replies: Reply[] = [];
  const maybeWritten = new Set<number>();
  const endMs = SYSTEM_CLOCK.monotonicMs() + RETRY_TIMEOUT_MS;
  let remaining = items.map((_, at) => at);
  while (remaining.length > 0) {
    const attempt = await run(remaining.map((at) => items[at]));
    const isLastAttempt = !isActive() || SYSTEM_CLOCK.monotonicMs() >= endMs;
    remaining = remaining.filter((at, i) => {
      const reply = attempt[i];
      const text = reply instanceof ErrorReply ? reply.text : "";
      // The key may be there because an earlier attempt was carried out after all.
      replies[at] = maybeWritten.has(at) && text.startsWith("BUSYKEY ") ? null : reply;
      if (text.startsWith("UNKNOWN ") && mayHaveWritten(items[at])) maybeWritten.add(at);
      return !isLastAttempt && TRANSIENT_ERROR.test(text);
    });
    if (remaining.length > 0) await sleep(SYSTEM_CLOCK, RETRY_MS);
  }
  return replies;
}
