import { UsageError } from "../usage_error.ts";

/** The parts of a server URI; missing parts are undefined. */
export interface ServerUri {
  readonly host?: string;
  readonly port?: number;
  readonly socket?: string;
  readonly user?: string;
  readonly password?: string;
  readonly db?: number;
  /** `rediss:`. */
  readonly isSecure: boolean;
}

const URI =
  /^rediss?:\/\/(?:(?:([^:@/]*):)?([^@/]*)@)?(\[[^\]]+\]|[^:/?#]*)(?::(\d{1,5}))?(?:\/(\d*))?$/i;
const SOCKET_URI = /^unix:\/\/(?:(?:([^:@/]*):)?([^@/]*)@)?(\/[^?#]+)(?:\?db=(\d+))?$/i;
const FORMS =
  "redis[s]://[[USER:]PASSWORD@]HOST[:PORT][/DB] or unix://[[USER:]PASSWORD@]/PATH[?db=DB]";

/** Parses a URI in one of the `FORMS`. Throws UsageError. */
export function parseServerUri(text: string): ServerUri {
  const local = SOCKET_URI.exec(text);
  if (local !== null) {
    const [, user, password, path, db] = local;
    return { socket: decoded(path), isSecure: false, ...loginOf(user, password, db) };
  }
  const match = URI.exec(text);
  if (match === null) throw new UsageError(`--uri: must be ${FORMS}`);
  const [, user, password, host, port, db] = match;
  return {
    host: host === "" ? undefined : host.replace(/^\[|\]$/g, ""),
    port: port === undefined ? undefined : Number(port),
    isSecure: /^rediss:/i.test(text),
    ...loginOf(user, password, db),
  };
}

function loginOf(
  user?: string,
  password?: string,
  db?: string,
): Pick<ServerUri, "user" | "password" | "db"> {
  return {
    user: user === undefined ? undefined : decoded(user),
    password: password === undefined ? undefined : decoded(password),
    db: db ? Number(db) : undefined,
  };
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw new UsageError("--uri: malformed percent-encoding");
  }
}
