import { ErrorReply, type Reply } from "../../src/resp/reply.ts";
import { AnswerError } from "../admin/cluster_client.ts";
import { ConnectionError, type RespClient } from "../client/resp_client.ts";
import { authRequest, type Listener, listenerName, openClient } from "../client/server_address.ts";

export interface EndpointOptions extends Listener {
  readonly password?: string;
  readonly user?: string;
  readonly durability?: string;
}

/** How long no writes are sent to a node that refused one as a replica. */
const READ_ONLY_MS = 1000;
/** How long an address is not used after it failed to answer. The time grows with each failure. */
const BACKOFF_MS_MIN = 20;
const BACKOFF_MS_MAX = 1000;
const SIGN_IN_TIMEOUT_MS = 3000;

/** An address of the store, with its state. All clients share it. */
export class Endpoint {
  readonly options: EndpointOptions;
  /** The number of commands that wait for a reply. */
  pendingCommands = 0;
  /**
   * Whether the address has never answered, or failed its last request. While this is set, only one
   * client at a time tries it, with a backoff.
   */
  #isSuspect = true;
  #backoffMs = BACKOFF_MS_MIN;
  #backoffUntilMs = 0;
  #readOnlyUntilMs = 0;

  constructor(options: EndpointOptions) {
    this.options = options;
  }

  get name(): string {
    return listenerName(this.options);
  }

  /** Whether a client should send a request to this address. */
  isUsable(isRead: boolean): boolean {
    const nowMs = performance.now();
    if (this.#isSuspect && (this.pendingCommands > 0 || nowMs < this.#backoffUntilMs)) return false;
    return isRead || nowMs >= this.#readOnlyUntilMs;
  }

  markAnswered(): void {
    this.#isSuspect = false;
    this.#backoffMs = BACKOFF_MS_MIN;
  }

  markSilent(): void {
    this.#isSuspect = true;
    this.#backoffUntilMs = performance.now() + this.#backoffMs;
    this.#backoffMs = Math.min(this.#backoffMs * 2, BACKOFF_MS_MAX);
  }

  markReadOnly(): void {
    this.#readOnlyUntilMs = performance.now() + READ_ONLY_MS;
  }
}

/** The connections of one client: one for each address, opened on first use. */
export class Connections {
  readonly #byEndpoint = new Map<Endpoint, Promise<RespClient>>();

  /** Returns an authenticated connection. Throws ConnectionError or AnswerError. */
  to(endpoint: Endpoint): Promise<RespClient> {
    const known = this.#byEndpoint.get(endpoint);
    if (known !== undefined) return known;
    const opening = connect(endpoint.options);
    this.#byEndpoint.set(endpoint, opening);
    const remove = (): void => {
      if (this.#byEndpoint.get(endpoint) === opening) this.#byEndpoint.delete(endpoint);
    };
    opening.then((client) => client.closed.then(remove), remove);
    return opening;
  }

  /** Closes all connections. Pending calls fail with a ConnectionError. */
  close(): void {
    for (const opening of this.#byEndpoint.values()) {
      opening.then((client) => client.close(), () => {});
    }
  }
}

async function connect(options: EndpointOptions): Promise<RespClient> {
  const { password, user, durability } = options;
  const client = await openClient(options);
  const requests: string[][] = [];
  if (password) requests.push(authRequest(user, password));
  if (durability !== undefined) requests.push(["CLIENT", "DURABILITY", durability]);
  for (const args of requests) {
    const reply = await callWithin(client, args, SIGN_IN_TIMEOUT_MS);
    if (reply === undefined) throw new ConnectionError(`No answer from ${listenerName(options)}`);
    if (!(reply instanceof ErrorReply)) continue;
    client.close();
    throw new AnswerError(reply.text);
  }
  return client;
}

/** Returns the reply. If it does not come in time, closes the connection and returns undefined. */
export async function callWithin(
  client: RespClient,
  argv: readonly string[],
  timeoutMs: number,
): Promise<Reply | undefined> {
  const timer = setTimeout(() => client.close(), timeoutMs);
  try {
    return await client.call(...argv);
  } catch (error) {
    if (!(error instanceof ConnectionError)) throw error;
    return undefined;
  } finally {
    clearTimeout(timer);
  }
}
