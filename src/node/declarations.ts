import { type Bytes, utf8Decode, utf8Encode } from "../base/bytes.ts";
import { type Clock, sleep } from "../base/clock.ts";
import type { Logger } from "../base/log.ts";
import { describeUser } from "../commands/acl/describe.ts";
import type { AclFileView } from "../commands/acl/log_view.ts";
import { encodeUserChanges, REPLACE_USERS, type UserChanges } from "../commands/acl/replace.ts";
import { errQuoting } from "../commands/help.ts";
import { ErrorReply, OK, type Reply } from "../resp/reply.ts";
import type { AclFile, UsersConfig } from "../server/config.ts";
import type { Connections } from "../server/connections.ts";
import type { RaftGroup } from "../server/group.ts";
import type { NodeStorage } from "../server/node_storage.ts";
import type { Settings } from "../server/settings.ts";
import { PASSWORD } from "../commands/config/change.ts";
import { type DeclarationRecord, readRecord, writeRecord } from "./declaration_record.ts";
import { hashPassword, type User } from "../storage/metadata/users.ts";
import { messageOf } from "../base/errors.ts";

/** The actor that the audit log names for changes that come from the configuration. */
const BY_CONFIGURATION = { user: "(configuration)", address: "local" };
const RETRY_MS = 1000;
const PENDING = new ErrorReply("LOADING the users of this start are not in the log yet, try again");

export interface DeclarationsOptions {
  readonly config: UsersConfig;
  readonly settings: Settings;
  readonly group: RaftGroup;
  readonly connections: Connections;
  readonly storage: NodeStorage;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly isStopping: () => boolean;
}

/**
 * Brings what a node's configuration declares into the replicated state: the users of `user` lines
 * or an ACL file, and the startup values of parameters that CONFIG SET has overridden. The users
 * must be replicated, because every node runs a script and checks it against the rules of its user.
 *
 * At startup, only the declarations that have changed since this node's last start are written. So
 * a restart undoes neither a command nor the newer configuration of another node.
 */
export class Declarations {
  readonly #options: DeclarationsOptions;
  /** What the configuration declared at this node's last start. It is kept in a file. */
  #record: DeclarationRecord;
  /**
   * True from startup until the declared users are in the log. ACL LOAD and SAVE fail meanwhile.
   */
  #isPending = false;

  constructor(options: DeclarationsOptions) {
    this.#options = options;
    const { storage, group, logger, settings } = options;
    this.#record = readRecord(storage, group.identity.clusterId, logger);
    settings.onRewrite = (values) => this.#recordParameters(values);
  }

  /** ACL LOAD and ACL SAVE; undefined without an ACL file. */
  get file(): AclFileView | undefined {
    const { file } = this.#options.config;
    return file && {
      load: () => this.#isPending ? PENDING : this.#load(file),
      save: () => this.#isPending ? PENDING : this.#save(file),
    };
  }

  /** Activates the declarations on this node synchronously. Resolves once they are in the log. */
  async start(): Promise<void> {
    await Promise.all([this.#declareUsers(), this.#declareParameters()]);
  }

  async #declareUsers(): Promise<void> {
    const { config: { users }, connections, storage } = this.#options;
    const recordedRules = new Map(this.#record.rules);
    const changes = new Map<Bytes, User | undefined>();
    for (const name of recordedRules.keys()) if (!users.has(name)) changes.set(name, undefined);
    for (const [name, user] of users) {
      if (recordedRules.get(name) !== describeUser(user)) changes.set(name, user);
    }
    // The state may be older than the record, because the log has not been replayed yet. In that
    // case all declared users are activated in advance, not only the changed ones.
    const isBehind = users.size > 0 && storage.ops.applied.index < this.#record.index;
    if (changes.size === 0 && !isBehind) return this.#reportOverridden();
    this.#isPending = true;
    connections.access.anticipate(isBehind ? new Map([...users, ...changes]) : changes);
    if (!await this.#retry("users", () => this.#replaceUsers(changes))) return;
    this.#isPending = false;
    connections.access.anticipate(new Map());
    this.#audit("users changed", [...changes.keys()]);
    this.#recordUsers(users);
    this.#reportOverridden();
  }

  async #declareParameters(): Promise<void> {
    const { settings, group, connections: { access, logins }, storage } = this.#options;
    const given = settings.givenAtStart;
    // Without a record, the values count as unchanged, so that neither a new member nor an upgrade
    // undoes a CONFIG SET.
    const recorded = new Map(
      this.#record.parameters ?? [...given].map(([name, value]) => [name, hashPassword(value)]),
    );
    const changed = [...new Set([...recorded.keys(), ...given.keys()])].filter((name) => {
      const value = given.get(name);
      // A node that is started without a password must not open the cluster.
      return value === undefined ? name !== PASSWORD : recorded.get(name) !== hashPassword(value);
    });
    const hasNewPassword = changed.includes(PASSWORD);
    // The log that stores the recorded password may not have been replayed yet.
    const isBehind = given.has(PASSWORD) &&
      storage.ops.applied.index < (this.#record.passwordIndex ?? 0);
    const hasClusterWideChanges = settings.preferStartValues(changed);
    if (hasClusterWideChanges || isBehind) {
      access.preferNodePassword(hasNewPassword || isBehind);
      const store = async () =>
        await logins.catchUp() ??
          await settings.storePreferred(group, (name) => this.#audit("settings changed", [name]));
      if (!await this.#retry("settings", store)) return;
      access.preferNodePassword(/* isPreferred */ false);
    }
    if (hasNewPassword) this.#record.passwordIndex = storage.ops.applied.index;
    const clearedValues = new Map([...recorded.keys()].map((name) => [name, undefined]));
    this.#recordParameters(new Map([...clearedValues, ...settings.givenAtStart]));
  }

  /** Repeats a change of the replicated state until it succeeds. False if the node stops first. */
  async #retry(what: string, change: () => Promise<Reply | undefined>): Promise<boolean> {
    const { clock, logger, isStopping } = this.#options;
    // Wait until the caller has finished constructing the server.
    await Promise.resolve();
    for (let loggedReason = ""; !isStopping(); await sleep(clock, RETRY_MS)) {
      const reply = await change();
      if (!(reply instanceof ErrorReply)) return true;
      if (reply.text === loggedReason) continue;
      loggedReason = reply.text;
      logger.warn(`the configured ${what} apply only to this node so far`, { reason: reply.text });
    }
    return false;
  }

  #audit(message: "users changed" | "settings changed", names: readonly Bytes[]): void {
    const { audit } = this.#options.connections.answers;
    if (names.length > 0) audit?.record(message, BY_CONFIGURATION, { target: names.join(",") });
  }

  async #load(file: AclFile): Promise<Reply> {
    let users: ReadonlyMap<Bytes, User>;
    try {
      users = file.read();
    } catch (error) {
      return errQuoting(`${utf8Encode(messageOf(error))}. No user was changed`);
    }
    const { names } = this.#options.storage.metadata.users;
    const changes = new Map([...names, ...users.keys()].map((name) => [name, users.get(name)]));
    const reply = await this.#replaceUsers(changes);
    if (!(reply instanceof ErrorReply)) this.#recordUsers(users);
    return reply;
  }

  #save(file: AclFile): Reply {
    const { connections: { access }, storage: { metadata } } = this.#options;
    const users = access.names.map((name) => [name, access.user(name)!] as const);
    try {
      file.write(new Map(users));
    } catch (error) {
      return errQuoting(`Cannot save the ACL file: ${utf8Encode(messageOf(error))}`);
    }
    // Record only the users that are in the replicated state. A user with the node's own password
    // is not.
    const isStored = (user: User | undefined) => user !== undefined && !user.hasNodePassword;
    this.#recordUsers(new Map(users.filter(([name]) => isStored(metadata.users.find(name)))));
    return OK;
  }

  #replaceUsers(changes: UserChanges): Promise<Reply> {
    return this.#options.group.runStep(REPLACE_USERS, encodeUserChanges(changes));
  }

  /** Logs the declared users whose replicated rules differ from their declaration. */
  #reportOverridden(): void {
    const { config, storage, logger } = this.#options;
    const names = [...config.users].filter(([name, declared]) => {
      const user = storage.metadata.users.find(name);
      return user === undefined || describeUser(user) !== describeUser(declared);
    }).map(([name]) => utf8Decode(name));
    if (names.length === 0) return;
    logger.warn("rules from commands or other nodes override those of the configuration", {
      users: names.join(","),
    });
  }

  #recordUsers(users: ReadonlyMap<Bytes, User>): void {
    const { index } = this.#options.storage.ops.applied;
    this.#update({ index, rules: [...users].map(([name, user]) => [name, describeUser(user)]) });
  }

  /** Records the values that the next start will have if its configuration is unchanged. */
  #recordParameters(values: ReadonlyMap<string, Bytes | undefined>): void {
    const hashes = new Map(this.#record.parameters);
    for (const [name, value] of values) {
      if (value === undefined) hashes.delete(name);
      else hashes.set(name, hashPassword(value));
    }
    const parameters = [...hashes];
    if (String(parameters) !== this.#record.parameters?.toString()) this.#update({ parameters });
  }

  #update(fields: Partial<DeclarationRecord>): void {
    const { storage, logger } = this.#options;
    this.#record = { ...this.#record, ...fields };
    try {
      writeRecord(storage, this.#record);
    } catch (error) {
      logger.warn("cannot record the configuration of this start", { error: String(error) });
    }
  }
}
