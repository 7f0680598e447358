import { type Bytes, utf8Decode } from "../../base/bytes.ts";
import { DATABASE_COUNT } from "../../constants.ts";
import type { HttpResponse } from "../http/protocol/response.ts";
import { queryArguments } from "../http/arguments.ts";
import type { Access } from "../http/auth.ts";
import type { HttpResponses } from "../http/response.ts";
import { HttpProblem } from "../http/types.ts";
import type { KeyRestores } from "./restore_types.ts";

const FIND = "/backups/restore";
const WRITE = "/backups/restore/write";
const CANCEL = "/backups/restore/cancel";

/** The pages of a restore of keys, with the parameters that each takes. */
const PARAMETERS: Readonly<Record<string, readonly string[]>> = {
  [FIND]: ["key", "at", "db", "cluster", "chain"],
  [WRITE]: ["id", "existing"],
  [CANCEL]: ["id"],
};
export const RESTORE_PAGES = Object.keys(PARAMETERS);

/** The methods of a page. */
export function restoreMethods(page: string): string {
  return page === FIND ? "GET, HEAD, POST, OPTIONS" : "POST, OPTIONS";
}

/** Answers the requests about a restore of keys. */
export class RestorePage {
  readonly #restores: KeyRestores | undefined;
  readonly #responses: HttpResponses;

  constructor(restores: KeyRestores | undefined, responses: HttpResponses) {
    this.#restores = restores;
    this.#responses = responses;
  }

  /** GET reports the state. */
  state(): HttpResponse {
    if (this.#restores === undefined) return this.#responses.problem(NO_BACKUPS);
    return this.#responses.text(JSON.stringify(this.#restores.state));
  }

  /** POST takes its parameters from the query or, as forms send them, from the body. */
  post(page: string, parameters: Bytes, access: () => Access): HttpResponse {
    const restores = this.#restores;
    if (restores === undefined) return this.#responses.problem(NO_BACKUPS);
    const given = parametersOf(parameters, PARAMETERS[page]);
    const problem = given instanceof HttpProblem ? given : ask(restores, page, given, access);
    return problem === undefined ? this.state() : this.#responses.problem(problem);
  }
}

function ask(
  restores: KeyRestores,
  page: string,
  given: ReadonlyMap<string, Bytes>,
  access: () => Access,
): HttpProblem | undefined {
  const textOf = (name: string) => {
    const value = given.get(name) ?? "";
    return value === "" ? undefined : utf8Decode(value);
  };
  if (page !== FIND) {
    const id = textOf("id");
    if (id === undefined) return NO_ID;
    if (page === CANCEL) return restores.cancel(id);
    const existing = textOf("existing") ?? "keep";
    if (existing !== "keep" && existing !== "replace" && existing !== "unchanged") {
      return WRONG_EXISTING;
    }
    return restores.write(id, existing, access);
  }
  const key = given.get("key") ?? "";
  if (key === "") return NO_KEY;
  const db = textOf("db");
  if (db !== undefined && !(/^\d{1,9}$/.test(db) && Number(db) < DATABASE_COUNT)) return WRONG_DB;
  const cluster = textOf("cluster");
  if (cluster !== undefined && !/^[0-9a-f]+$/.test(cluster)) return WRONG_CLUSTER;
  const chain = textOf("chain");
  if (chain !== undefined && !/^\d{1,9}$/.test(chain)) return WRONG_CHAIN;
  const choice = {
    key,
    at: textOf("at"),
    cluster,
    db: db === undefined ? undefined : Number(db),
    ...chain !== undefined && { chain: Number(chain) },
  };
  return restores.find(choice, access);
}

/** The parameters by name. Each has a value, is known, and is there once. */
function parametersOf(text: Bytes, known: readonly string[]): Map<string, Bytes> | HttpProblem {
  const given = new Map<string, Bytes>();
  for (const pair of text.split("&")) {
    const words = queryArguments(pair);
    if (words instanceof HttpProblem) return words;
    if (words.length === 0) continue;
    const [name, value = ""] = words;
    if (!known.includes(name)) {
      const shown = JSON.stringify(utf8Decode(name));
      return new HttpProblem(400, `ERR unknown parameter ${shown}: ${known.join(", ")}`);
    }
    if (given.has(name)) return new HttpProblem(400, `ERR ${name} is given twice`);
    given.set(name, value);
  }
  return given;
}

const NO_BACKUPS = new HttpProblem(404, "ERR this node keeps no backups: see --backup-to");
const NO_ID = new HttpProblem(400, "ERR id is missing: GET /backups/restore returns it");
const NO_KEY = new HttpProblem(400, "ERR key is missing: a pattern, as for KEYS");
const WRONG_EXISTING = new HttpProblem(400, "ERR existing is keep or replace, or unchanged");
const WRONG_DB = new HttpProblem(400, `ERR db is a number from 0 to ${DATABASE_COUNT - 1}`);
const WRONG_CHAIN = new HttpProblem(400, "ERR chain is a number, as GET /backups shows it");
const WRONG_CLUSTER = new HttpProblem(400, "ERR cluster is the beginning of a cluster's id");
