import { ChangeRecorder } from "../../../src/storage/metadata/change_recorder.ts";
import { IdempotencyTable } from "../../../src/storage/metadata/legacy.ts";
import { RowsTable } from "../../../src/storage/metadata/rows_table.ts";
import { UsersTable } from "../../../src/storage/metadata/users.ts";
import { Keyspace } from "../../../src/storage/keys/keyspace.ts";
import { Cache } from "../../../src/storage/cache/cache.ts";
import { TreeCursor } from "../../../src/storage/pages/tree.ts";
import type { LogPosition, StateMachine } from "../../../src/server/state_machine/state_machine.ts";
import { StoredReplies } from "../../../src/storage/keys/stored_replies.ts";

type Points = readonly (readonly [type: { readonly prototype: object }, names: string])[];

/** Points where a defect may be: steps of a change, between which memory is inconsistent. */
const ANYWHERE: Points = [
  [Keyspace, "use putString putTree remove treeChanged"],
  [TreeCursor, "put remove"],
  [Cache, "add markDirty resize"],
];
/** Points that a command reaches on every node, whatever the node has in memory. */
const EVERYWHERE: Points = [
  [ChangeRecorder, "touch"],
  [RowsTable, "set delete"],
  [UsersTable, "set delete"],
  [IdempotencyTable, "add"],
  [StoredReplies, "put"],
];

interface Defect {
  /** The number of the point, among those that the command reaches. */
  readonly at: number;
  readonly isBehind: boolean;
  /** How often it throws before it is gone; Infinity: always, on each node. */
  times: number;
  thrown: number;
}

type Method = (this: object, ...args: unknown[]) => unknown;

/** Makes commands throw while they are applied, at chosen places of the log. */
export class Defects {
  /** The state machine whose commands are watched now. */
  machine: StateMachine | undefined;
  readonly #planted = new Map<string, Defect>();
  readonly #restores: (() => void)[] = [];
  #position = "";
  #passed = 0;

  constructor() {
    this.#watchAll(ANYWHERE, false);
    this.#watchAll(EVERYWHERE, true);
  }

  #watchAll(points: Points, isEverywhere: boolean): void {
    for (const [{ prototype }, names] of points) {
      const methods = prototype as Record<string, Method>;
      for (const name of names.split(" ")) this.#watch(methods, name, isEverywhere);
    }
  }

  /** The command at this place of the log throws when it reaches point `at`, this many times. */
  plant(place: LogPosition, at: number, isBehind: boolean, times: number): void {
    this.#planted.set(nameOf(place), { at, isBehind, times, thrown: 0 });
  }

  /** How often a command has thrown. */
  thrownAt(place: LogPosition): number {
    return this.#planted.get(nameOf(place))?.thrown ?? 0;
  }

  /** Starts over for another node: defects that are gone are back. */
  again(): void {
    for (const defect of this.#planted.values()) {
      if (defect.times !== Infinity) defect.times = defect.thrown;
      defect.thrown = 0;
    }
  }

  clear(): void {
    this.#planted.clear();
  }

  /** Restores all methods. */
  remove(): void {
    for (const restore of this.#restores) restore();
  }

  #watch(prototype: Record<string, Method>, name: string, isEverywhere: boolean): void {
    const method = prototype[name];
    if (method === undefined) throw new Error(`Cannot plant a defect: there is no ${name}`);
    // deno-lint-ignore no-this-alias
    const defects = this;
    prototype[name] = function (...args) {
      const defect = defects.#reached(isEverywhere);
      if (defect !== undefined && !defect.isBehind) defects.#throw(defect);
      const result = method.apply(this, args);
      if (defect !== undefined) defects.#throw(defect);
      return result;
    };
    this.#restores.push(() => prototype[name] = method);
  }

  #reached(isEverywhere: boolean): Defect | undefined {
    if (this.machine === undefined) return undefined;
    const position = nameOf(this.machine.position);
    if (position !== this.#position) this.#passed = 0;
    this.#position = position;
    const defect = this.#planted.get(position);
    if (defect === undefined || defect.times === 0) return undefined;
    // A replay has less in memory, and so reaches points that the first run did not. It must not throw.
    if (this.machine.replay.isActive) return undefined;
    if (defect.times === Infinity && !isEverywhere) return undefined;
    return ++this.#passed === defect.at ? defect : undefined;
  }

  #throw(defect: Defect): never {
    this.#passed = 0;
    defect.times--;
    defect.thrown++;
    throw new TypeError("planted");
  }
}

function nameOf({ index, position }: LogPosition): string {
  return `${index}:${position}`;
}
