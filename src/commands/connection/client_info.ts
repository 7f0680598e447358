import type { Bytes } from "../../base/bytes.ts";
import type { ErrorReply } from "../../resp/reply.ts";
import { databaseNumber } from "../../storage/databases.ts";
import { errQuoting, quoted } from "../help.ts";
import type { ClientView } from "../client_view.ts";
import { fieldsetsBytes } from "../hashes/import.ts";
import { optionName } from "../parse.ts";

/** The types that CLIENT LIST and CLIENT KILL accept. No client of Balsa is "master". */
export type ClientType = "normal" | "pubsub" | "master" | "slave";

/** The client type of this name in any case, or Redis's error. */
export function parseClientType(name: Bytes): ClientType | ErrorReply {
  const type = optionName(name);
  if (type === "replica" || type === "slave") return "slave";
  if (type === "normal" || type === "pubsub" || type === "master") return type;
  return errQuoting(`Unknown client type '${quoted(name)}'`);
}

/** The current request. Redis counts it in its client's query buffer. */
interface Request {
  readonly client: ClientView;
  readonly argv: readonly Bytes[];
}

/** Size of the request in bytes, if it was sent as a RESP array. */
function respBytesOf(argv: readonly Bytes[]): number {
  const headerBytes = (number: number) => String(number).length + 3;
  const bulkBytes = ({ length }: Bytes) => headerBytes(length) + length + 2;
  return argv.reduce((sum, each) => sum + bulkBytes(each), headerBytes(argv.length));
}

/** Returns how long the client has been connected. */
export function ageSecondsOf({ createdAtMs }: ClientView, nowMs: number): number {
  return Math.max(0, Math.floor((nowMs - createdAtMs) / 1000));
}

/** Returns how long ago the client's last command was. */
export function idleSecondsOf({ lastActiveMs }: ClientView, nowMs: number): number {
  return Math.max(0, Math.floor((nowMs - lastActiveMs) / 1000));
}

/** Returns the letters that CLIENT LIST shows as the client's flags. */
export function flagsOf(client: ClientView): string {
  let flags = "";
  if (client.monitor !== undefined) flags += "O";
  if (client.type === "pubsub") flags += "P";
  if (client.type === "slave") flags += "S";
  if (client.transaction !== undefined) flags += "x";
  if (client.blocked !== undefined) flags += "b";
  if (client.tracking !== undefined) flags += "t";
  if (client.tracking?.isBroken) flags += "R";
  if (client.tracking?.bcast) flags += "B";
  if (client.watches?.isDirty) flags += "d";
  if (client.isReadOnly) flags += "r";
  if (client.noEvict) flags += "e";
  if (client.noTouch) flags += "T";
  return flags || "N";
}

/** The approximate memory of a key, channel or prefix that a client holds, besides its bytes. */
const NAME_BYTES = 64;

/** The memory of an idle connection. */
export const CLIENT_BYTES = 4096;

/**
 * The memory that a client takes: itself, its buffers, the commands since MULTI, and the names that
 * it watches, tracks or is subscribed to.
 */
export function memoryOf(client: ClientView): number {
  const { queryBufferBytes, outputBufferBytes, transaction, subscription, tracking } = client;
  let bytes = CLIENT_BYTES + queryBufferBytes + outputBufferBytes + (transaction?.bytes ?? 0);
  const add = (name: Bytes) => bytes += name.length + NAME_BYTES;
  for (const { key } of client.watches?.keys ?? []) add(key);
  for (const space of ["channel", "pattern", "shard"] as const) {
    subscription?.names(space).forEach(add);
  }
  tracking?.prefixes.forEach(add);
  if (client.fieldsets.size > 0) bytes += fieldsetsBytes(client.fieldsets);
  return bytes;
}

/**
 * Returns a line of CLIENT LIST without line end, in Redis 8.8's format. Sizes of buffers that only
 * Redis has are 0, and fd is -1, as there is no file descriptor.
 */
export function clientInfoLine(client: ClientView, nowMs: number, request?: Request): Bytes {
  const argv = request?.client === client ? request.argv : [];
  const requestBytes = argv.length > 0 ? respBytesOf(argv) : 0;
  const argvBytes = argv.reduce((sum, arg) => sum + arg.length, 0);
  const queryBytes = client.queryBufferBytes + requestBytes;
  const { traffic, subscription, transaction, watches, tracking } = client;
  const omem = client.outputBufferBytes;
  return `id=${client.id} addr=${client.remoteAddress} laddr=${client.localAddress} fd=-1` +
    ` name=${client.name} age=${ageSecondsOf(client, nowMs)} idle=${idleSecondsOf(client, nowMs)}` +
    ` flags=${flagsOf(client)} db=${databaseNumber(client.db)}` +
    ` sub=${subscription?.count("channel") ?? 0} psub=${subscription?.count("pattern") ?? 0}` +
    ` ssub=${subscription?.count("shard") ?? 0} multi=${transaction?.commands.length ?? -1}` +
    ` watch=${watches?.keys.length ?? 0} qbuf=${queryBytes} qbuf-free=0 argv-mem=${argvBytes}` +
    ` multi-mem=${transaction?.bytes ?? 0} rbs=0 rbp=0` +
    ` obl=0 oll=${omem > 0 ? 1 : 0} omem=${omem} omem-shared=0 omem-unshared=0` +
    ` tot-mem=${requestBytes + memoryOf(client)} events=r cmd=${client.lastCommand}` +
    ` user=${client.user} redir=${tracking?.redirect ?? -1} resp=${client.protocol}` +
    ` lib-name=${client.libName} lib-ver=${client.libVersion} io-thread=0` +
    ` tot-net-in=${traffic.bytesIn} tot-net-out=${traffic.bytesOut} tot-cmds=${traffic.commands}` +
    ` read-events=${traffic.reads} avg-pipeline-len-sum=${traffic.requests}` +
    ` avg-pipeline-len-cnt=${traffic.readsWithRequests}` +
    (client.tenant.name === "" ? "" : ` tenant=${client.tenant.name}`);
}
