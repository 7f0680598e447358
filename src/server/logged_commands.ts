import { REPLACE_USERS, USERS_NAME } from "../commands/acl/replace.ts";
import { SET_TOKEN_KEY, TOKEN_KEY_NAME } from "../commands/acl/rest_token.ts";
import type { DataCommand } from "../commands/command.ts";
import { CHANGE_SETTINGS, SETTINGS_NAME } from "../commands/config/change.ts";
import { CHANGE_TENANT, CHANGE_TENANT_NAME } from "../commands/tenant_admin/change.ts";
import { err, ErrorReply } from "../resp/reply.ts";
import { resolveWaiting } from "./features/blocked_clients/waiting_commands.ts";
import { RAISE, RAISE_NAME } from "./cluster/state_versions.ts";
import { EVICT, EVICT_NAME } from "./features/eviction/evict_command.ts";
import { SOURCE, SOURCE_NAME } from "./features/replication/source_command.ts";
import { STREAM, STREAM_NAME } from "./features/replication/stream_command.ts";
import { SHARD_NAME, SHARD_STEP } from "./features/shards/shard_command.ts";
import { RETIME, RETIME_NAME } from "./writes/late_keys.ts";
import { DELETE_MOVED, MOVED_NAME } from "./writes/moved_key.ts";
import { AS_NAME, COUNTS_NAME, FULL_NAME, resolveWrapped } from "./entries/run_as.ts";
import { EXEC_NAME, resolveTransaction } from "./writes/transaction_entry.ts";

const NOT_A_DATA_COMMAND = err("not a data command");

/**
 * Whether a logged command is a step of replication from or to Redis. Such a step runs in a
 * database of its tenant, but outside the tenant's `max-work`: the source has already accepted its
 * commands, so a refusal would end the replication.
 */
export function isReplicationStep([name]: readonly string[]): boolean {
  return name === SOURCE_NAME || name === STREAM_NAME;
}

/** Resolves the arguments of a logged command, from a client or from a node itself. */
export function resolveLogged(argv: readonly string[]): DataCommand | ErrorReply {
  // The names of internal commands and of wrappers begin with a zero byte.
  if (argv[0].charCodeAt(0) === 0) {
    if (argv[0] === EXEC_NAME) return resolveTransaction(argv);
    if (argv[0] === MOVED_NAME) return DELETE_MOVED;
    if (argv[0] === RAISE_NAME) return RAISE;
    if (argv[0] === EVICT_NAME) return EVICT;
    if (argv[0] === RETIME_NAME) return RETIME;
    if (argv[0] === SETTINGS_NAME) return CHANGE_SETTINGS;
    if (argv[0] === USERS_NAME) return REPLACE_USERS;
    if (argv[0] === TOKEN_KEY_NAME) return SET_TOKEN_KEY;
    if (argv[0] === CHANGE_TENANT_NAME) return CHANGE_TENANT;
    if (argv[0] === SHARD_NAME) return SHARD_STEP;
    if (argv[0] === SOURCE_NAME) return SOURCE;
    if (argv[0] === STREAM_NAME) return STREAM;
    if (argv[0] !== AS_NAME && argv[0] !== FULL_NAME && argv[0] !== COUNTS_NAME) {
      return resolveWaiting(argv[0]) ?? NOT_A_DATA_COMMAND;
    }
  }
  const command = resolveWrapped(argv);
  if (command instanceof ErrorReply) return command;
  return command.path === "local" ? NOT_A_DATA_COMMAND : command;
}
