import type { Prng } from "../../src/base/prng.ts";
import { ErrorReply, type Reply, Status } from "../../src/resp/reply.ts";
import { isRead, type ModelName, type Operation, type OperationName } from "./operation.ts";
import type { Result } from "./operation.ts";

/** A key is replaced by a new one after this many commands. */
const COMMANDS_PER_KEY = 120;

/** A command to send, and its meaning for the checker. */
export interface Request {
  readonly operation: Pick<Operation, "model" | "key" | "name" | "value">;
  readonly argv: readonly string[];
  /** The command changes nothing, so nothing is lost if its outcome is unknown. */
  readonly isRead: boolean;
}

/** What a reply, or its absence, says about a command. */
export type Outcome =
  | { readonly kind: "done"; readonly result: Result }
  /** The command was certainly not executed. */
  | { readonly kind: "not done"; readonly isReadOnly: boolean; readonly text: string }
  /** The outcome is unknown. `text`: an error that the store should not give. */
  | { readonly kind: "unknown"; readonly text?: string };

export const UNKNOWN: Outcome = { kind: "unknown" };

/** The number of keys that MSET and MGET use together. To the checker, they are one register. */
const GROUP_KEYS = 4;

/** Errors of Balsa and of Redis which say that nothing was done. */
const NOT_DONE =
  /^(CLUSTERDOWN|MISCONF|BUSY|SHUTDOWN|LOADING|READONLY|MOVED|MASTERDOWN|NOREPLICAS|OOM|NOAUTH) /;
const OUTCOME_UNKNOWN = /^UNKNOWN /;

/** Commands for each kind of key. A command that is listed more often is sent more often. */
const COMMANDS: Readonly<Record<ModelName, readonly OperationName[]>> = {
  register: ["set", "set", "get", "get", "get", "setnx", "setget", "del"],
  counter: ["incr", "incr", "get"],
  append: ["append", "get"],
  list: ["rpush", "lrange"],
};

export interface WorkloadOptions {
  readonly random: Prng;
  /** The beginning of all keys. */
  readonly prefix: string;
  /** Whether the store has lists. */
  readonly lists?: boolean;
  /** Whether the keys of one command share a hash tag, as a sharded store requires. */
  readonly hashTags?: boolean;
}

interface ActiveKey {
  readonly model: ModelName;
  readonly isGroup: boolean;
  key: string;
  commands: number;
}

/** Generates commands on a few keys at a time, and moves on to new keys after a while. */
export class Workload {
  readonly #random: Prng;
  readonly #prefix: string;
  readonly #hashTags: boolean;
  readonly #activeKeys: ActiveKey[] = [];
  #keyCount = 0;
  #valueCount = 0;

  constructor(options: WorkloadOptions) {
    this.#random = options.random;
    this.#prefix = options.prefix;
    this.#hashTags = options.hashTags ?? false;
    const models: ModelName[] = ["register", "register", "register", "counter", "append"];
    if (options.lists) models.push("list");
    for (const model of models) this.#add(model, /* isGroup */ false);
    this.#add("register", /* isGroup */ true);
  }

  /** The next command. */
  next(): Request {
    const active = this.#random.pick(this.#activeKeys);
    if (active.commands++ >= COMMANDS_PER_KEY) this.#replaceKey(active);
    const names = active.isGroup ? ["set", "get"] as const : COMMANDS[active.model];
    const name = this.#random.pick(names);
    const value = valueFor(name, ++this.#valueCount);
    return requestOf({ model: active.model, key: active.key, name, value }, active.isGroup);
  }

  /** Whether new commands on this key may come. */
  isInUse(key: string): boolean {
    return this.#activeKeys.some((active) => active.key === key);
  }

  #add(model: ModelName, isGroup: boolean): void {
    const active = { model, isGroup, key: "", commands: 0 };
    this.#replaceKey(active);
    this.#activeKeys.push(active);
  }

  #replaceKey(active: ActiveKey): void {
    const tag = active.isGroup && this.#hashTags ? `{${this.#keyCount}}:` : "";
    const kind = active.isGroup ? "group" : active.model;
    active.key = `${this.#prefix}${tag}${kind}:${++this.#keyCount}`;
    active.commands = 0;
  }
}

/** The unique value that a command writes; undefined if it has none. */
function valueFor(name: OperationName, number: number): string | undefined {
  if (isRead(name) || name === "del" || name === "incr") return undefined;
  return name === "append" ? `${number},` : String(number);
}

/** The read that shows what a key holds. */
export function readOf({ operation }: Request): Request {
  const { model, key } = operation;
  const name = model === "list" ? "lrange" : "get";
  return requestOf({ model, key, name }, isGroupKey(key));
}

/** The keys in the store for a request's key. */
export function storedKeys(key: string): string[] {
  return isGroupKey(key) ? Array.from({ length: GROUP_KEYS }, (_, i) => `${key}:${i}`) : [key];
}

const isGroupKey = (key: string): boolean => /(^|:)group:\d+$/.test(key);

function requestOf(operation: Request["operation"], isGroup: boolean): Request {
  return { operation, argv: argvOf(operation, isGroup), isRead: isRead(operation.name) };
}

function argvOf({ key, name, value = "" }: Request["operation"], isGroup: boolean): string[] {
  if (isGroup) {
    const keys = storedKeys(key);
    return name === "set" ? ["MSET", ...keys.flatMap((each) => [each, value])] : ["MGET", ...keys];
  }
  switch (name) {
    case "setget":
      return ["SET", key, value, "GET"];
    case "lrange":
      return ["LRANGE", key, "0", "-1"];
    case "get":
    case "del":
    case "incr":
      return [name.toUpperCase(), key];
    default:
      return [name.toUpperCase(), key, value];
  }
}

/** The outcome that a reply shows. */
export function outcomeOf({ operation, argv, isRead }: Request, reply: Reply): Outcome {
  if (reply instanceof ErrorReply) {
    const { text } = reply;
    if (NOT_DONE.test(text)) {
      return { kind: "not done", isReadOnly: text.startsWith("READONLY"), text };
    }
    return OUTCOME_UNKNOWN.test(text) ? UNKNOWN : { kind: "unknown", text };
  }
  if (reply instanceof Status) return { kind: "done", result: reply.text };
  if (reply === null || typeof reply === "string" || typeof reply === "number") {
    return { kind: "done", result: reply };
  }
  if (Array.isArray(reply) && isRead) {
    if (operation.name === "lrange") {
      return { kind: "done", result: reply.map((element) => `${element},`).join("") };
    }
    // MGET must return the values of one MSET: all are equal.
    const areAllEqual = reply.every((value) => value === reply[0]);
    return { kind: "done", result: areAllEqual ? reply[0] : `in part: ${reply.join(" ")}` };
  }
  return { kind: "unknown", text: `a reply to ${argv[0]} that it cannot have` };
}
