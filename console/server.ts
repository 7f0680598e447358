import type {
  Argv,
  ConfigureRequest,
  VersionsRequest,
} from "../src/listeners/console/api_types.ts";
import { type Bytes, bytesOf, encode, textOf } from "./bytes.ts";
import { parseReplies, type Reply, ReplyError } from "./reply.ts";
import { Shared } from "./shared.ts";

export type { Argv };

/** The path prefix under which a proxy serves this node, such as "/kv"; "" without one. */
export const PREFIX: string = globalThis.location?.pathname.replace(/\/console\/?$/, "") ?? "";
/** The token's storage key. It has the prefix, because one origin may serve several clusters. */
const TOKEN = `balsa.token${PREFIX}`;
/** The status codes of a proxy whose node does not answer. */
const GATEWAY_ERRORS = [502, 504];

/** The server rejects the token. */
export class TokenError extends Error {}
/** The server does not answer. */
export class OfflineError extends Error {}

export const needsToken = new Shared(false);
/** While the node does not answer: the time of its last answer, in Unix milliseconds. */
export const offlineSince = new Shared<number | undefined>(undefined);
let answeredMs = Date.now();

/** The token is kept for the tab. */
export function setToken(token: string): void {
  sessionStorage.setItem(TOKEN, token);
}

function headers(more: Record<string, string> = {}): Record<string, string> {
  const token = sessionStorage.getItem(TOKEN) ?? "";
  const all = { "Balsa-Console": "page", ...more };
  return token === "" ? all : { ...all, "Authorization": `Bearer ${encode(token)}` };
}

function offline(): OfflineError {
  offlineSince.set(answeredMs);
  return new OfflineError("The node does not answer.");
}

/** Sends a request with the token. A signal that times out means that the node is offline. */
export async function ask(path: string, init: RequestInit = {}): Promise<Response> {
  let response;
  try {
    response = await fetch(location.origin + PREFIX + path, {
      ...init,
      headers: headers(init.headers as Record<string, string>),
    });
  } catch (error) {
    if (init.signal?.aborted && init.signal.reason?.name !== "TimeoutError") throw error;
    throw offline();
  }
  const isOfProxy = response.status === 503 && !isJson(response) &&
    !response.headers.has("balsa-node");
  if (isOfProxy || GATEWAY_ERRORS.includes(response.status)) throw offline();
  answeredMs = Date.now();
  offlineSince.set(undefined);
  if (response.status !== 401) return response;
  needsToken.set(true);
  throw new TokenError("Sign in");
}

function isJson(response: Response): boolean {
  return response.headers.get("content-type")?.startsWith("application/json") ?? false;
}

async function jsonOf<Value>(response: Response): Promise<Value> {
  const body = isJson(response) ? await response.json() : undefined;
  if (response.ok && body !== undefined) return body;
  throw new ReplyError(body?.error ?? `HTTP status ${response.status}`);
}

/** Requests a path of this node, and returns the JSON response. */
export async function askJson<Value>(path: string, signal?: AbortSignal): Promise<Value> {
  return jsonOf(await ask(path, { signal }));
}

/** Sends JSON, and returns the JSON of the answer. */
export async function sendJson<Value>(method: string, path: string, body?: object): Promise<Value> {
  return jsonOf(await ask(path, { method, body: JSON.stringify(body) }));
}

/** Posts URL-encoded form values, and returns the JSON response. */
export async function postForm<Value>(
  path: string,
  values: Readonly<Record<string, Bytes | undefined>>,
): Promise<Value> {
  const fields = Object.entries(values).flatMap(([name, value]) =>
    value === undefined ? [] : [`${name}=${percentEncode(value)}`]
  );
  return jsonOf(await ask(path, { method: "POST", body: fields.join("&") }));
}

function percentEncode(bytes: Bytes): string {
  return Array.from(
    bytes,
    (char) => `%${char.charCodeAt(0).toString(16).padStart(2, "0")}`,
  ).join("");
}

/** Without `db`, the node chooses the user's database. */
function post(
  name: string,
  request: object,
  db: number | undefined,
  sender: "page" | "prompt" = "page",
): Promise<Response> {
  const database: Record<string, string> = db === undefined ? {} : { "Balsa-Database": `${db}` };
  return ask(`/console/api/${name}`, {
    method: "POST",
    headers: { "Upstash-Response-Format": "resp2", "Balsa-Console": sender, ...database },
    body: JSON.stringify(request),
  });
}

/** A request to the console's API that is answered in JSON. */
export async function callForJson<Value>(
  name: string,
  request: object,
  db?: number,
): Promise<Value> {
  return jsonOf(await post(name, request, db));
}

/** A request to the console's API that is answered in RESP. A refusal is a single error. */
export async function call(name: string, request: object, db?: number): Promise<Reply[]> {
  return repliesOf(await post(name, request, db));
}

async function repliesOf(response: Response): Promise<Reply[]> {
  const body = await response.arrayBuffer().catch(() => Promise.reject(offline()));
  const data = bytesOf(new Uint8Array(body));
  if (response.headers.get("content-type") === "application/octet-stream") {
    return parseReplies(data);
  }
  const error = isJson(response) ? JSON.parse(textOf(data) ?? "{}").error : undefined;
  return [new ReplyError(error ?? `HTTP status ${response.status}`)];
}

/** Runs commands in order in a database. Errors are among the replies. */
export async function pipeline(commands: readonly Argv[], db?: number): Promise<Reply[]> {
  if (commands.length === 0) return [];
  const replies = await call("commands", { commands }, db);
  return replies.length < commands.length ? commands.map(() => replies[0]) : replies;
}

/** Runs commands in order. Throws the first error. */
export async function runAll(commands: readonly Argv[], db?: number): Promise<Reply[]> {
  const replies = await pipeline(commands, db);
  const error = replies.find((reply) => reply instanceof ReplyError);
  if (error !== undefined) throw error;
  return replies;
}

/** Runs one command. Throws its error. */
export async function run(argv: Argv, db?: number): Promise<Reply> {
  return (await runAll([argv], db))[0];
}

/**
 * Runs a command of the prompt, or a transaction, for which it returns what EXEC does. Unlike the
 * console's own commands, these appear in the slow log.
 */
export async function runTyped(
  commands: readonly Argv[],
  db: number,
  isAtomic: boolean,
): Promise<Reply> {
  const response = await post("commands", { commands, isAtomic }, db, "prompt");
  const replies = await repliesOf(response);
  const isRefused = replies.length === 1 && replies[0] instanceof ReplyError;
  return isAtomic && !isRefused ? replies : replies[0];
}

/** Reads the versions that a later write compares. Call it before reading the values to show. */
export async function versionsOf(request: VersionsRequest, db?: number): Promise<number[]> {
  const [reply] = await call("versions", request, db);
  if (reply instanceof ReplyError) throw reply;
  return reply as number[];
}

/** Changes a user or a setting. Returns null on a version conflict. Throws the command's error. */
export async function configure(request: ConfigureRequest): Promise<Reply> {
  const [reply] = await call("configure", request);
  if (reply instanceof ReplyError) throw reply;
  return reply;
}

/** Each member's reply; undefined for one that did not answer. */
export type NodeReplies = ReadonlyMap<number, Reply | undefined>;

/** Runs a diagnostic command on all members. Throws if the user may not run it. */
export async function runOnAllNodes(command: Argv): Promise<NodeReplies> {
  const [reply] = await call("nodes", { command });
  if (reply instanceof ReplyError) throw reply;
  const rows = reply as readonly (readonly [number, Bytes | null])[];
  return new Map(rows.map(([id, data]) => [id, data === null ? undefined : parseReplies(data)[0]]));
}

/** Calls `take` with each event of a stream until `signal` ends it. */
export async function follow(
  path: string,
  signal: AbortSignal,
  take: (data: string) => void,
): Promise<void> {
  const response = await ask(path, { signal });
  if (!response.ok || response.body === null) {
    throw new ReplyError((await response.json()).error ?? `status ${response.status}`);
  }
  let rest = "";
  for await (const piece of response.body.pipeThrough(new TextDecoderStream())) {
    const events = (rest + piece).split(/\r?\n\r?\n/);
    rest = events.pop() ?? "";
    for (const event of events) {
      const data = event.split(/\r?\n/).filter((line) => line.startsWith("data:"));
      if (data.length > 0) take(data.map((line) => line.slice(5).trimStart()).join("\n"));
    }
  }
}
