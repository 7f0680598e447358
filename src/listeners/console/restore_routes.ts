import { Hono } from "hono";
import { type Bytes, fromUint8Array, utf8Decode } from "../../base/bytes.ts";
import { queryArguments } from "../http/arguments.ts";
import type { Access } from "../http/auth.ts";
import { type HttpEnv, orRefuse, Refused } from "../http/context.ts";
import { UNAUTHORIZED } from "../http/senders.ts";
import { HttpProblem, NO_BACKUPS } from "../http/types.ts";
import { BACKUP_COMMAND } from "../http/route_access.ts";
import type { HttpParts } from "../http_parts.ts";
import type { KeyRestores } from "./restore_state.ts";

const FIND = "/backups/restore";
const WRITE = "/backups/restore/write";
const CANCEL = "/backups/restore/cancel";
const PARAMETERS_BYTES_MAX = 1024 * 1024;

/** The routes of a key restore, with the parameters that each accepts. */
const PARAMETERS: Readonly<Record<string, readonly string[]>> = {
  [FIND]: ["key", "at", "db", "cluster", "chain"],
  [WRITE]: ["id", "existing"],
  [CANCEL]: ["id"],
};

/** The audit log event of each route. */
const AUDIT_EVENTS: Readonly<Record<string, string>> = {
  [FIND]: "restore previewed",
  [WRITE]: "restore started",
  [CANCEL]: "restore cancelled",
};

/**
 * A restore of keys, for users who may make a backup and write keys. GET reports its state. POST
 * takes its parameters from the query or, as forms send them, from the body. `restores` is
 * undefined where restores cannot run.
 */
export function restoreRoutes(
  { executor, senders, bodies }: HttpParts,
  restores: KeyRestores | undefined,
): Hono<HttpEnv> {
  return new Hono<HttpEnv>()
    .get(FIND, (c) => c.json(orRefuse(restores ?? NO_BACKUPS).state))
    .on("POST", [FIND, WRITE, CANCEL], async (c) => {
      const { incoming, target, sender } = c.var;
      const body = orRefuse(await bodies.read(incoming.body));
      if (c.req.path === WRITE) orRefuse(await senders.confirm(sender));
      // A restore continues after the response, so it rechecks the permissions as it runs.
      const access = (): Access => {
        const current = sender.accessNow();
        return senders.refusal(current, BACKUP_COMMAND) === undefined ? current : "none";
      };
      if (access() === "none") throw new Refused(UNAUTHORIZED);
      if (restores === undefined) throw new Refused(NO_BACKUPS);
      const route = c.req.path;
      const parameters = orRefuse(
        parseParameters(`${target.query}&${fromUint8Array(body)}`, PARAMETERS[route]),
      );
      orRefuse(databaseProblem(parameters.get("db") ?? "", senders.databaseCount(sender.access)));
      orRefuse(runRoute(restores, route, parameters, access));
      executor.audit.record(AUDIT_EVENTS[route], sender.client, { route });
      return c.json(restores.state);
    });
}

function runRoute(
  restores: KeyRestores,
  route: string,
  parameters: ReadonlyMap<string, Bytes>,
  access: () => Access,
): HttpProblem | undefined {
  const textOf = (name: string) => {
    const value = parameters.get(name) ?? "";
    return value === "" ? undefined : utf8Decode(value);
  };
  if (route !== FIND) {
    const id = textOf("id");
    if (id === undefined) return NO_ID;
    if (route === CANCEL) return restores.cancel(id);
    const existing = textOf("existing") ?? "keep";
    if (existing !== "keep" && existing !== "replace" && existing !== "unchanged") {
      return WRONG_EXISTING;
    }
    return restores.write(id, existing, access);
  }
  const key = parameters.get("key") ?? "";
  if (key === "") return NO_KEY;
  const db = textOf("db");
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

/** The empty text stands for all databases. */
function databaseProblem(db: Bytes, count: number): HttpProblem | undefined {
  if (/^\d{0,9}$/.test(db) && Number(db) < count) return undefined;
  return new HttpProblem(400, `ERR db is a number from 0 to ${count - 1}`);
}

/** Parses the parameters by name. Unknown and repeated parameters are errors. */
function parseParameters(text: Bytes, known: readonly string[]): Map<string, Bytes> | HttpProblem {
  if (text.length > PARAMETERS_BYTES_MAX) {
    return new HttpProblem(413, `ERR parameters may have at most ${PARAMETERS_BYTES_MAX} bytes`);
  }
  const parameters = new Map<string, Bytes>();
  for (const pair of text.split("&")) {
    const args = queryArguments(pair);
    if (args instanceof HttpProblem) return args;
    if (args.length === 0) continue;
    const [name, value = ""] = args;
    if (!known.includes(name)) {
      const shown = JSON.stringify(utf8Decode(name));
      return new HttpProblem(400, `ERR unknown parameter ${shown}: ${known.join(", ")}`);
    }
    if (parameters.has(name)) return new HttpProblem(400, `ERR ${name} is given twice`);
    parameters.set(name, value);
  }
  return parameters;
}

const NO_ID = new HttpProblem(400, "ERR id is missing: GET /backups/restore returns it");
const NO_KEY = new HttpProblem(400, "ERR key is missing: a pattern, as for KEYS");
const WRONG_EXISTING = new HttpProblem(400, "ERR existing is keep or replace, or unchanged");
const WRONG_CHAIN = new HttpProblem(400, "ERR chain is a number, as GET /backups shows it");
const WRONG_CLUSTER = new HttpProblem(400, "ERR cluster is the beginning of a cluster's id");
