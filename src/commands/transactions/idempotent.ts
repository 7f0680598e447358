import { assert } from "../../base/assert.ts";
import type { Bytes } from "../../base/bytes.ts";
import {
  IDEMPOTENCY_BYTES_MAX,
  IDEMPOTENCY_KEY_BYTES_MAX,
  IDEMPOTENCY_TTL_MAX_MS,
  REMEMBERED_REPLY_BYTES_MAX,
} from "../../constants.ts";
import { err, ErrorReply, type Reply, unknownOutcome } from "../../resp/reply.ts";
import { packReply, unpackReply } from "../../resp/reply_pack.ts";
import { encodedBytes } from "../../resp/reply_slices.ts";
import { SINCE } from "../../state_versions.ts";
import {
  fingerprint,
  type FingerprintedReply,
  type StoredReply,
} from "../../storage/metadata/idempotency.ts";
import type { Command, RunnableCommand } from "../command.ts";
import type { DataContext } from "../data_context.ts";
import { writeCommand } from "../define.ts";
import { runCommand } from "../run.ts";
import { errQuoting } from "../help.ts";
import { parseOffset } from "../parse.ts";
import { routeOf } from "../sharding/rules.ts";
import { traitsOf } from "../../storage/tenant_traits.ts";
import { SMALL_VALUE_BYTES } from "../../storage/meters/memory_meter.ts";

/** Finds the command for an argument list, or returns an error. */
type Resolve = (argv: readonly Bytes[]) => RunnableCommand | ErrorReply;

const NAME = "idempotent";

/**
 * IDEMPOTENT key ttl-ms command [arg ...]
 *
 * Runs a write command and stores its reply, also an error, for a time. The same key and command
 * then return that reply without any change, on every node and after a failover. Redis does not
 * have this command.
 */
export function idempotentCommand(resolve: Resolve): Command {
  return writeCommand(NAME, -4, (context, argv) => run(resolve, context, argv), {
    noScript: true,
    needsDisks: (argv) => {
      const command = resolve(argv.slice(3));
      if (command instanceof ErrorReply || command.name === NAME) return false;
      return command.needsDisks?.(argv.slice(3)) === true;
    },
    prepare: (argv, node, client) => {
      const inner = argv.slice(3);
      const command = resolve(inner);
      if (command instanceof ErrorReply || command.path !== "write") return argv;
      if (command.name === NAME || command.prepare === undefined) return argv;
      return [...argv.slice(0, 3), ...command.prepare(inner, node, client)];
    },
  });
}

function run(resolve: Resolve, context: DataContext, argv: readonly Bytes[]): Reply {
  const [, key, ttl, ...inner] = argv;
  const { idempotency } = context;
  assert(idempotency !== undefined, "it runs where the state is changed");
  const ttlMs = parseOffset(ttl);
  const refusal = validateKeyAndTtl(key, ttlMs) ?? validateCommand(resolve, inner);
  if (refusal !== undefined) return refusal;
  const { db, logTimeMs, tenantId } = context;
  const commandFingerprint = fingerprint(db, inner);
  const earlier = findReply(context, key);
  if (earlier !== undefined) {
    // A stored fingerprint may end with the command's slot.
    if (!earlier.fingerprint.startsWith(commandFingerprint)) return OTHER_COMMAND;
    const wasTooLong = earlier.reply === NOT_KEPT && context.version >= SINCE.forgottenReplyUnknown;
    context.ops.work.pressure.reportAllocation(earlier.reply.length);
    return wasTooLong ? unknownOutcome(NOT_KEPT_TEXT) : unpackReply(earlier.reply);
  }
  if (context.version >= SINCE.repliesAsData) {
    const bytesMax = IDEMPOTENCY_BYTES_MAX * traitsOf(tenantId).spaceShare;
    if (context.ops.replies.bytesOf(tenantId) >= bytesMax) return TENANT_FULL;
  } else if (idempotency.isFull) return FULL;
  else if (idempotency.isFullFor(tenantId)) return TENANT_FULL;
  const command = resolve(inner);
  assert(!(command instanceof ErrorReply) && command.path === "write", "it was looked at above");
  const reply = runCommand(context, command, inner);
  const packedReply = packForStorage(context, reply);
  // The reply migrates with the command's slot, or with every slot if the command has none.
  const route = context.version >= SINCE.shards ? routeOf(command, inner) : undefined;
  const slot = typeof route === "number" ? route : undefined;
  const { shards, applied } = context.ops;
  shards.noteChange(applied.index + 1, slot === undefined ? slot : shards.baseOf(tenantId) + slot);
  if (context.version >= SINCE.repliesAsData && packedReply.length > SMALL_VALUE_BYTES) {
    context.ops.work.memory.keep(packedReply.length);
  }
  storeReply(context, {
    tenant: tenantId,
    key,
    fingerprint: slot === undefined ? commandFingerprint : `${commandFingerprint} ${slot}`,
    dueAtMs: logTimeMs + ttlMs!,
    reply: packedReply,
  });
  return reply;
}

/**
 * The longest reply in RESP that `packForStorage` tries to store. RESP is less than four times as
 * long as the packed form, so a longer reply would exceed the limit anyway.
 */
const ENCODED_BYTES_MAX = 4 * REMEMBERED_REPLY_BYTES_MAX;

/** The text to store for a reply. Packing makes binary data up to six times as long. */
function packForStorage({ ops }: DataContext, reply: Reply): Bytes {
  if (encodedBytes(reply, 2, ENCODED_BYTES_MAX) > ENCODED_BYTES_MAX) return NOT_KEPT;
  const packed = packReply(reply);
  ops.work.pressure.reportAllocation(packed.length);
  return packed.length > REMEMBERED_REPLY_BYTES_MAX ? NOT_KEPT : packed;
}

/** Replies are in `ops.replies` from SINCE.repliesAsData on. Older ones are in `idempotency`. */
function findReply(context: DataContext, key: Bytes): FingerprintedReply | undefined {
  const { ops, idempotency, version, logTimeMs, tenantId } = context;
  const stored = version >= SINCE.repliesAsData ? ops.replies.find(tenantId, key) : undefined;
  if (stored !== undefined && stored.dueAtMs > logTimeMs) return stored;
  return idempotency!.find(key, logTimeMs, tenantId);
}

/** Stores a reply in place of any earlier one for its key. */
export function storeReply({ ops, idempotency, version }: DataContext, stored: StoredReply): void {
  const { tenant, key, fingerprint, dueAtMs, reply } = stored;
  if (version < SINCE.repliesAsData) {
    return idempotency!.add(key, fingerprint, dueAtMs, reply, tenant);
  }
  idempotency!.delete(tenant, key);
  ops.replies.put(stored);
}

function validateKeyAndTtl(key: Bytes, ttlMs: number | undefined): ErrorReply | undefined {
  if (key === "") return err("the idempotency key is empty");
  if (key.length > IDEMPOTENCY_KEY_BYTES_MAX) {
    return err(`the idempotency key is longer than ${IDEMPOTENCY_KEY_BYTES_MAX} bytes`);
  }
  if (ttlMs === undefined || ttlMs < 1 || ttlMs > IDEMPOTENCY_TTL_MAX_MS) {
    return err(`ttl-ms is not between 1 and ${IDEMPOTENCY_TTL_MAX_MS}`);
  }
  return undefined;
}

function validateCommand(resolve: Resolve, inner: readonly Bytes[]): ErrorReply | undefined {
  const command = resolve(inner);
  if (command instanceof ErrorReply) return command;
  if (command.path === "write" && command.name !== NAME) return undefined;
  return errQuoting(`'${command.name}' is not a write command: it needs no idempotency key`);
}

const OTHER_COMMAND = err("this idempotency key was used with another command");
const FULL = new ErrorReply(
  "BUSY Too many replies are remembered by idempotency key, the command was not carried out",
);
const TENANT_FULL = new ErrorReply(
  "BUSY This tenant has too many idempotency keys, the command was not carried out",
);
const NOT_KEPT_TEXT = "the command was carried out before, its reply was too long to remember";
/** The marker that is stored in place of a reply that is too long. */
const NOT_KEPT = packReply(err(NOT_KEPT_TEXT));
