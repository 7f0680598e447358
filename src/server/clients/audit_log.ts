import { writeAuditLine } from "../../base/audit_line.ts";
import type { Bytes } from "../../base/bytes.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { LogFields, Logger } from "../../base/log.ts";
import type { RunnableCommand } from "../../commands/command.ts";
import { resolve } from "../../commands/table.ts";
import { ErrorReply, type Reply } from "../../resp/reply.ts";
import { databaseNumber } from "../../storage/databases.ts";
import { withoutWrappers } from "../entries/run_as.ts";
import type { Session } from "./session.ts";

/** How the audit log records a command. */
interface AuditedCommand {
  readonly event: string;
  /** The arguments that identify the command's target. They are never secrets, keys or values. */
  readonly target: (argv: readonly Bytes[]) => readonly Bytes[];
}

const none = (): readonly Bytes[] => [];
const argumentsIn = (from: number, to?: number) => (argv: readonly Bytes[]) => argv.slice(from, to);
const parameterNames = (argv: readonly Bytes[]) => argv.filter((_, at) => at >= 2 && at % 2 === 0);

/** A restore sends a command for each key, so these lines are summarized. */
const KEYS_RESTORED = "keys restored";
export const DATA_DOWNLOADED = "data downloaded";

const ROWS: readonly (readonly [event: string, names: string, AuditedCommand["target"]])[] = [
  ["users changed", "acl|setuser", argumentsIn(2, 3)],
  ["users changed", "acl|deluser", argumentsIn(2)],
  ["users changed", "acl|load acl|save", none],
  ["token issued", "acl|resttoken", argumentsIn(2, 3)],
  ["tenant changed", "tenant|add tenant|set tenant|rotate tenant|revoke", argumentsIn(2, 3)],
  ["tenant changed", "tenant|remove tenant|replace", argumentsIn(2, 4)],
  ["tenant entered", "tenant|use", argumentsIn(2, 3)],
  ["settings changed", "config|set", parameterNames],
  [
    "settings changed",
    "config|rewrite raft.cluster|clear raft.cluster|resume raft.shard|sync",
    none,
  ],
  ["settings changed", "replicaof slaveof", argumentsIn(1, 3)],
  ["members changed", "raft.node|add raft.node|promote raft.node|remove", argumentsIn(2, 4)],
  ["members changed", "raft.cluster|join raft.shard|add raft.shard|remove", argumentsIn(2, 3)],
  ["slots changed", "raft.shard|fix cluster|migrateslots cluster|cancelslotmigrations", none],
  ["leader changed", "raft.transfer_leader failover cluster|failover sentinel|failover", none],
  ["data flushed", "flushall flushdb sflush function|flush script|flush", none],
  ["databases swapped", "swapdb", argumentsIn(1, 3)],
  [
    "index dropped",
    "ft.dropindex ft.drop ft._dropindexifx ft._dropifx search.drop",
    argumentsIn(1, 2),
  ],
  [DATA_DOWNLOADED, "raft.backup sync psync", none],
  [KEYS_RESTORED, "restore restore-asking restorepart", none],
  ["functions restored", "function|restore", none],
];

/** The audited commands, by full name, such as "acl|setuser". */
const AUDITED_COMMANDS: ReadonlyMap<Bytes, AuditedCommand> = new Map(
  ROWS.flatMap(([event, names, target]) =>
    names.split(" ").map((name) => [name, { event, target }])
  ),
);

/** The interval between the summary lines that count repeated events. */
const SUMMARY_MS = 10_000;
/** Beyond this many sources of repeated events, further ones are counted together. */
const SOURCES_MAX = 100;
const OTHERS: Actor = { user: "(others)", address: "(others)" };

/** Who has caused an event. A user name in parentheses is not an ACL user. */
export interface Actor {
  readonly user: Bytes;
  readonly address: string;
  readonly tenant?: Bytes;
}

type Level = "info" | "warn";

interface RepeatedEvent {
  readonly level: Level;
  readonly event: string;
  readonly fields: LogFields;
  /** How often it has happened since its last line. */
  times: number;
}

/** Writes the category `audit` of the log: what this node's clients have changed, or were refused. */
export class AuditLog {
  readonly #logger: Logger;
  readonly #clock: Pick<Clock, "after">;
  readonly #repeats = new Map<string, RepeatedEvent>();
  #timer: Timer | undefined;

  constructor(logger: Logger, clock: Pick<Clock, "after">) {
    this.#logger = logger;
    this.#clock = clock;
  }

  /** Writes a line. Texts among the fields are Bytes. */
  record(event: string, actor: Actor, fields: LogFields = {}): void {
    writeAuditLine(this.#logger, "info", event, { ...actor, ...fields });
  }

  /** Records a finished command, if it is an audited one. `db` is the id of its database. */
  recordCommand(
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
    reply: Reply,
    db = session.db,
  ): void {
    const { name } = command;
    if (name === "idempotent") {
      // IDEMPOTENT key ttl-ms command …
      const args = withoutWrappers(argv).slice(3);
      const inner = resolve(args);
      if (inner instanceof ErrorReply || inner.name === name) return;
      return this.recordCommand(session, inner, args, reply, db);
    }
    const audited = AUDITED_COMMANDS.get(name);
    // A session without an address is internal. It runs the steps of a command that is audited
    // itself.
    if (audited === undefined || session.remoteAddress === "") return;
    // Record only the start of a download, and not the calls that return its chunks as strings.
    if (name === "raft.backup" && typeof reply === "string") return;
    const actor = actorOf(session);
    const error = reply instanceof ErrorReply ? reply.text.split(" ", 1)[0] : undefined;
    const fields = { command: name.replace("|", " ").toUpperCase(), error };
    // Do not log the arguments of a failed command, because a secret may be in the wrong position.
    if (error !== undefined && error !== "UNKNOWN") {
      return this.#recordRepeatable("info", "command failed", actor, fields);
    }
    if (audited.event === KEYS_RESTORED) {
      return this.#recordRepeatable("info", audited.event, actor, fields);
    }
    this.record(audited.event, actor, {
      ...fields,
      target: audited.target(withoutWrappers(argv)).join(",") || undefined,
      db: name === "flushdb" || name === "sflush" ? databaseNumber(db) : undefined,
    });
  }

  /**
   * Records a failed login. For an unknown user, `user` is a function that returns the name to log.
   * The unknown users of one host are counted together.
   */
  loginFailed({ remoteAddress: address }: Session, user: Bytes | (() => Bytes)): void {
    if (typeof user === "string") this.#recordRepeatable("warn", "login failed", { user, address });
    else this.#recordRepeatable("warn", "login failed", { user: "(unknown)", address }, {}, user);
  }

  /** Records a permission denial, without the name of the key or channel. */
  recordDenial(session: Session, reason: string, object: Bytes): void {
    const command = reason === "command" ? object.replace("|", " ").toUpperCase() : undefined;
    this.#recordRepeatable("info", "permission denied", actorOf(session), { reason, command });
  }

  /** Writes the counts that are still due. */
  stop(): void {
    this.#timer?.cancel();
    this.#summarize();
  }

  /**
   * Writes the first event of its kind from a host (an address without its port), and counts the
   * next ones. `userNameOf` replaces the actor's user name, in that first line only.
   */
  #recordRepeatable(
    level: Level,
    event: string,
    actor: Actor,
    extra: LogFields = {},
    userNameOf?: () => Bytes,
  ): void {
    let fields: LogFields = { ...actor, address: actor.address.replace(/:\d+$/, ""), ...extra };
    const key = () => event + JSON.stringify(fields);
    if (this.#repeats.size >= SOURCES_MAX && !this.#repeats.has(key())) fields = { ...OTHERS };
    const known = this.#repeats.get(key());
    if (known !== undefined) {
      known.times++;
      return;
    }
    this.#repeats.set(key(), { level, event, fields, times: 0 });
    writeAuditLine(this.#logger, level, event, {
      ...actor,
      user: userNameOf?.() ?? actor.user,
      ...extra,
    });
    this.#scheduleSummary();
  }

  #scheduleSummary(): void {
    this.#timer ??= this.#clock.after(SUMMARY_MS, () => {
      this.#timer = undefined;
      this.#summarize();
      if (this.#repeats.size > 0) this.#scheduleSummary();
    });
  }

  /** Writes a line for each event that was repeated, and drops the events that were not. */
  #summarize(): void {
    for (const [key, repeated] of this.#repeats) {
      const { level, event, fields, times } = repeated;
      if (times === 0) this.#repeats.delete(key);
      else writeAuditLine(this.#logger, level, event, { ...fields, times });
      repeated.times = 0;
    }
  }
}

function actorOf({ user, sender = user, remoteAddress: address, tenant }: Session): Actor {
  return {
    user: tenant.credential ? "(tenant)" : sender,
    address,
    tenant: tenant.name || undefined,
  };
}
