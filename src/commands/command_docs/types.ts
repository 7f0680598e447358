/**
 * A reply as data: a string is a bulk string, `{"~": […]}` a set, `{"~+": […]}` a set of
 * statuses, any other object a map.
 */
export type ReplyData = string | number | readonly ReplyData[] | ReplyDataObject;

export interface ReplyDataObject {
  readonly [key: string]: ReplyData;
}

/** A set of statuses; an empty one is stored as `{"~": []}`. */
export interface Statuses {
  readonly "~+"?: readonly string[];
  readonly "~"?: readonly string[];
}

/** A key specification of Redis: how to find the keys of a command. */
export interface KeySpec {
  readonly flags: Statuses;
  readonly begin_search:
    | { readonly type: "index"; readonly spec: { readonly index: number } }
    | {
      readonly type: "keyword";
      readonly spec: { readonly keyword: string; readonly startfrom: number };
    }
    | { readonly type: "unknown" };
  readonly find_keys:
    | {
      readonly type: "range";
      readonly spec: {
        readonly lastkey: number;
        readonly keystep: number;
        readonly limit: number;
      };
    }
    | {
      readonly type: "keynum";
      readonly spec: {
        readonly keynumidx: number;
        readonly firstkey: number;
        readonly keystep: number;
      };
    }
    | { readonly type: "unknown" };
}

/** The reply of COMMAND INFO without the name and the subcommands. */
export type CommandInfo = readonly [
  arity: number,
  flags: Statuses,
  firstKey: number,
  lastKey: number,
  keyStep: number,
  aclCategories: Statuses,
  tips: { readonly "~": readonly string[] },
  keySpecs: { readonly "~": readonly KeySpec[] },
];

export interface CommandMetadata {
  readonly info: CommandInfo;
  /** The reply of COMMAND DOCS without the subcommands. */
  readonly docs: ReplyDataObject;
}

/** By full name, as "client|list". */
export type Metadata = Readonly<Record<string, CommandMetadata>>;
