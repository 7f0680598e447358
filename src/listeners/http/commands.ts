import type { Bytes } from "../../base/bytes.ts";
import { findCommand, resolve } from "../../commands/table.ts";
import { err, ErrorReply, type Reply, TransactionReply } from "../../resp/reply.ts";
import { type Access, senderTenant } from "./auth.ts";
import type { HttpResponse } from "./protocol/response.ts";
import type { ReplyFormat, RequestOptions } from "./request_options.ts";
import type { HttpResponses } from "./response.ts";
import type { Sender, Senders } from "./senders.ts";
import type { ExecuteOptions } from "./types.ts";

/** Runs the commands of a request and creates the response. */
export class HttpCommands {
  readonly #senders: Senders;
  readonly #responses: HttpResponses;

  constructor(senders: Senders, responses: HttpResponses) {
    this.#senders = senders;
    this.#responses = responses;
  }

  /** Runs one command. `explain` may add to its error. */
  runOne(
    argv: readonly Bytes[],
    sender: Sender,
    explain?: (reply: Reply, argv: readonly Bytes[]) => Reply,
  ): HttpResponse | Promise<HttpResponse> {
    const { requestOptions } = sender;
    const refused = this.#refusal(argv, sender);
    if (refused !== undefined) return this.#responses.reply(refused, requestOptions.format);
    const command = withIdempotency(argv, requestOptions, /* suffix */ "");
    const outcome = this.#senders.execute(sender, [command], executeOptions(sender));
    return outcome.then(({ replies, position }) => {
      const reply = explain?.(replies[0], argv) ?? replies[0];
      return this.#responses.reply(reply, requestOptions.format, position);
    });
  }

  /** Runs one command for a route that makes its own response. */
  async runForReply(argv: readonly Bytes[], sender: Sender): Promise<Reply> {
    return this.#refusal(argv, sender) ??
      (await this.#senders.execute(sender, [argv], executeOptions(sender))).replies[0];
  }

  /** Runs several commands in order. A refused command gets an error in its place. */
  pipeline(
    commands: readonly (readonly Bytes[])[],
    sender: Sender,
  ): Promise<HttpResponse> {
    const { requestOptions } = sender;
    const refusals = new Map<number, ErrorReply>();
    const allowed: (readonly Bytes[])[] = [];
    for (let at = 0; at < commands.length; at++) {
      const refusal = this.#refusal(commands[at], sender);
      // Each command has its own key, derived from the request's key.
      if (refusal === undefined) {
        allowed.push(withIdempotency(commands[at], requestOptions, `\0${at}`));
      } else refusals.set(at, refusal);
    }
    return this.#senders.execute(sender, allowed, executeOptions(sender)).then(
      ({ replies, position }) => {
        let next = 0;
        const allReplies = refusals.size === 0
          ? replies
          : commands.map((_, at) => refusals.get(at) ?? replies[next++]);
        return this.#responses.batch(allReplies, requestOptions.format, position);
      },
    );
  }

  /**
   * Runs the commands as a transaction. The response has the format of `/pipeline`. If the
   * transaction was discarded, it is the error that caused this.
   */
  async transaction(
    commands: readonly (readonly Bytes[])[],
    sender: Sender,
    format?: ReplyFormat,
  ): Promise<HttpResponse> {
    const { requestOptions } = sender;
    format ??= requestOptions.format === "resp2" ? "json" : requestOptions.format;
    for (const argv of commands) {
      const refused = this.#refusal(argv, sender);
      if (refused !== undefined) return this.#responses.reply(refused, format);
    }
    // Each write has its own key. All are stored in one log entry, or none.
    const queue = commands.map((argv, at) => withIdempotency(argv, requestOptions, `\0${at}`));
    const batch = [["MULTI"], ...queue, ["EXEC"]];
    const { replies, position } = await this.#senders.execute(
      sender,
      batch,
      executeOptions(sender),
    );
    const execReply = replies[replies.length - 1];
    if (execReply instanceof TransactionReply) {
      return this.#responses.batch(execReply.replies, format, position);
    }
    const cause = replies.find((reply) => reply instanceof ErrorReply) ?? execReply;
    return this.#responses.reply(cause, format, position);
  }

  /**
   * The error for a command that is unavailable over HTTP, or forbidden for a read-only token. The
   * server makes all other checks when it runs the command.
   */
  #refusal(argv: readonly Bytes[], sender: Sender): ErrorReply | undefined {
    return refusedOverHttp(argv) ??
      (sender.client.hasReadOnlyToken ? this.#senders.checkAndAudit(sender, argv) : undefined);
  }
}

/** Returns the options for running the commands of a request. */
function executeOptions(sender: Sender): ExecuteOptions {
  const { requestOptions: { consistency, durability, db }, client, access, connection } = sender;
  const tenant = senderTenant(access);
  const user = userOf(access);
  const userNow = () => userOf(sender.accessNow());
  return { client, consistency, durability, db, tenant, user, userNow, connection };
}

function userOf(access: Access): Bytes | undefined {
  return typeof access === "string" ? undefined : access.user;
}

/** Wraps a write command so that it runs only once for the request's idempotency key. */
function withIdempotency(
  argv: readonly Bytes[],
  { idempotency }: RequestOptions,
  suffix: Bytes,
): readonly Bytes[] {
  if (idempotency === undefined) return argv;
  const command = resolve(argv);
  if (command instanceof ErrorReply || command.path !== "write") return argv;
  return ["IDEMPOTENT", idempotency.key + suffix, idempotency.ttlMs, ...argv];
}

/** Returns the error for a command with the flag `noHttp`, whatever its number of arguments. */
function refusedOverHttp(argv: readonly Bytes[]): ErrorReply | undefined {
  const command = findCommand(argv[0]);
  const isSubcommand = command?.path === "container" && argv.length > 1;
  const noHttp = (isSubcommand ? command.subcommands.get(argv[1].toLowerCase()) : command)?.noHttp;
  if (noHttp === undefined || (noHttp !== true && !noHttp(argv))) return undefined;
  const name = argv[0].toUpperCase();
  return err(`Command "${name}" is not allowed in REST or it has a special context path`);
}
