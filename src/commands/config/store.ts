import { assert } from "../../base/assert.ts";
import { type Bytes, utf8Decode } from "../../base/bytes.ts";
import { err, ErrorReply } from "../../resp/reply.ts";
import { CONFIG_PARAMETERS } from "./parameters.ts";
import type { ConfigParameter, IneffectiveSetting } from "./types.ts";
import { globMatches } from "../glob.ts";
import { errQuoting, quoted } from "../help.ts";

/**
 * The maximum length of a value. It is enough for `db` with a limit and a policy for each database.
 */
const VALUE_BYTES_MAX = 1024 * 1024;

/** Called with a parameter's name and new value after a change. */
export type ConfigListener = (name: string, value: Bytes) => void;

/** A parameter and its new value. */
export interface ConfigChange {
  readonly parameter: ConfigParameter;
  readonly value: Bytes;
}

/** The configuration of a node, for CONFIG GET and CONFIG SET. */
export class ConfigStore {
  readonly #byName = new Map<string, ConfigParameter>();
  readonly #values = new Map<ConfigParameter, Bytes>();
  /** The values at the start, used until CONFIG SET changes them. */
  readonly #atStart: ReadonlyMap<ConfigParameter, Bytes>;
  /** The parameters that were given at the start. */
  readonly #givenAtStart = new Set<ConfigParameter>();
  readonly #listeners: ConfigListener[] = [];
  readonly #clientsMax: number;
  #withoutEffect: readonly IneffectiveSetting[];

  /**
   * `initial` and `given` replace defaults, also of immutable parameters. `given` has the values
   * that the operator set by their Redis names, and takes precedence. `clientsMax` is the highest
   * `maxclients` that the system allows. Throws on an invalid value.
   */
  constructor(
    initial: Readonly<Record<string, Bytes>> = {},
    given: Readonly<Record<string, Bytes>> = {},
    clientsMax = Infinity,
  ) {
    this.#clientsMax = clientsMax;
    for (const parameter of CONFIG_PARAMETERS) {
      this.#byName.set(parameter.name, parameter);
      if (parameter.alias !== undefined) this.#byName.set(parameter.alias, parameter);
      this.#values.set(parameter, canonical(parameter, parameter.value));
    }
    for (const [name, value] of Object.entries({ ...initial, ...given })) {
      const parameter = this.#byName.get(name);
      assert(parameter !== undefined, `no parameter ${name}`);
      this.#values.set(parameter, this.#capToSystem(parameter, canonical(parameter, value)));
      if (Object.hasOwn(given, name)) this.#givenAtStart.add(parameter);
    }
    this.#atStart = new Map(this.#values);
    this.#withoutEffect = this.#findWithoutEffect();
  }

  /**
   * Returns the names and values of the parameters that match a glob pattern in any case, sorted
   * by name. A name without glob characters is returned as given.
   */
  get(pattern: Bytes): readonly (readonly [Bytes, Bytes])[] {
    const lower = pattern.toLowerCase();
    if (!/[[*?]/.test(pattern)) {
      const parameter = this.#byName.get(lower);
      return parameter === undefined ? [] : [[pattern, this.#valueOf(parameter)]];
    }
    const found: [Bytes, Bytes][] = [];
    for (const [name, parameter] of this.#byName) {
      if (globMatches(lower, name)) found.push([name, this.#valueOf(parameter)]);
    }
    return found.sort(([a], [b]) => a < b ? -1 : 1);
  }

  /** Sets parameters, all or none; Redis's error when one is unknown, immutable or invalid. */
  set(pairs: readonly (readonly [Bytes, Bytes])[]): ErrorReply | undefined {
    const changes = this.check(pairs);
    if (changes instanceof ErrorReply) return changes;
    this.apply(changes);
    return undefined;
  }

  /** Checks a CONFIG SET and returns its changes, or Redis's error. */
  check(pairs: readonly (readonly [Bytes, Bytes])[]): readonly ConfigChange[] | ErrorReply {
    const requested = new Map<string, readonly [ConfigParameter, Bytes]>();
    for (const [name, value] of pairs) {
      const lower = name.toLowerCase();
      const parameter = this.#byName.get(lower);
      if (parameter === undefined) {
        return errQuoting(
          `Unknown option or number of arguments for CONFIG SET - '${quoted(name)}'`,
        );
      }
      const isNoop = parameter.immutable === "another value" && value === this.#valueOf(parameter);
      if (parameter.immutable && !isNoop) return setError(name, "can't set immutable config");
      // An alias counts as a separate parameter, so one command may set both names.
      if (requested.has(lower)) return setError(name, "duplicate parameter");
      requested.set(lower, [parameter, value]);
    }
    const changes: ConfigChange[] = [];
    for (const [name, [parameter, text]] of requested) {
      if (text.length > VALUE_BYTES_MAX) {
        return setError(name, `a value may have at most ${VALUE_BYTES_MAX} bytes`);
      }
      const parsed = parameter.type.parse(text, this.#valueOf(parameter));
      if ("error" in parsed) return setError(name, parsed.error);
      if (this.#capToSystem(parameter, parsed.value) !== parsed.value) {
        return setError(
          name,
          "The operating system is not able to handle the specified number of " +
            `clients, try with ${this.#clientsMax}`,
        );
      }
      changes.push({ parameter, value: parsed.value });
    }
    return changes;
  }

  /**
   * Applies a value that CONFIG SET stored for all nodes. Without a value, the parameter returns to
   * its value at the start.
   */
  adopt(name: string, value: Bytes | undefined): void {
    const parameter = this.#byName.get(name);
    const atStart = parameter && this.#atStart.get(parameter);
    // Another release may have parameters and values that this release does not know.
    if (parameter === undefined || atStart === undefined) return;
    const parsed = parameter.type.parse(value ?? atStart);
    if ("value" in parsed) {
      this.apply([{ parameter, value: this.#capToSystem(parameter, parsed.value) }]);
    }
  }

  /** Whether each node has its own value of a parameter. */
  isOfNode(name: string): boolean {
    return this.#byName.get(name)?.isOfNode === true;
  }

  /** Lowers a value to what the system allows. */
  #capToSystem({ name }: ConfigParameter, value: Bytes): Bytes {
    return name === "maxclients" ? String(Math.min(Number(value), this.#clientsMax)) : value;
  }

  /** Whether CONFIG SET can change the parameter with this name. Does not accept aliases. */
  isChangeable(name: string): boolean {
    const parameter = this.#byName.get(name);
    return parameter?.name === name && !parameter.immutable;
  }

  /** The values of all parameters that CONFIG SET can change, by name. */
  get changeable(): ReadonlyMap<string, Bytes> {
    const entries = [...this.#values].filter(([{ immutable }]) => !immutable);
    return new Map(entries.map(([{ name }, value]) => [name, value]));
  }

  /** The values given at the start that CONFIG SET has replaced, with the values in use. */
  overridden(): readonly {
    readonly name: string;
    readonly start: Bytes;
    readonly inUse: Bytes;
  }[] {
    return [...this.#atStart].flatMap(([parameter, start]) => {
      const wasGiven = this.#givenAtStart.has(parameter) ||
        start !== canonical(parameter, parameter.value);
      const inUse = this.#valueOf(parameter);
      return wasGiven && inUse !== start ? [{ name: parameter.name, start, inUse }] : [];
    });
  }

  /** The parameters whose current values have no effect. */
  withoutEffect(): readonly IneffectiveSetting[] {
    return this.#withoutEffect;
  }

  #findWithoutEffect(): readonly IneffectiveSetting[] {
    return [...this.#atStart].flatMap(([parameter, atStart]) => {
      const value = this.#valueOf(parameter);
      const reason = parameter.whyNoEffect?.(value, atStart);
      return reason === undefined
        ? []
        : [{ name: parameter.name, value: utf8Decode(value), reason }];
    });
  }

  /**
   * Adds a listener. It is called for each changed value after all changes of a CONFIG SET are
   * made.
   */
  onChange(listener: ConfigListener): void {
    this.#listeners.push(listener);
  }

  /** Calls `listener` with the value of a parameter, now and whenever it changes. */
  follow(name: string, listener: (value: Bytes) => void): void {
    listener(this.text(name));
    this.onChange((changed, value) => changed === name && listener(value));
  }

  /** The value of a parameter as CONFIG GET shows it. Does not accept aliases. */
  text(name: string): Bytes {
    const parameter = this.#byName.get(name);
    assert(parameter !== undefined, `no parameter ${name}`);
    return this.#valueOf(parameter);
  }

  /** The value of a parameter at the start. Does not accept aliases. */
  atStart(name: string): Bytes {
    const parameter = this.#byName.get(name);
    const value = parameter && this.#atStart.get(parameter);
    assert(value !== undefined, `no parameter ${name}`);
    return value;
  }

  /** The value of a numeric parameter, rounded beyond 2^53. */
  number(name: string): number {
    return Number(this.text(name));
  }

  /** The value of a yes/no parameter. */
  flag(name: string): boolean {
    return this.text(name) === "yes";
  }

  #valueOf(parameter: ConfigParameter): Bytes {
    const value = this.#values.get(parameter);
    assert(value !== undefined, `no value of ${parameter.name}`);
    return value;
  }

  /** Applies changes that `check` returned. */
  apply(changes: readonly ConfigChange[]): void {
    const changed = changes.filter(({ parameter, value }) => value !== this.#valueOf(parameter));
    for (const { parameter, value } of changed) this.#values.set(parameter, value);
    if (changed.length > 0) this.#withoutEffect = this.#findWithoutEffect();
    for (const { parameter, value } of changed) {
      for (const listener of this.#listeners) listener(parameter.name, value);
    }
  }
}

function canonical(parameter: ConfigParameter, text: Bytes): Bytes {
  const parsed = parameter.type.parse(text);
  if ("error" in parsed) throw new Error(`Invalid ${parameter.name} ${text}: ${parsed.error}`);
  return parsed.value;
}

function setError(name: Bytes, why: string): ErrorReply {
  return err(
    `CONFIG SET failed (possibly related to argument '${quoted(name)}') - ${why}`,
  );
}
