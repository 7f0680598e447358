import { Hono } from "hono";
import type { Bytes } from "../../base/bytes.ts";
import type { CopyFormat } from "../../commands/server/cluster_view.ts";
import { ErrorReply } from "../../resp/reply.ts";
import { DATA_DOWNLOADED } from "../../server/clients/audit_log.ts";
import type { HttpParts } from "../http_parts.ts";
import { queryArguments } from "./arguments.ts";
import { type HttpEnv, orRefuse, Refused, send, sendJson } from "./context.ts";
import { backupBody } from "./reply_body.ts";
import { BINARY_TYPE } from "./response.ts";
import { HttpProblem, NO_BACKUPS, NOT_STARTED } from "./types.ts";
import { BACKUP_COMMAND } from "./route_access.ts";

/**
 * `GET /backup` sends a copy of this node's data, with all that was written before the request.
 * `GET /backups` reports what can be restored from the location of the continuous backup.
 */
export function backupRoutes({ executor, senders, responses, counts }: HttpParts): Hono<HttpEnv> {
  return new Hono<HttpEnv>()
    .get("/backup", async (c) => {
      const format = orRefuse(formatOf(c.get("target").query));
      if (executor.state().isSharded) throw new Refused(NOT_WITH_SHARDS);
      if (c.req.method === "HEAD") return c.body(null, 200, { "Content-Type": BINARY_TYPE });
      // A dummy read waits for earlier writes. Only the request's own header can weaken its level.
      const { consistency } = c.get("sender").requestOptions;
      const chosenLevel = c.req.header("balsa-consistency") ? consistency : undefined;
      const { replies: [read] } = await executor.execute([["EXISTS", ""]], {
        consistency: chosenLevel ?? "linearizable",
      });
      if (read instanceof ErrorReply && chosenLevel !== "stale") {
        throw new Refused(staleCopyProblem(read));
      }
      const sender = orRefuse(senders.renew(c.get("sender")));
      orRefuse(senders.checkAndAudit(sender, BACKUP_COMMAND));
      const copies = orRefuse(executor.copies ?? NOT_STARTED);
      const copy = await copies.open(format);
      if (!copy.ok) throw new Refused(new HttpProblem(503, `ERR no backup: ${copy.error}`));
      executor.audit.record(DATA_DOWNLOADED, sender.client, { route: "/backup", format });
      const body = backupBody(
        copies,
        copy,
        (bytes) => counts.bytesOut += bytes,
        () => senders.refusal(sender.accessNow(), BACKUP_COMMAND) === undefined,
      );
      const response = responses.stream(body, BINARY_TYPE, { index: copy.index, position: 0 });
      const disposition = `attachment; filename="balsa-${copy.index}.${format}"`;
      return send(c, response.with({ "Content-Disposition": disposition }));
    })
    .get("/backups", async (c) => {
      const found = orRefuse(await executor.backups() ?? NO_BACKUPS);
      if ("json" in found) return sendJson(c, found.json);
      throw new Refused(new HttpProblem(503, `ERR the backups cannot be read: ${found.error}`));
    });
}

/** What `?format=` asks for. */
function formatOf(query: Bytes): CopyFormat | HttpProblem {
  const args = queryArguments(query);
  if (args instanceof HttpProblem || !args.includes("format")) return "backup";
  const format = args[args.indexOf("format") + 1];
  return format === "backup" || format === "rdb" ? format : UNKNOWN_FORMAT;
}

function staleCopyProblem({ text }: ErrorReply): HttpProblem {
  return new HttpProblem(
    503,
    `ERR no backup: the latest writes may be missing (${text}). ` +
      "The header Balsa-Consistency: stale accepts that",
  );
}

const NOT_WITH_SHARDS = new HttpProblem(
  409,
  "ERR This file would cover only one of several shards: use balsa backup or balsa export",
);
const UNKNOWN_FORMAT = new HttpProblem(400, "ERR the format of a backup is backup or rdb");
