import { join } from "node:path";
import { type Bytes, utf8Encode } from "../base/bytes.ts";
import { messageOf } from "../base/errors.ts";
import type { Logger } from "../base/log.ts";
import { CHANGE_SETTINGS, PASSWORD, SETTINGS_NAME } from "../commands/config/change.ts";
import { POP_DELIVERY } from "../commands/config/pop_delivery.ts";
import type { ConfigChange, ConfigStore } from "../commands/config/store.ts";
import { type IneffectiveSetting, noEffectWarning } from "../commands/config/types.ts";
import { errQuoting } from "../commands/help.ts";
import { DATABASE_COUNT, DEFAULT_USER_NAME } from "../constants.ts";
import {
  err,
  ErrorReply,
  OK,
  type Reply,
  TransactionReply,
  unknownOutcome,
} from "../resp/reply.ts";
import { DEFAULT_TENANT } from "../storage/databases.ts";
import type { Disk } from "../storage/disk_interface.ts";
import { writeFileDurably } from "../storage/files.ts";
import type { SourceTable } from "../storage/metadata/source.ts";
import { hashPassword } from "../storage/metadata/users.ts";
import { SETTINGS_DB, settingVersion, USERS_DB, userVersion } from "./clients/versions.ts";
import type { GivenSettings } from "./config.ts";
import type { RaftGroup } from "./group.ts";
import type { NodeStorage } from "./node_storage.ts";
import { whyNotInForce } from "./features/pops/mode.ts";
import { encodeTransaction, EXEC_STEP } from "./writes/transaction_entry.ts";

type Group = Pick<RaftGroup, "runStep">;

const NO_FILE = err("The server is running without a config file");
/** The hash of a password in place of the password, as in the rules of ACL SETUSER. */
const PASSWORD_HASH = /^#[0-9a-f]{64}$/;

/** The delay before warning of a setting that is not in force. A starting cluster needs less. */
const NOT_IN_FORCE_WARNING_MS = 5000;

export interface SettingsOptions {
  /** The configuration, with the values from the start. */
  readonly config: ConfigStore;
  readonly storage: Pick<NodeStorage, "ops" | "metadata" | "directory" | "disk">;
  readonly logger: Logger;
  /** The startup settings that have no effect. They have already been logged. */
  readonly withoutEffect?: readonly IneffectiveSetting[];
  /** Whether the configuration has rules for the default user, which replace the password. */
  readonly declaresDefaultUser?: boolean;
  readonly given?: GivenSettings;
  /** The server of --replicaof. */
  readonly replicaOf?: readonly [host: Bytes, port: number];
  /** Writes values, by name, to the configuration file; absent without one. */
  readonly rewriteFile?: (values: ReadonlyMap<string, Bytes>) => void;
}

/**
 * Persists the values of CONFIG SET: cluster-wide values in the replicated state, through the log,
 * and per-node values in a file. Both override the startup values, until those change
 * (node/declarations.ts). A changed startup value is _preferred_: it applies here immediately,
 * and replaces the replicated value later (`storePreferred`).
 */
export class Settings {
  /** Called after CONFIG REWRITE with the startup values that it has changed. */
  onRewrite: (values: ReadonlyMap<string, Bytes>) => void = () => {};
  readonly #options: SettingsOptions;
  readonly #nodeSettings: NodeSettings;
  /** The parameters whose values come from the replicated state. */
  readonly #replicatedNames = new Set<string>();
  readonly #preferredNames = new Set<string>();
  /** The values that the configuration names, including those that CONFIG REWRITE has written. */
  readonly #givenValues: Map<string, Bytes>;
  /** The startup values or, after CONFIG REWRITE, those written to the configuration file. */
  #fileValues: ReadonlyMap<string, Bytes>;
  /** The latest password that this node has got from CONFIG SET. */
  #lastSetPassword: Bytes = "";
  /** When `reportNotInForce` will warn; Infinity once it has warned. */
  #warnAtMs: number | undefined;

  constructor(options: SettingsOptions) {
    this.#options = options;
    const { config, storage: { metadata, directory, disk }, logger } = options;
    this.#fileValues = config.changeable;
    this.#givenValues = new Map(
      [...this.#fileValues].filter(([name, value]) =>
        name === PASSWORD ? value !== "" && !options.declaresDefaultUser : options.given?.has(name)
      ),
    );
    // Warn on every node, and also for the stored values that are adopted below.
    config.onChange((name) => {
      const setting = config.withoutEffect().find((each) => each.name === name);
      if (setting !== undefined) logger.warn(noEffectWarning(setting));
    });
    this.#nodeSettings = new NodeSettings(disk, directory.path, logger);
    for (const [name, value] of this.#nodeSettings.values) config.adopt(name, value);
    metadata.settings.onChange = (name) => {
      if (name === undefined) return this.#adoptAll();
      // Ignore per-node parameters. Earlier releases replicated the announced addresses.
      if (config.isOfNode(name)) return;
      this.#replicatedNames.add(name);
      config.adopt(name, this.#replicatedValue(name));
    };
    this.#adoptAll();
  }

  /** The values that the configuration gives to parameters which CONFIG SET can change. */
  get givenAtStart(): ReadonlyMap<string, Bytes> {
    return this.#givenValues;
  }

  /**
   * Makes the startup values of these parameters apply on this node, whatever CONFIG SET has
   * stored. Returns whether some are cluster-wide, and so need `storePreferred`.
   */
  preferStartValues(names: readonly string[]): boolean {
    const { config, logger } = this.#options;
    const changeable = names.filter((name) => config.isChangeable(name));
    const nodeNames = changeable.filter((name) => this.#nodeSettings.values.has(name));
    const error = this.#persistNodeValues(nodeNames.map((name) => [name, undefined]));
    if (error !== undefined) logger.warn(error.text);
    for (const name of changeable) {
      if (!config.isOfNode(name)) this.#preferredNames.add(name);
      config.adopt(name, undefined);
    }
    return this.#preferredNames.size > 0;
  }

  /**
   * Replaces the replicated values by the preferred startup values. The state must be current. It
   * does not delete them, because the other nodes would then return to their older startup values.
   */
  async storePreferred(
    group: Group,
    onStored: (name: string) => void,
  ): Promise<ErrorReply | undefined> {
    const { config } = this.#options;
    for (const name of this.#preferredNames) {
      if (this.#overridesStart(name)) {
        const start = config.atStart(name);
        const value = name === PASSWORD ? `#${hashPassword(start)}` : start;
        const reply = await this.setIfUnchanged(group, name, value, this.versionOf(name));
        if (reply instanceof ErrorReply) return reply;
        if (reply !== null) onStored(name);
      }
      this.#stopPreferring(name);
    }
    return undefined;
  }

  /** Whether the replicated state has another value than the startup value. */
  #overridesStart(name: string): boolean {
    const { config, storage: { metadata: { users, settings } } } = this.#options;
    const start = config.atStart(name);
    if (name !== PASSWORD) return (settings.find(name) ?? start) !== start;
    const user = users.find(DEFAULT_USER_NAME);
    if (user === undefined || user.hasNodePassword) return false;
    return user.noPass || user.passwords.join() !== hashPassword(start);
  }

  /** Lets the replicated value of a preferred parameter apply again. */
  #stopPreferring(name: string): void {
    if (!this.#preferredNames.delete(name)) return;
    this.#options.config.adopt(name, this.#replicatedValue(name));
  }

  /** The replicated value that applies on this node. */
  #replicatedValue(name: string): Bytes | undefined {
    if (this.#preferredNames.has(name)) return undefined;
    return this.#options.storage.metadata.settings.find(name);
  }

  /** The current settings that have no effect, for INFO. */
  get withoutEffect(): readonly IneffectiveSetting[] {
    const { config, withoutEffect = [] } = this.#options;
    return [
      ...withoutEffect.filter(({ name }) => !config.isChangeable(name)),
      ...config.withoutEffect(),
      ...this.#settingsNotInForce,
    ];
  }

  get #settingsNotInForce(): readonly IneffectiveSetting[] {
    const { config, storage: { metadata } } = this.#options;
    const reason = whyNotInForce(config, metadata.settings);
    return reason === undefined ? [] : [{ name: POP_DELIVERY, reason }];
  }

  /**
   * Warns once that a setting differs from the leader's. Call it about once a second.
   */
  reportNotInForce(nowMs: number): void {
    const [setting] = this.#settingsNotInForce;
    if (setting === undefined) this.#warnAtMs = undefined;
    else if (nowMs >= (this.#warnAtMs ??= nowMs + NOT_IN_FORCE_WARNING_MS)) {
      this.#warnAtMs = Infinity;
      this.#options.logger.warn(noEffectWarning(setting));
    }
  }

  /** Logs the startup values that commands have overridden. */
  reportOverridden(): void {
    const { config, storage, logger, replicaOf } = this.#options;
    if (replicaOf && this.#source.isSet && replicaOf.join(" ") !== this.#source.address) {
      logger.warn(
        noEffectWarning({ name: "replicaof", reason: "a REPLICAOF command overrides it" }),
      );
    }
    for (const { name, start, inUse } of config.overridden()) {
      const fields = name === "masterauth"
        ? { parameter: name }
        : { parameter: name, start, counts: inUse };
      logger.warn("settings made by CONFIG SET override those given at this start", fields);
    }
    const atStart = config.text(PASSWORD);
    const user = storage.metadata.users.find(DEFAULT_USER_NAME);
    if (atStart === "" || user === undefined || this.#options.declaresDefaultUser) return;
    if (this.#preferredNames.has(PASSWORD)) return;
    if (user.hasNodePassword || user.passwords.includes(hashPassword(atStart))) return;
    logger.warn(
      user.noPass
        ? "--password is ignored for clients that need none: the stored default user has the rule " +
          "nopass. To require it of all clients, run CONFIG SET requirepass"
        : "--password is ignored: CONFIG SET requirepass or ACL SETUSER has changed the default " +
          "user's password. To replace it, restart with another --password",
    );
  }

  /** CONFIG GET: names and values of the parameters that match a pattern. */
  get(pattern: Bytes): readonly (readonly [Bytes, Bytes])[] {
    return this.#options.config.get(pattern).map(([name, value]) => {
      const lowerName = name.toLowerCase();
      if (lowerName === "databases") return [name, this.#databasesText(Number(value))];
      if (lowerName === PASSWORD) return [name, this.#requirepassText(value)];
      if (lowerName === "replicaof" || lowerName === "slaveof") return [name, this.#source.address];
      return [name, value];
    });
  }

  /** CONFIG SET: sets all values or none. They are durable when it is done. */
  set(
    group: Group,
    pairs: readonly (readonly [Bytes, Bytes])[],
  ): ErrorReply | undefined | Promise<ErrorReply | undefined> {
    const { config } = this.#options;
    const changes = config.check(pairs);
    if (changes instanceof ErrorReply) return changes;
    const shared = changes.filter(({ parameter }) => !parameter.isOfNode && !parameter.immutable);
    if (shared.length > 0) return this.#setForAll(group, changes, shared);
    const error = this.#persistNodeValues(nodeValues(changes));
    if (error === undefined) config.apply(changes);
    return error;
  }

  /** The version of a parameter, which changes with its value. Does not accept aliases. */
  versionOf(name: Bytes): number {
    const { config, storage: { metadata: { users, settings } } } = this.#options;
    if (name === PASSWORD) return userVersion(users.find(DEFAULT_USER_NAME));
    const value = config.isOfNode(name) ? this.#nodeSettings.values.get(name) : settings.find(name);
    return settingVersion(value);
  }

  /** CONFIG SET for a parameter that must still have `version`. Resolves to null otherwise. */
  async setIfUnchanged(group: Group, name: Bytes, value: Bytes, version: number): Promise<Reply> {
    const changes = this.#options.config.check([[name, value]]);
    if (changes instanceof ErrorReply) return changes;
    const [{ parameter, value: parsed }] = changes;
    if (parameter.isOfNode || parameter.immutable) {
      if (this.versionOf(parameter.name) !== version) return null;
      return await this.set(group, [[name, value]]) ?? OK;
    }
    const isPassword = parameter.name === PASSWORD;
    const watched = isPassword
      ? { db: USERS_DB, key: DEFAULT_USER_NAME }
      : { db: SETTINGS_DB, key: parameter.name };
    const write = { db: 0, argv: [SETTINGS_NAME, ...loggedArguments(changes[0])] };
    const args = encodeTransaction("write", [{ ...watched, version }], [write]);
    const reply = await group.runStep(EXEC_STEP, args);
    if (!(reply instanceof TransactionReply)) return reply instanceof ErrorReply ? reply : null;
    if (isPassword) this.#lastSetPassword = parsed;
    return reply.replies[0];
  }

  /**
   * CONFIG SET with at least one cluster-wide value. `shared`: the cluster-wide ones among
   * `changes`. Persists the per-node values, applies the values locally, and then replicates the
   * shared ones through the log. If that fails, restores the former values.
   */
  async #setForAll(
    group: Group,
    changes: readonly ConfigChange[],
    shared: readonly ConfigChange[],
  ): Promise<ErrorReply | undefined> {
    const { config } = this.#options;
    const args = [SETTINGS_NAME, ...shared.flatMap(loggedArguments)];
    const own = nodeValues(changes);
    const formerOwn = own.map(([name]) => [name, this.#nodeSettings.values.get(name)] as const);
    const error = this.#persistNodeValues(own);
    if (error !== undefined) return error;
    // Apply the values before the commit, so that later commands of the same transaction see them.
    const appliedEarly = changes.filter(({ parameter }) => parameter.name !== PASSWORD);
    const formerValues = appliedEarly.map(({ parameter }) => config.text(parameter.name));
    config.apply(appliedEarly);
    const reply = await group.runStep(CHANGE_SETTINGS, args);
    if (!(reply instanceof ErrorReply)) {
      const password = shared.find(({ parameter }) => parameter.name === PASSWORD);
      this.#lastSetPassword = password?.value ?? this.#lastSetPassword;
      for (const { parameter } of shared) this.#stopPreferring(parameter.name);
      return undefined;
    }
    // Restores the values from before, except those that another CONFIG SET has changed since.
    config.apply(appliedEarly.flatMap(({ parameter, value }, i) => {
      if (config.text(parameter.name) !== value) return [];
      return [{ parameter, value: this.#replicatedValue(parameter.name) ?? formerValues[i] }];
    }));
    const restoreError = this.#persistNodeValues(formerOwn.filter(([name], i) => {
      const [, valueSetHere] = own[i];
      return this.#nodeSettings.values.get(name) === valueSetHere;
    }));
    if (restoreError === undefined) return reply;
    return unknownOutcome(`Some values remain set: ${restoreError.text}`);
  }

  /** CONFIG REWRITE: writes what CONFIG SET has changed to the configuration file. */
  rewrite(): ErrorReply | undefined {
    const { config, rewriteFile, given } = this.#options;
    if (rewriteFile === undefined) return NO_FILE;
    const values = new Map(config.changeable);
    const password = this.#requirepassText(config.text(PASSWORD));
    // Skip a password of which this node knows only the hash, because it was set on another node.
    if (!PASSWORD_HASH.test(password)) values.set(PASSWORD, password);
    const changed = [...values].filter(([name, value]) => value !== this.#fileValues.get(name));
    try {
      if (changed.length > 0) rewriteFile(new Map(changed));
    } catch (error) {
      return errQuoting(`Rewriting config file: ${utf8Encode(messageOf(error))}`);
    }
    this.#fileValues = values;
    // A flag or variable would still override the file at the next start.
    const effective = changed.filter(([name]) => given?.get(name) !== "before file");
    for (const [name, value] of effective) this.#givenValues.set(name, value);
    this.onRewrite(new Map(effective));
    return undefined;
  }

  /** Persists this node's own values. A value of undefined removes that parameter. */
  #persistNodeValues(
    changes: readonly (readonly [string, Bytes | undefined])[],
  ): ErrorReply | undefined {
    if (changes.length === 0) return undefined;
    const values = new Map(this.#nodeSettings.values);
    for (const [name, value] of changes) {
      if (value === undefined) values.delete(name);
      else values.set(name, value);
    }
    try {
      this.#nodeSettings.replace(values);
      return undefined;
    } catch (error) {
      return errQuoting(
        `CONFIG SET failed - it cannot be kept on the disk: ${utf8Encode(messageOf(error))}`,
      );
    }
  }

  #adoptAll(): void {
    const { config, storage: { metadata: { settings } } } = this.#options;
    for (const name of settings.names) if (!config.isOfNode(name)) this.#replicatedNames.add(name);
    for (const name of this.#replicatedNames) config.adopt(name, this.#replicatedValue(name));
  }

  /**
   * The value of `databases` for CONFIG GET. A configured number of up to 16 is shown as it was
   * given, although the cluster may have more databases.
   */
  #databasesText(given: number): Bytes {
    const count = this.#options.storage.metadata.settings.databaseCount;
    return String(count > DATABASE_COUNT ? count : Math.min(given, count));
  }

  get #source(): SourceTable {
    return this.#options.storage.metadata.sources.of(DEFAULT_TENANT);
  }

  /**
   * The value of `requirepass`: the default user's password if this node knows its text, or else
   * "#" and its hash. `atStart`: the password from the startup options.
   */
  #requirepassText(atStart: Bytes): Bytes {
    const user = this.#options.storage.metadata.users.find(DEFAULT_USER_NAME);
    if (user === undefined || (user.hasNodePassword && atStart !== "")) return atStart;
    if (user.noPass || user.passwords.length === 0) return "";
    const known = [this.#lastSetPassword, atStart].find((candidate) =>
      user.passwords.includes(hashPassword(candidate))
    );
    return known ?? `#${user.passwords[0]}`;
  }
}

function nodeValues(changes: readonly ConfigChange[]): (readonly [Bytes, Bytes])[] {
  return changes.filter(({ parameter }) => parameter.isOfNode)
    .map(({ parameter: { name }, value }) => [name, value]);
}

/** The name and value of a change for the log. A password is logged only as its hash. */
function loggedArguments({ parameter: { name }, value }: ConfigChange): Bytes[] {
  if (name !== PASSWORD || value === "") return [name, value];
  return [name, PASSWORD_HASH.test(value) ? value.slice(1) : hashPassword(value)];
}

const FILE = "settings.json";

/** The values of CONFIG SET for this node alone, in a file of its data directory. */
class NodeSettings {
  readonly #disk: Disk;
  readonly #path: string;
  #values: ReadonlyMap<string, Bytes>;

  constructor(disk: Disk, directory: string, logger: Logger) {
    this.#disk = disk;
    this.#path = join(directory, FILE);
    try {
      const values = Object.entries(JSON.parse(disk.readText(this.#path) ?? "{}"));
      this.#values = new Map(values.map(([name, value]) => [name, String(value)]));
    } catch (error) {
      // This must not keep the node from serving its data.
      logger.error("settings that CONFIG SET made for this node cannot be read", {
        path: this.#path,
        error: String(error),
      });
      this.#values = new Map();
    }
  }

  /** The values by parameter. */
  get values(): ReadonlyMap<string, Bytes> {
    return this.#values;
  }

  /** Replaces all values. They are durable when this returns. Throws I/O errors. */
  replace(values: ReadonlyMap<string, Bytes>): void {
    const text = JSON.stringify(Object.fromEntries(values), undefined, 2) + "\n";
    writeFileDurably(this.#disk, this.#path, new TextEncoder().encode(text));
    this.#values = values;
  }
}
