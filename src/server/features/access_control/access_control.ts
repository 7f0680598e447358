import { Buffer } from "node:buffer";
import { timingSafeEqual } from "node:crypto";
import type { Bytes } from "../../../base/bytes.ts";
import type { Clock } from "../../../base/clock.ts";
import { loadedCatalog } from "../../../commands/acl/catalog.ts";
import {
  denialOf,
  isUnrestricted,
  mayHaveLostKeys,
  mayRunOnAllKeys,
} from "../../../commands/acl/check.ts";
import { type Denial, denialReply } from "../../../commands/acl/denial.ts";
import type { UserChanges } from "../../../commands/acl/replace.ts";
import {
  defaultUser,
  defaultUserAt,
  NEW_USER,
  withOnlyPassword,
} from "../../../commands/acl/user.ts";
import type { AclLogEntry } from "../../../commands/acl/log_view.ts";
import { clientInfoLine } from "../../../commands/connection/client_info.ts";
import type { RunnableCommand } from "../../../commands/command.ts";
import { unknownCommand } from "../../../commands/help.ts";
import { resolve } from "../../../commands/table.ts";
import { err, ErrorReply } from "../../../resp/reply.ts";
import type { SettingsTable } from "../../../storage/metadata/settings.ts";
import type { TenantsTable } from "../../../storage/metadata/tenants.ts";
import { hashPassword, type User, type UsersTable } from "../../../storage/metadata/users.ts";
import type { Limits } from "../../limits.ts";
import type { Answers } from "../../clients/answers.ts";
import {
  asAboveMaxmemory,
  asUser,
  checksUser,
  COUNTS_NAME,
  FULL_NAME,
  runsScript,
  withCounts,
  withoutWrappers,
} from "../../entries/run_as.ts";
import { DEFAULT_CLIENT_TENANT } from "../../clients/client_tenant.ts";
import type { Pending, Session } from "../../clients/session.ts";
import type { ClientRequest } from "../../clients/request.ts";
import { DEFAULT_USER_NAME } from "../../../constants.ts";
import type { Rule, Verdict } from "../../admission/rule.ts";
import type { Logins } from "./logins.ts";
import { type RenamedCommands, withOriginalName } from "../../../commands/renamed.ts";
import { NOT_AUTHENTICATED } from "../../errors.ts";
import { WRONG_PASSWORD } from "../../../commands/connection/hello_auth_select.ts";
import type { ClientView } from "../../../commands/client_view.ts";
import { REDACTED } from "../../../commands/redact.ts";
import { isTenantPassword } from "../../../commands/tenants/passwords.ts";
import { parseRestToken } from "../../../commands/acl/rest_token.ts";
import { LOCAL_ONLY, PROTECTED } from "../../../commands/connection/protected_mode.ts";
import type { ReplayState } from "../../replay_state.ts";
import { headOf } from "../../../base/joined_bytes.ts";

/** Whether a client connects from outside loopback. */
export type Origin = Pick<ClientView, "isRemote">;

/** At a login of the default user, `alias` stands for `password`. */
export interface PasswordAlias {
  readonly alias: Bytes;
  readonly password: Bytes;
}

export interface AccessControlOptions {
  readonly users: UsersTable;
  readonly tenants: Pick<TenantsTable, "listeners">;
  readonly settings: Pick<SettingsTable, "databaseCount" | "find">;
  readonly logins: Logins;
  /** Whether the startup options allow clients outside loopback without a password. */
  readonly isInsecure: boolean;
  readonly passwordAlias?: PasswordAlias;
  readonly renamedCommands?: RenamedCommands;
  /** The value of `enable-debug-command`. */
  readonly debugCommand: Bytes;
  readonly limits: Pick<Limits, "password" | "aclLogMax">;
  readonly answers: Answers;
  readonly clock: Clock;
  readonly replay: ReplayState;
  readonly sessions: ReadonlyMap<number, Session>;
  /** Called for a session with CLIENT TRACKING that may have lost access to keys. */
  readonly keysRevoked: (session: Session) => void;
}

/** The error for a command that its user may not run, with the details for the ACL log. */
export class Denied extends ErrorReply {
  readonly denial: Denial;

  constructor(denial: Denial, user: Bytes) {
    super(denialReply(denial, user).text);
    this.denial = denial;
  }
}

/** Identical refusals within this time share one entry of the ACL log. */
const GROUPED_MS = 60_000;
/** Only this many of the latest entries are searched for an identical refusal. */
const GROUPED_ENTRIES = 10;
/** A dummy hash, compared for unknown users so that the check takes the same time. */
const DUMMY_HASH = hashPassword("");

/**
 * Authentication and ACL checks on this node. Users are replicated state, but the node's own
 * password is not.
 */
export class AccessControl implements Rule {
  /** Called when a user or a tenant was changed or deleted. */
  readonly listeners = new Set<() => void>();
  log: AclLogEntry[] = [];
  /** The number of refusals since the start, by reason. */
  readonly refusalCounts = { auth: 0, command: 0, key: 0, channel: 0, database: 0 };
  #nextEntryId = 0;
  #anticipatedChanges: UserChanges = new Map();
  #prefersNodePassword = false;
  #noPassUsers: readonly Bytes[] | undefined;
  readonly #options: AccessControlOptions;
  #cachedDefault: Readonly<{ password: Bytes; stored?: User; user: User }> | undefined;

  constructor(options: AccessControlOptions) {
    this.#options = options;
    options.users.onChange = (name) => this.#onUserChanged(name);
    options.replay.listeners.add(() => this.#onUserChanged(undefined));
    options.tenants.listeners.add((_id, isNew) => {
      // A new tenant has no clients.
      if (!isNew) this.#onUserChanged(undefined);
    });
  }

  /** How many databases the default tenant has. */
  get databaseCount(): number {
    return this.#options.settings.databaseCount;
  }

  /** The default user's password, unless a command has set others. */
  get nodePassword(): Bytes {
    return this.#options.limits.password;
  }

  /**
   * Applies user changes on this node before they are replicated. Replaces those of the last call.
   */
  anticipate(changes: UserChanges): void {
    this.#anticipatedChanges = changes;
    this.#onUserChanged(undefined);
  }

  /** Whether the node's password replaces the default user's replicated passwords on this node. */
  preferNodePassword(isPreferred: boolean): void {
    this.#prefersNodePassword = isPreferred;
    this.#cachedDefault = undefined;
    this.#onUserChanged(DEFAULT_USER_NAME);
  }

  /** The users' names, in byte order. */
  get names(): readonly Bytes[] {
    const names = new Set([
      ...this.#options.users.names,
      ...this.#anticipatedChanges.keys(),
      DEFAULT_USER_NAME,
    ]);
    return [...names].filter((name) => this.user(name) !== undefined).sort();
  }

  /** Whether any users are defined, besides the default user with the node's password. */
  get hasUsers(): boolean {
    return this.#options.users.size > 0 || this.#anticipatedChanges.size > 0;
  }

  user(name: Bytes): User | undefined {
    const user = this.#anticipatedChanges.has(name)
      ? this.#anticipatedChanges.get(name)
      : this.#options.users.find(name);
    return name === DEFAULT_USER_NAME ? this.#defaultUser(user) : user;
  }

  #defaultUser(stored: User | undefined): User {
    const password = this.nodePassword;
    if (this.#cachedDefault?.password !== password || this.#cachedDefault.stored !== stored) {
      const hash = password && hashPassword(password);
      const user = this.#prefersNodePassword && stored !== undefined
        ? withOnlyPassword(stored, hash)
        : defaultUserAt(stored, hash);
      this.#cachedDefault = { password, stored, user };
    }
    return this.#cachedDefault.user;
  }

  /**
   * Whether the rule `nopass` applies to a client. The replicated `protected-mode` can forbid
   * remote logins without a password, but only the startup options can allow them.
   */
  trusts({ isRemote }: Origin): boolean {
    const { isInsecure, settings } = this.#options;
    return !isRemote || (isInsecure && settings.find("protected-mode") !== "yes");
  }

  /** The users with `nopass` who can log in only from loopback. */
  get localOnlyUsers(): readonly Bytes[] {
    if (this.trusts({ isRemote: true })) return [];
    return this.#noPassUsers ??= this.names.filter((name) => this.#isNoPassUser(name));
  }

  #isNoPassUser(name: Bytes): boolean {
    const user = this.user(name);
    return user !== undefined && user.isOn && user.noPass;
  }

  /** Whether a client must authenticate before anything else. */
  needsPassword(client: Origin): boolean {
    return this.passwordRequired || !this.trusts(client);
  }

  /** The error for a command of a client that has not authenticated. */
  unauthenticatedError(client: Origin): ErrorReply {
    return this.passwordRequired || this.trusts(client) ? NOT_AUTHENTICATED : PROTECTED;
  }

  /**
   * Called when a connection opens or is reset. If no password is required, this counts as a login
   * of the default user.
   */
  connected(session: Session): void {
    if (!session.authenticated) return;
    this.#options.logins.add(session, /* hasPassword */ false, () => !this.passwordRequired);
  }

  disconnected(session: Session): void {
    this.#options.logins.remove(session);
  }

  /** Returns an error if `rename-command` has renamed or disabled the request's command. */
  refusalIfDisabled(argv: readonly Bytes[]): ErrorReply | undefined {
    const { renamedCommands } = this.#options;
    if (renamedCommands === undefined) return undefined;
    const original = withOriginalName(renamedCommands, argv);
    // Compare the command's name, and `argv[3]`, which names the command that IDEMPOTENT wraps.
    return original?.[0] === argv[0] && original[3] === argv[3] ? undefined : unknownCommand(argv);
  }

  /** Whether even a local client must authenticate. */
  get passwordRequired(): boolean {
    if (!this.hasUsers) return this.nodePassword !== "";
    const { isOn, noPass } = this.user(DEFAULT_USER_NAME)!;
    return !isOn || !noPass;
  }

  /** The rules that restrict a user; undefined if it may do everything. */
  restrictionOf(name: Bytes): User | undefined {
    if (!this.hasUsers && name === DEFAULT_USER_NAME) return undefined;
    const user = this.user(name) ?? NO_PERMISSIONS;
    return isUnrestricted(user) ? undefined : user;
  }

  /**
   * Checks a password. For a client to which `nopass` does not apply, a default user with `nopass`
   * accepts the node's password, and other users with `nopass` accept none.
   */
  checkPassword(name: Bytes, password: Bytes, client: Origin = {}): boolean {
    let user = this.user(name);
    if (user?.isOn && user.noPass) {
      if (this.trusts(client)) return true;
      if (name === DEFAULT_USER_NAME) user = defaultUser(this.nodePassword);
    }
    const givenHash = Buffer.from(this.hashOf(name, password));
    let isRight = false;
    for (const hash of user?.passwords ?? [DUMMY_HASH]) {
      if (timingSafeEqual(givenHash, Buffer.from(hash))) isRight = true;
    }
    return isRight && user?.isOn === true;
  }

  /** The hash of a client's password or, if it is the alias, of the real password. */
  hashOf(name: Bytes, password: Bytes): Bytes {
    const hash = hashPassword(password);
    const { passwordAlias } = this.#options;
    const isAlias = passwordAlias !== undefined && name === DEFAULT_USER_NAME &&
      hash === hashPassword(passwordAlias.alias) && !this.user(name)!.passwords.includes(hash);
    return isAlias ? hashPassword(passwordAlias.password) : hash;
  }

  /** AUTH and HELLO AUTH. `commandName`: the command name as the client wrote it. */
  authenticate(
    session: Session,
    name: Bytes,
    password: Bytes,
    commandName: Bytes,
  ): ErrorReply | undefined | Promise<ErrorReply | undefined> {
    const logIn = () => this.#logIn(session, name, password);
    if (logIn()) return undefined;
    const refuse = () => {
      this.logRefusal(session, { reason: "auth", object: commandName, username: name });
      return this.#isNoPassUser(name) && !this.trusts(session) ? LOCAL_ONLY : WRONG_PASSWORD;
    };
    return this.#options.logins.beforeRefusal()?.then(() => logIn() ? undefined : refuse()) ??
      refuse();
  }

  #logIn(session: Session, name: Bytes, password: Bytes): boolean {
    // A default user without a password accepts any password. But a tenant's client has probably
    // mistyped its own password, and must not become the default user.
    const isMistyped = session.tenant.credential !== undefined && name === DEFAULT_USER_NAME &&
      !this.needsPassword(session);
    const isValid = () => this.checkPassword(name, password, session);
    if (isMistyped || !isValid()) return false;
    this.#options.logins.add(session, /* hasPassword */ true, isValid);
    session.authenticated = true;
    session.user = name;
    const previous = session.restriction;
    session.enter(DEFAULT_CLIENT_TENANT);
    this.#applyRules(session, previous);
    return true;
  }

  /** Checks that the client has authenticated, and that its user may run the request. */
  check({ session, command, argv }: ClientRequest): Verdict {
    if (!session.authenticated && !(command.path === "local" && command.noAuth === true)) {
      return this.unauthenticatedError(session);
    }
    // A named tenant has its own error for DEBUG.
    if (command.name === "debug" && session.tenant.traits.hasUsers && !this.#mayDebug(session)) {
      return NO_DEBUG;
    }
    if (session.restriction === undefined) return "run";
    const db = session.transaction?.db ?? session.db;
    const refusal = this.refusal(session, command, withoutWrappers(argv), db);
    if (refusal !== undefined) session.lastCommand = command.name;
    return refusal ?? "run";
  }

  /** Adds a denied command to the ACL log. */
  rejected({ session }: ClientRequest, reply: ErrorReply): void {
    if (reply instanceof Denied) this.logRefusal(session, reply.denial);
  }

  /** Whether a request is a valid command that the session's tenant and user permit. */
  mayRun(session: Session, argv: readonly Bytes[]): boolean {
    const command = resolve(argv);
    if (command instanceof ErrorReply) return false;
    const db = session.transaction?.db ?? session.db;
    return (session.tenant.refusal(command, argv) ?? this.refusal(session, command, argv, db)) ===
      undefined;
  }

  #mayDebug({ isRemote }: Origin): boolean {
    const { debugCommand } = this.#options;
    return debugCommand === "yes" || (debugCommand === "local" && !isRemote);
  }

  /** Adapts a request for a restricted user, so that the calls of a script are checked too. */
  asUser(
    session: Session,
    command: RunnableCommand,
    request: readonly Bytes[],
  ): readonly [RunnableCommand, readonly Bytes[]] {
    const argv = withoutWrappers(request);
    const isScript = runsScript(command, argv);
    if (command.path === "local" || !(isScript || checksUser(command, argv))) {
      return [command, request];
    }
    const unwrappedCommand = argv === request ? command : resolve(argv) as typeof command;
    const onDenied = (denial: Denial) =>
      this.logRefusal(session, denial, isScript ? "lua" : undefined);
    const script = asUser(session, unwrappedCommand, argv, onDenied);
    // Restore the wrappers that the request had: `COUNTS_NAME, counts`, and then `FULL_NAME`.
    const hasCounts = request[0] === COUNTS_NAME;
    const marked = request[hasCounts ? 2 : 0] === FULL_NAME ? asAboveMaxmemory(...script) : script;
    return hasCounts ? withCounts(request[1], ...marked) : marked;
  }

  /** The error for a command in progress that is no longer allowed; undefined if it still is. */
  refusalIfRevoked({ session, command, argv, restriction }: Pending): ErrorReply | undefined {
    // EXEC checks each of its reads.
    if (restriction === session.restriction || command.name === "exec") return undefined;
    const refused = this.refusal(session, command, withoutWrappers(argv), session.db);
    if (refused instanceof Denied) this.logRefusal(session, refused.denial);
    return refused;
  }

  /** Returns the error if a user may not run a command in `db`. */
  refusal(
    sender: Pick<Session, "user" | "restriction">,
    command: RunnableCommand,
    argv: readonly Bytes[],
    db: number,
  ): ErrorReply | undefined {
    const user = sender.restriction;
    if (user === undefined) return undefined;
    const catalog = loadedCatalog();
    if (catalog === undefined) return NOT_LOADED;
    if (command.name === "idempotent") {
      const inner = resolve(argv.slice(3));
      // IDEMPOTENT itself rejects an invalid command and a nested IDEMPOTENT.
      if (inner instanceof ErrorReply || inner.name === "idempotent") return undefined;
      return this.refusal(sender, inner, argv.slice(3), db);
    }
    const denial = denialOf(catalog, user, command, argv, db, this.databaseCount);
    if (denial !== undefined) return new Denied(denial, sender.user);
    const option = command.name.startsWith("sort") ? foreignSortOption(argv) : undefined;
    if (option === undefined || mayRunOnAllKeys(catalog, user, command, argv, db)) return undefined;
    return err(`${option} option of SORT denied due to insufficient ACL permissions.`);
  }

  /** Whether a user may list and read all keys of a database. */
  readsAllKeys(name: Bytes, db: number): boolean {
    const user = this.user(name);
    const catalog = loadedCatalog();
    const argv = ["scan", "0"];
    return user !== undefined && catalog !== undefined &&
      mayRunOnAllKeys(catalog, user, resolve(argv) as RunnableCommand, argv, db);
  }

  /** EXEC's error for a command that was allowed when it was queued; undefined if it still is. */
  refusalAtExec(
    session: Session,
    command: RunnableCommand,
    argv: readonly Bytes[],
    db: number,
  ): ErrorReply | undefined {
    const refused = this.refusal(session, command, withoutWrappers(argv), db);
    if (!(refused instanceof Denied)) return refused;
    const { denial } = refused;
    session.lastCommand = "exec";
    this.logRefusal(session, denial);
    return new ErrorReply(
      "NOPERM ACLs rules changed between the moment the transaction was accumulated and the " +
        "EXEC call. This command is no longer allowed for the following reason: " +
        EXEC_DENIAL_TEXTS[denial.reason],
    );
  }

  /** Adds a refusal to the ACL log. */
  logRefusal(
    session: Session,
    { reason, object, username = session.user }: Pick<AclLogEntry, "reason" | "object"> & {
      readonly username?: Bytes;
    },
    context: AclLogEntry["context"] = session.transaction === undefined ? "toplevel" : "multi",
  ): void {
    this.refusalCounts[reason]++;
    this.#audit(session, reason, object, username);
    const { clock } = this.#options;
    const atMs = clock.wallMs();
    const clientInfo = headOf(clientInfoLine(session, clock.monotonicMs()), LOGGED_BYTES_MAX);
    object = headOf(object, LOGGED_BYTES_MAX);
    username = headOf(username, LOGGED_BYTES_MAX);
    const at = this.log.slice(0, GROUPED_ENTRIES).findIndex((each) =>
      each.reason === reason && each.context === context && each.object === object &&
      each.username === username && atMs - each.atMs <= GROUPED_MS
    );
    const entry = at >= 0
      ? this.log.splice(at, 1)[0]
      : { count: 0, id: this.#nextEntryId++, createdAtMs: atMs, reason, context, object, username };
    this.log.unshift({ ...entry, count: entry.count + 1, atMs, clientInfo });
    this.log.length = Math.min(this.log.length, this.#options.limits.aclLogMax);
  }

  #audit(session: Session, reason: AclLogEntry["reason"], object: Bytes, name: Bytes): void {
    const { audit } = this.#options.answers;
    if (reason !== "auth") return audit?.recordDenial(session, reason, object);
    const isKnown = this.user(name) !== undefined;
    audit?.loginFailed(session, isKnown ? name : () => this.#isSecret(name) ? REDACTED : name);
  }

  /** Whether a client has sent a password or token in place of a user's name. */
  #isSecret(text: Bytes): boolean {
    const hash = hashPassword(text);
    return isTenantPassword(text) || parseRestToken(text) !== undefined ||
      this.names.some((name) => this.user(name)!.passwords.includes(hash));
  }

  /** Checks the sessions of a user again; with undefined, those of all users. */
  #onUserChanged(name: Bytes | undefined): void {
    this.#noPassUsers = undefined;
    // During a replay, the table has outdated users, which must not disconnect current sessions.
    if (this.#options.replay.isActive) return;
    for (const session of [...this.#options.sessions.values()]) {
      if (name !== undefined && session.user !== name) continue;
      if (this.#options.logins.isRevoked(session)) this.#revokeLogin(session);
      else this.#applyRules(session);
    }
    for (const listener of this.listeners) listener();
  }

  /** Ends a session whose password may have been revoked before it logged in. */
  #revokeLogin(session: Session): void {
    this.logRefusal(session, { reason: "auth", object: "AUTH" });
    this.#options.logins.remove(session);
    session.authenticated = false;
    session.restriction = NO_PERMISSIONS;
    this.#disconnect(session);
  }

  /**
   * Gives a session its user's current rules. Disconnects the session if it still receives data
   * that the rules no longer allow.
   */
  #applyRules(session: Session, previous = session.restriction): void {
    if (!session.tenant.traits.hasUsers) return this.#checkTenantLogin(session);
    session.restriction = this.restrictionOf(session.user);
    if (session.restriction === undefined) return;
    const isRefused = (argv: readonly Bytes[]) =>
      this.refusal(session, resolve(argv) as RunnableCommand, argv, session.db) !== undefined;
    if (this.user(session.user) === undefined || longLivedRequests(session).some(isRefused)) {
      this.#disconnect(session);
    } else if (session.tracking !== undefined && mayHaveLostKeys(previous, session.restriction)) {
      this.#options.keysRevoked(session);
    }
  }

  /** Disconnects a tenant's session whose login is no longer valid. */
  #checkTenantLogin(session: Session): void {
    const { tenant } = session;
    const mayUse = () => {
      const argv = ["tenant", "use", tenant.name];
      const sender = { user: session.user, restriction: this.restrictionOf(session.user) };
      return this.refusal(sender, resolve(argv) as RunnableCommand, argv, /* db */ 0) === undefined;
    };
    // A client without the tenant's password has entered by TENANT USE, which its user must permit.
    if (!tenant.isValid || !(tenant.credential ?? mayUse())) this.#disconnect(session);
  }

  /** Disconnects a session. If it has changed its own user, it first gets that command's reply. */
  #disconnect(session: Session): void {
    const isNow = session.idle || session.blocked !== undefined || session.type === "slave";
    if (!isNow) session.release();
    session.close(isNow);
  }
}

/** ACL LOG keeps this much of each text. */
const LOGGED_BYTES_MAX = 4096;

/** The rules for a deleted user. */
const NO_PERMISSIONS = NEW_USER;

const NO_DEBUG = err(
  'DEBUG command not allowed. If the enable-debug-command option is set to "local", you can run ' +
    "it from a local connection, otherwise you need to set this option in the configuration " +
    "file, and then restart the server.",
);
const NOT_LOADED = new ErrorReply("LOADING the rules of users are being loaded, try again");

const EXEC_DENIAL_TEXTS = {
  database: "no permission to access the database",
  command: "no permission to execute the command or subcommand",
  key: "no permission to touch the specified keys",
  channel: "no permission to access one of the channels used as arguments",
};

/** The first option of a SORT that reads keys which the request does not name. */
function foreignSortOption(argv: readonly Bytes[]): "BY" | "GET" | undefined {
  for (let i = 2; i + 1 < argv.length; i++) {
    const option = argv[i].toLowerCase();
    if (option === "get") return "GET";
    if (option === "by" && argv[i + 1].includes("*")) return "BY";
    // Skip the option's values.
    if (option === "limit") i += 2;
    else if (option === "by" || option === "store") i++;
  }
  return undefined;
}

/** The long-lived requests, such as subscriptions, for which a session still receives data. */
function longLivedRequests(session: Session): (readonly Bytes[])[] {
  const { subscription, monitor, tracking, replicationCommand } = session;
  const requests = SUBSCRIBE_COMMANDS.flatMap(([space, command]) =>
    subscription?.names(space).map((name) => [command, name]) ?? []
  );
  if (monitor !== undefined) requests.push(["monitor"]);
  if (tracking !== undefined) requests.push(["client", "tracking", "on"]);
  if (replicationCommand === "sync") requests.push(["sync"]);
  if (replicationCommand === "psync") requests.push(["psync", "?", "-1"]);
  return requests;
}

const SUBSCRIBE_COMMANDS = [
  ["channel", "subscribe"],
  ["pattern", "psubscribe"],
  ["shard", "ssubscribe"],
] as const;
