import type { Bytes } from "../../../base/bytes.ts";
import type { DataCommand } from "../../../commands/command.ts";
import { resolve } from "../../../commands/table.ts";
import { ErrorReply } from "../../../resp/reply.ts";
import { type TenantId, tenantOf } from "../../../storage/databases.ts";
import type { TouchKind } from "../../../storage/metadata/change_recorder.ts";
import { waiterBytes } from "../../clients/client_memory.ts";
import type { Touches, TouchListener } from "../../clients/touches.ts";
import type { BatchCommand } from "../../entries/batch.ts";
import { withoutWrappers } from "../../entries/run_as.ts";
import { isReplicationStep, resolveLogged } from "../../logged_commands.ts";
import { decodeTransaction, EXEC_NAME } from "../../writes/transaction_entry.ts";
import { WAITING } from "./waiting_commands.ts";

/** A blocked command that only the leader knows. */
export interface UnloggedWait extends BatchCommand {
  /** The keys that wake the command. */
  readonly keys: readonly Bytes[];
  /** Sends the command to the log. */
  log(): void;
}

/** A command on its way to the log. Commands that other nodes forward are not resolved. */
interface LoggedCommand extends BatchCommand {
  readonly command?: DataCommand;
}

/**
 * The keys that a command may use: those among a list of arguments, any key of its tenant, or any
 * key at all.
 */
type Reach = readonly Bytes[] | "tenant" | "all";

const NO_KEYS: Reach = [];

/**
 * The leader's blocked commands that are not in the log (protocol.md, B1 to B4). Each is logged
 * just ahead of the first command that could wake it. So a wait that times out costs no entry.
 *
 * Invariant: each of the commands would block on the applied data.
 */
export class UnloggedWaits implements TouchListener {
  /** The sum of `waiterBytes`. */
  bytes = 0;
  readonly #touches: Touches;
  /** The waits with their numbers, which give the order of arrival. */
  readonly #numbers = new Map<UnloggedWait, number>();
  /** The index ignores databases, because MOVE and COPY reach into other ones. */
  readonly #byTenantAndKey = new Map<TenantId, Map<Bytes, Set<UnloggedWait>>>();
  #lastNumber = 0;
  /** A longer argument is not looked up, because that would take the hash of a whole value. */
  #keyBytesMax = 0;

  constructor(touches: Touches) {
    this.#touches = touches;
    touches.add(this);
  }

  get isIdle(): boolean {
    return this.#numbers.size === 0;
  }

  get size(): number {
    return this.#numbers.size;
  }

  all(): Iterable<UnloggedWait> {
    return this.#numbers.keys();
  }

  has(wait: UnloggedWait): boolean {
    return this.#numbers.has(wait);
  }

  add(wait: UnloggedWait): void {
    const tenant = tenantOf(wait.db);
    const byKey = this.#byTenantAndKey.get(tenant) ?? new Map<Bytes, Set<UnloggedWait>>();
    this.#byTenantAndKey.set(tenant, byKey);
    for (const key of wait.keys) {
      byKey.set(key, (byKey.get(key) ?? new Set()).add(wait));
      this.#keyBytesMax = Math.max(this.#keyBytesMax, key.length);
    }
    this.#numbers.set(wait, ++this.#lastNumber);
    this.bytes += waiterBytes(wait);
    if (this.size === 1) this.#touches.update();
  }

  remove(wait: UnloggedWait): void {
    if (!this.#numbers.delete(wait)) return;
    this.bytes -= waiterBytes(wait);
    const tenant = tenantOf(wait.db);
    const byKey = this.#byTenantAndKey.get(tenant)!;
    for (const key of wait.keys) {
      const waits = byKey.get(key);
      waits?.delete(wait);
      if (waits?.size === 0) byKey.delete(key);
    }
    if (byKey.size === 0) this.#byTenantAndKey.delete(tenant);
    if (!this.isIdle) return;
    this.#keyBytesMax = 0;
    this.#touches.update();
  }

  /** Logs the waits that a command could wake or overtake. Returns whether there were any. */
  logAheadOf(logged: LoggedCommand): boolean {
    const sizeBefore = this.size;
    const reach = reachOf(logged);
    const tenant = tenantOf(logged.db);
    if (reach === "all") this.logAll();
    else if (reach !== "tenant") this.#logWaitsFor(tenant, reach);
    else this.#logWaitsFor(tenant, [...this.#byTenantAndKey.get(tenant)?.keys() ?? []]);
    return this.size < sizeBefore;
  }

  logAll(): void {
    this.#log([...this.all()]);
  }

  /** Covers the changes that no command announces: an expiry, an eviction, a pop that is undone. */
  touched(kind: TouchKind, db: number, key: Bytes): void {
    if (kind === "flush" || kind === "swap") this.logAll();
    else this.#logWaitsFor(tenantOf(db), [key]);
  }

  /**
   * Logs the waits for these keys. Such a wait is itself a command that could wake or overtake
   * others, so the waits for its keys are logged too, all in their order of arrival.
   */
  #logWaitsFor(tenant: TenantId, args: readonly Bytes[]): void {
    const byKey = this.#byTenantAndKey.get(tenant);
    if (byKey === undefined) return;
    const isAwaited = (arg: Bytes) => arg.length <= this.#keyBytesMax && byKey.has(arg);
    if (!args.some(isAwaited)) return;
    const keys = new Set(args.filter(isAwaited));
    const waits = new Set<UnloggedWait>();
    // The loop also visits the keys that it adds.
    for (const key of keys) {
      for (const wait of byKey.get(key)!) {
        if (waits.has(wait)) continue;
        waits.add(wait);
        for (const arg of wait.argv) if (isAwaited(arg)) keys.add(arg);
      }
    }
    this.#log([...waits].sort((a, b) => this.#numbers.get(a)! - this.#numbers.get(b)!));
  }

  #log(waits: readonly UnloggedWait[]): void {
    // Remove all of them first, because logging a wait calls `logAheadOf`.
    for (const wait of waits) this.remove(wait);
    for (const wait of waits) wait.log();
  }
}

/** Whether a command may use one of these keys of a database's tenant. */
export function mayUse(logged: LoggedCommand, db: number, keys: readonly Bytes[]): boolean {
  const reach = reachOf(logged);
  if (reach === "all") return true;
  if (tenantOf(logged.db) !== tenantOf(db)) return false;
  return reach === "tenant" || keys.some((key) => reach.includes(key));
}

/** Takes each argument for a key, which is faster than finding the keys, and misses none. */
function reachOf({ argv, command }: LoggedCommand): Reach {
  // A command that was cancelled has no arguments.
  if (argv.length === 0) return NO_KEYS;
  if (argv[0] === EXEC_NAME) {
    const reaches = decodeTransaction(argv).writes.map(reachOf);
    return reaches.includes("all") ? "all" : reaches.includes("tenant") ? "tenant" : argv;
  }
  const resolved = command ?? resolveLogged(argv);
  // The keys of a chunk are not known.
  if (resolved instanceof ErrorReply) return "all";
  if (resolved === WAITING) return NO_KEYS;
  // The command that IDEMPOTENT wraps follows its name and two arguments. Nothing has checked that
  // command yet, so it must not be decoded as an internal one.
  const running = resolved.name === "idempotent"
    ? resolve(withoutWrappers(argv).slice(3))
    : resolved;
  if (running instanceof ErrorReply || running.path === "local") return NO_KEYS;
  if (running.runsScript || isReplicationStep(argv)) return "tenant";
  return running.changesOnlyKeys || running.path === "read" ? argv : "all";
}
