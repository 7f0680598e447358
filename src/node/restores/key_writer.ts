import { type Bytes, utf8Decode } from "../../base/bytes.ts";
import { sleep, SYSTEM_CLOCK } from "../../base/clock.ts";
import type { RestoreState } from "../../listeners/console/restore_state.ts";
import type { Access, HttpUsers } from "../../listeners/http/auth.ts";
import type { ExecuteOptions, HttpExecutor } from "../../listeners/http/types.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";

/** This many keys are shown before they are written. */
const SHOWN_KEYS = 20;
/** Errors of a cluster that elects a leader, or is busy. They are temporary. */
const IS_PASSING = /^(CLUSTERDOWN|TRYAGAIN|LOADING|BUSY|STALE|UNKNOWN) /;
/** Errors that all further keys would get too. */
const IS_FINAL = /^(CLUSTERDOWN|TRYAGAIN|LOADING|BUSY|STALE|UNKNOWN|SHUTDOWN|MISCONF|OOM) /;
const RETRY_MS = 250;
/** The longest wait for a cluster without a leader. */
const RETRY_TIMEOUT_MS = 120_000;

export interface KeyWriterOptions {
  readonly execute: HttpExecutor["execute"];
  readonly users: Pick<HttpUsers, "refusal">;
}

type Found = NonNullable<RestoreState["found"]>;

/** The result of writing some keys. */
export interface Written {
  readonly keys: number;
  readonly kept: number;
  readonly refused: number;
  readonly problems: readonly string[];
  /** The error that ends the restore. */
  readonly failure: string | undefined;
}

/** Looks up and writes keys in the cluster, with the permissions of the user. */
export class KeyWriter {
  readonly #options: KeyWriterOptions;

  constructor(options: KeyWriterOptions) {
    this.#options = options;
  }

  /**
   * Adds keys to those that were found. `values`: a database, then each key and its type. Throws if
   * the cluster does not answer.
   */
  async look(
    found: Found,
    [database, ...values]: readonly Bytes[],
    access: Access,
  ): Promise<Found> {
    const db = Number(database);
    const keys = values.filter((_, at) => at % 2 === 0);
    const allowed = new Set(keys.filter((key) => this.#mayWrite(access, db, key)));
    const replies = await this.#run(keys.map((key) => ["EXISTS", key]), { db }, () => true);
    const failure = replies.find((reply) => reply instanceof ErrorReply);
    if (failure !== undefined) throw new Error(utf8Decode(failure.text));
    const first = keys.slice(0, SHOWN_KEYS - found.first.length).map((key, at) => ({
      db,
      key: utf8Decode(key),
      type: values[2 * at + 1],
      exists: replies[at] === 1,
    }));
    return {
      ...found,
      keys: found.keys + keys.length,
      existing: found.existing +
        keys.filter((key, at) => allowed.has(key) && replies[at] === 1).length,
      forbidden: found.forbidden + keys.length - allowed.size,
      first: [...found.first, ...first],
    };
  }

  /** Writes keys. `values`: a database, then each key with its expiry and what RESTORE takes. */
  async write(
    [database, ...values]: readonly Bytes[],
    isReplaced: boolean,
    access: Access,
    goesOn: () => boolean,
  ): Promise<Written> {
    const db = Number(database);
    const problems: string[] = [];
    const commands: Bytes[][] = [];
    let refused = 0;
    const refuse = (key: Bytes, why: string) => {
      refused++;
      problems.push(`${utf8Decode(key)}: ${why}`);
    };
    for (let at = 0; at < values.length; at += 3) {
      const [key, expiry, payload] = values.slice(at, at + 3);
      if (!this.#mayWrite(access, db, key)) refuse(key, "this user may not write it");
      else {
        const command = ["RESTORE", key, expiry, payload, "ABSTTL"];
        commands.push(isReplaced ? [...command, "REPLACE"] : command);
      }
    }
    const user = typeof access === "string" ? undefined : access.user;
    const replies = await this.#run(commands, { db, user }, goesOn);
    let kept = 0;
    replies.forEach((reply, at) => {
      if (!(reply instanceof ErrorReply)) return;
      if (reply.text.startsWith("BUSYKEY ")) kept++;
      else refuse(commands[at][1], utf8Decode(reply.text));
    });
    const last = replies.find((reply) => reply instanceof ErrorReply && IS_FINAL.test(reply.text));
    const failure = last instanceof ErrorReply ? utf8Decode(last.text) : undefined;
    return { keys: values.length / 3 - kept - refused, kept, refused, problems, failure };
  }

  #mayWrite(access: Access, db: number, key: Bytes): boolean {
    if (typeof access === "string") return access === "all";
    const { users } = this.#options;
    const isAllowed = (argv: readonly Bytes[]) => users.refusal(access, argv, db) === undefined;
    return isAllowed(["restore", key, "0", ""]) && (db === 0 || isAllowed(["select", `${db}`]));
  }

  /** Runs commands, and retries those that fail with a temporary error. */
  async #run(
    commands: readonly (readonly Bytes[])[],
    options: ExecuteOptions,
    goesOn: () => boolean,
  ): Promise<Reply[]> {
    const replies: Reply[] = [];
    const unsure = new Set<number>();
    const endMs = SYSTEM_CLOCK.monotonicMs() + RETRY_TIMEOUT_MS;
    let left = commands.map((_, at) => at);
    while (left.length > 0) {
      const outcome = await this.#options.execute(left.map((at) => commands[at]), options);
      const isLast = !goesOn() || SYSTEM_CLOCK.monotonicMs() >= endMs;
      left = left.filter((at, i) => {
        const reply = outcome.replies[i];
        const text = reply instanceof ErrorReply ? reply.text : "";
        // The key may be there because an earlier attempt was carried out after all.
        replies[at] = unsure.has(at) && text.startsWith("BUSYKEY ") ? null : reply;
        if (text.startsWith("UNKNOWN ")) unsure.add(at);
        return !isLast && IS_PASSING.test(text);
      });
      if (left.length > 0) await sleep(SYSTEM_CLOCK, RETRY_MS);
    }
    return replies;
  }
}
