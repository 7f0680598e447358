/** How a key is used. Each way has its own model. */
export type ModelName = "register" | "counter" | "append" | "list";

export type OperationName =
  | "set"
  | "get"
  | "setnx"
  | "setget"
  | "del"
  | "incr"
  | "append"
  | "rpush"
  | "lrange";

/** A reply. LRANGE's is its elements, each followed by a comma. */
export type Result = string | number | null;

/** What one command did to one key, as a client saw it. Only the order of times matters. */
export interface Operation {
  readonly model: ModelName;
  readonly key: string;
  readonly name: OperationName;
  /**
   * The value written. In the models "append" and "list", no two writes to a key have the same
   * value. An "append" value ends with a comma, and a "list" value contains none.
   */
  readonly value?: string;
  /** Undefined: unknown. It may have happened at any time after `call`, or never. */
  readonly result?: Result;
  readonly call: number;
  /** Not before `call`; ignored if the result is unknown. Equal times are concurrent. */
  readonly end: number;
  /** Where the command was sent, only for the text of a violation. */
  readonly at?: string;
}

/** Whether an operation changed nothing: a read, or a write whose reply says so. */
export function changesNothing({ name, result }: Operation): boolean {
  if (isRead(name)) return true;
  return result === 0 && (name === "setnx" || name === "del");
}

/** Whether commands of this name only read. */
export function isRead(name: OperationName): boolean {
  return name === "get" || name === "lrange";
}
