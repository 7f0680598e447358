import { utf8Decode } from "../../base/bytes.ts";
import type { MigrateRequest } from "../../commands/local_context.ts";
import { MigrationConnection } from "./connection.ts";

/** As in Redis: how many idle connections are kept, and for how long. */
const IDLE_MAX = 64;
const IDLE_MS = 10_000;

type Target = Pick<MigrateRequest, "host" | "port" | "credentials" | "timeoutMs">;

/** The connections to target servers of MIGRATE. Idle ones are kept for a while. */
export class MigrationConnections {
  /** By host, port and credentials, so that a login is never reused with other credentials. */
  readonly #idle = new Map<string, MigrationConnection>();
  readonly #open = new Set<MigrationConnection>();

  get idleCount(): number {
    return this.#idle.size;
  }

  /** Returns an idle connection to the target, if there is one. */
  takeIdle(target: Target): MigrationConnection | undefined {
    const name = nameOf(target);
    const connection = this.#idle.get(name);
    this.#idle.delete(name);
    connection?.wake();
    return connection;
  }

  /** Opens a new connection; undefined if that fails. */
  async open({ host, port, timeoutMs }: Target): Promise<MigrationConnection | undefined> {
    const number = /^\d{1,5}$/.test(port) ? Number(port) : 0;
    if (host === "" || host.includes("\0") || number === 0 || number > 65535) return undefined;
    const connection = await MigrationConnection.open(utf8Decode(host), number, timeoutMs);
    if (connection === undefined) return undefined;
    this.#open.add(connection);
    connection.onClose = () => this.#open.delete(connection);
    return connection;
  }

  /** Keeps a connection that is idle now. */
  give(target: Target, connection: MigrationConnection): void {
    if (connection.isClosed) return;
    const name = nameOf(target);
    if (this.#idle.has(name) || this.#idle.size >= IDLE_MAX) return connection.close();
    this.#idle.set(name, connection);
    connection.onClose = () => {
      this.#open.delete(connection);
      if (this.#idle.get(name) === connection) this.#idle.delete(name);
    };
    connection.rest(IDLE_MS);
  }

  closeAll(): void {
    for (const connection of [...this.#open]) connection.close();
  }
}

function nameOf({ host, port, credentials }: Target): string {
  return JSON.stringify([host, port, ...credentials]);
}
