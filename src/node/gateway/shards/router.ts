import { pushAll } from "../../../base/arrays.ts";
import { countsAsWrite } from "../../../commands/command.ts";
import type { ConfigStore } from "../../../commands/config/store.ts";
import { FOR_ALL_SHARDS } from "../../../commands/sharding/all_shards.ts";
import { CROSS_SLOT, joinRoutes, Moved, type Route } from "../../../commands/sharding/rules.ts";
import { resolve } from "../../../commands/table.ts";
import {
  type HostedStreams,
  STREAM_CALL,
} from "../../../listeners/event_streams/hosted_streams.ts";
import type { ExecuteOptions, HttpExecutor, Outcome } from "../../../listeners/http/types.ts";
import {
  ErrorReply,
  NilArray,
  type Reply,
  TransactionReply,
  unknownOutcome,
} from "../../../resp/reply.ts";
import type { ProxiedRequest } from "../../../server/clients/session.ts";
import { USERS_DB, VERSION_NAME } from "../../../server/clients/versions.ts";
import { STOPPING } from "../../../server/errors.ts";
import { repetitionOf } from "../../../server/features/proxy_sessions/other_commands.ts";
import { routeOfRequest } from "../../../server/features/shards/request_route.ts";
import type { NodeCore } from "../../core.ts";
import { executeOn } from "../executor.ts";
import { answerBatch, type Argv, BATCH_CALL } from "./batch.ts";
import { flush, gather, joinOf, probeShards } from "./gathered.ts";
import { firstError } from "./joins.ts";
import { inOneSlot, inSeveralSlots, type KeyedCommand, runKeyed, runTransaction } from "./keyed.ts";
import { RelayedPops, SETTLE_CALL } from "./relayed_pops.ts";
import { ShardedRequest, STILL_MOVING, unwrap } from "./request.ts";
import { scan, withOwnCursor } from "./scan.ts";

const NOT_IN_TRANSACTION = new ErrorReply(
  "CROSSSLOT A command for all shards cannot be part of a transaction: send it by itself",
);

const MAYBE_RELAYED = unknownOutcome(
  "A node failed during a request for several shards: check its effect, or use an idempotency key",
);

/**
 * How a command runs: on the shards that own its keys, on this node, or by a function that runs
 * apart from the request's other commands.
 */
type Plan = KeyedCommand | "here" | (() => Promise<Reply>);

/** Sends the commands of HTTP requests to their shards. See README.md. */
export class ShardRouter {
  /** While it is set, other shards send their batches to another node. */
  isStopping = false;
  readonly #core: NodeCore;
  readonly #config: Pick<ConfigStore, "check">;
  readonly #timeoutMs: number;
  readonly #executeHere: HttpExecutor["execute"];
  #requestCount = 0;

  constructor(core: NodeCore, config: Pick<ConfigStore, "check">, timeoutMs: number) {
    this.#core = core;
    this.#config = config;
    this.#timeoutMs = timeoutMs;
    this.#executeHere = executeOn(core);
  }

  /**
   * Starts answering the calls of other shards, which needs no HTTP port. Call it once the node
   * runs.
   */
  serve(streams: () => HostedStreams): void {
    const { calls } = this.#core.shards!;
    const relayed = new RelayedPops();
    calls.on(
      BATCH_CALL,
      (args) => this.isStopping ? STOPPING : answerBatch(this.#core, args, relayed),
    );
    calls.on(SETTLE_CALL, (args) => relayed.answer(args));
    calls.on(STREAM_CALL, (args) => this.isStopping ? STOPPING : streams().answer(args));
  }

  readonly execute: HttpExecutor["execute"] = (commands, options) => {
    const table = this.#core.shards?.table;
    if (table?.isSharded) {
      const proxied = options?.connection?.beginBatch?.();
      return proxied === undefined
        ? this.#route(commands, options ?? {})
        : this.#routeProxied(commands, options!, proxied);
    }
    // A cluster with a shard id may have had other shards, whose SCAN cursors clients still hold.
    return this.#executeHere(table?.state.self ? commands.map(withOwnCursor) : commands, options);
  };

  /** Calls `changeHere`, which has the effect of `argv`, and then changes the other shards. */
  change(argv: Argv, changeHere: () => Promise<Reply>): Promise<Reply> {
    if (!this.#core.shards?.table.isSharded) return changeHere();
    const request = new ShardedRequest(this.#core, {}, this.#timeoutMs);
    const shared = commandForOtherShards(request, argv, this.#config);
    return shared === undefined ? changeHere() : changeAllShards(request, shared, changeHere);
  }

  async #route(commands: readonly Argv[], options: ExecuteOptions): Promise<Outcome> {
    // A command that requires `disk` durability runs on one shard, but covers the writes on all.
    const durability = commands.some(needsDisks) ? "disk" : options.durability;
    const request = new ShardedRequest(this.#core, { ...options, durability }, this.#timeoutMs);
    try {
      const replies = commands[0]?.[0] === "MULTI"
        ? await this.#transaction(request, commands)
        : await this.#pipeline(request, commands);
      return { replies, position: this.#positionOf(request) };
    } finally {
      request.end();
    }
  }

  /**
   * Behind a proxy, a request for one slot runs in the proxy's session, and takes the connection to
   * the slot's shard. Any other request is relayed as usual, but never twice (protocol.md, H4).
   */
  async #routeProxied(
    commands: readonly Argv[],
    options: ExecuteOptions,
    { isFirstBatch, isRepeated, leaveFor }: ProxiedRequest,
  ): Promise<Outcome> {
    const request = new ShardedRequest(this.#core, options, this.#timeoutMs);
    const slot = this.#onlySlot(request, commands);
    let answered: readonly Reply[] = [];
    if (slot !== undefined) {
      const { table } = request;
      const isAway = () => !table.owns(slot) && !table.isArriving(slot);
      // This node may not know yet that the slot has arrived.
      if (isAway() && options.connection!.attempt!.isRedirected) {
        await this.#core.tenants!.catchUp();
      }
      // Only the session of this shard knows what an earlier attempt has done with the request.
      if (isRepeated || !isAway()) {
        const outcome = await this.#executeHere(commands, { ...options, takesRedirects: true });
        const movedAt = outcome.replies.findIndex((reply) => reply instanceof Moved);
        if (movedAt < 0 && !(isAway() && commands.every(mayRunAgain))) return outcome;
        if (commands[0][0] !== "MULTI") answered = outcome.replies.slice(0, Math.max(movedAt, 0));
      }
      const mayLeave = isFirstBatch && commands.slice(0, answered.length).every(mayRunAgain);
      if (mayLeave && await leaveFor(table.ownerOf(slot))) {
        return { replies: commands.map(() => STILL_MOVING), position: this.#positionOf(request) };
      }
    }
    const rest = commands.slice(answered.length);
    const { replies, position } = isRepeated && rest.some(hasEffect)
      ? { replies: rest.map(() => MAYBE_RELAYED), position: this.#positionOf(request) }
      : await this.#route(rest, { ...options, skipsProxySession: true });
    return { replies: [...answered, ...replies], position };
  }

  /**
   * The slot of all commands of a request; undefined if there is no such slot. Commands that any
   * node can answer, such as PING, run together with the others.
   */
  #onlySlot(request: ShardedRequest, commands: readonly Argv[]): number | undefined {
    const { watched = [] } = request.options;
    if (watched.some(({ db }) => db < 0)) return undefined;
    const inner = commands[0]?.[0] === "MULTI" ? commands.slice(1, -1) : commands;
    let route = watched.map(({ key }): Route => request.slotOf(key)).reduce(joinRoutes, undefined);
    for (const argv of inner) {
      const next = routeOfCommand(request, argv);
      if (next === undefined && this.#forAllShards(request, argv) !== undefined) return undefined;
      route = joinRoutes(route, next);
    }
    return typeof route === "number" ? route : undefined;
  }

  /**
   * The request counter makes the sync token change after a write to another shard. For a whole
   * tenant, the token has an index only if this log has the request's writes.
   */
  #positionOf(request: ShardedRequest): Outcome["position"] {
    const { index } = this.#core.group!.ops.applied;
    const position = ++this.#requestCount;
    if (request.isSpread) return { index, position };
    return { index: request.isRelayed ? 0 : index, position, ofTenant: request.position ?? 0 };
  }

  /**
   * Consecutive commands of one kind run together, and the groups run in order. So a PUBLISH
   * follows the writes before it.
   */
  async #pipeline(request: ShardedRequest, commands: readonly Argv[]): Promise<Reply[]> {
    const replies: Reply[] = [];
    const addReply = (reply: Reply) =>
      replies.push(request.chargeReply(commands[replies.length], reply));
    while (replies.length < commands.length) {
      const start = replies.length;
      const first = this.#plan(request, commands[start]);
      if (typeof first === "function") {
        addReply(await first());
        continue;
      }
      const plans: Plan[] = [first];
      while (start + plans.length < commands.length) {
        const next = this.#plan(request, commands[start + plans.length]);
        const isSameKind = typeof next === typeof first;
        if (!isSameKind) break;
        plans.push(next);
      }
      if (first === "here") {
        const group = commands.slice(start, start + plans.length);
        for (const reply of await request.runHere(group)) addReply(reply);
      } else pushAll(replies, await runKeyed(request, plans as KeyedCommand[]));
    }
    return replies;
  }

  #plan(request: ShardedRequest, argv: Argv): Plan {
    if (readsVersion(request, argv)) return inOneSlot(argv, request.slotOf(argv[1]));
    // Run a refused command here, so that this node returns, counts and logs the error.
    if (request.refusal(argv) !== undefined) return async () => (await request.runHere([argv]))[0];
    const route = routeOfCommand(request, argv);
    if (typeof route === "number") return inOneSlot(argv, route);
    if (route === CROSS_SLOT) return inSeveralSlots(request, unwrap(argv)) ?? "here";
    return this.#forAllShards(request, argv) ?? "here";
  }

  /** Undefined unless the command concerns all shards. */
  #forAllShards(request: ShardedRequest, argv: Argv): (() => Promise<Reply>) | undefined {
    const command = unwrap(argv);
    switch (FOR_ALL_SHARDS.get(command.name)?.http) {
      case undefined:
        return undefined;
      case "scan":
        return () => scan(request, argv);
      case "flush":
        return () => flush(request, command);
      case "join": {
        const join = joinOf(command);
        return join && (() => gather(request, argv, join));
      }
      case "repeat": {
        const shared = commandForOtherShards(request, argv, this.#config);
        return shared &&
          (() => changeAllShards(request, shared, async () => (await request.runHere([argv]))[0]));
      }
    }
  }

  async #transaction(
    request: ShardedRequest,
    commands: readonly Argv[],
  ): Promise<readonly Reply[]> {
    const { watched = [] } = request.options;
    if (watched.some(({ db }) => db === USERS_DB)) {
      // The console changes one user, if this shard has the expected version of it. The other
      // shards then run only the command after MULTI.
      const reply = await changeAllShards(request, commands[1], async () => {
        const replies = await request.runHere(commands);
        return replies.find((each) => each instanceof ErrorReply) ?? replies.at(-1)!;
      });
      return commands.map(() => reply);
    }
    const routes = commands.map((argv): Route => {
      const route = routeOfCommand(request, argv);
      if (readsVersion(request, argv)) return route;
      const isForAll = route === undefined && this.#forAllShards(request, argv) !== undefined;
      return request.refusal(argv) ?? (isForAll ? NOT_IN_TRANSACTION : route);
    });
    const route = routes.concat(watched.map(({ key }) => request.slotOf(key))).reduce(joinRoutes);
    if (route instanceof ErrorReply) return commands.map(() => route);
    return route === undefined
      ? request.runHere(commands)
      : runTransaction(request, commands, route);
  }
}

/**
 * The route of a command. A whole tenant's commands all go to its home, except those with which the
 * default tenant administers nodes.
 */
function routeOfCommand(request: ShardedRequest, argv: Argv): Route {
  if (readsVersion(request, argv)) return request.slotOf(argv[1]);
  const { tenant } = request.options;
  if (argv[0]?.[0] === "\0") return undefined;
  const route = routeOfRequest(request.table, tenant.id, argv);
  if (request.isSpread) return route;
  const isForHome = route !== undefined || !tenant.traits.administersNode ||
    unwrap(argv).name.startsWith("pubsub|");
  return isForHome ? request.base : undefined;
}

/** Whether running a command twice differs from running it once. */
function hasEffect(argv: Argv): boolean {
  const command = resolve(argv);
  return !(command instanceof ErrorReply) && countsAsWrite(command);
}

/** Whether a command that has run may run again on another shard. */
function mayRunAgain(argv: Argv): boolean {
  const command = resolve(argv);
  if (command instanceof ErrorReply) return true;
  return !countsAsWrite(command) &&
    repetitionOf(command, argv, /* isLoggedIn */ true) !== "runs first";
}

function needsDisks(argv: Argv): boolean {
  const command = resolve(argv);
  return !(command instanceof ErrorReply) && command.needsDisks?.(argv) === true;
}

/** Whether the command is the internal read of a key's version, and the request may use it. */
function readsVersion(request: ShardedRequest, argv: Argv): boolean {
  return argv[0] === VERSION_NAME && request.options.readsVersions === true;
}

/**
 * Returns the command that the other shards must run after this node has run `argv`; undefined if
 * there is none. For CONFIG SET, the parameters that concern only this node are left out.
 */
function commandForOtherShards(
  request: ShardedRequest,
  argv: Argv,
  config: Pick<ConfigStore, "check">,
): Argv | undefined {
  if (unwrap(argv).name !== "config|set") return argv;
  // The settings of a tenant are propagated to all shards automatically.
  if (!request.options.tenant.traits.administersNode) return undefined;
  const shared = argv.slice(0, 2);
  for (let at = 2; at + 1 < argv.length; at += 2) {
    const changes = config.check([[argv[at], argv[at + 1]]]);
    const isNodeLocal = !(changes instanceof ErrorReply) &&
      changes.every(({ parameter }) => parameter.isOfNode || parameter.immutable);
    if (!isNodeLocal) shared.push(argv[at], argv[at + 1]);
  }
  return shared.length > 2 ? shared : undefined;
}

/**
 * Changes a script, function, user or setting on all shards, because each shard has its own copy.
 * Makes the change on this shard, which validates it, and then runs `shared` on all other shards.
 * Resolves to the reply of `changeHere`, where nil means a conflict.
 */
async function changeAllShards(
  request: ShardedRequest,
  shared: Argv,
  changeHere: () => Promise<Reply>,
): Promise<Reply> {
  const otherShards = () => {
    const { self, roster } = request.table.state;
    return roster.shards.map(({ id }) => id).filter((id) => id !== self);
  };
  const reply = await probeShards(request, otherShards()) ?? await changeHere();
  const result = reply instanceof TransactionReply ? reply.replies[0] : reply;
  if (result === null || result instanceof NilArray || result instanceof ErrorReply) return reply;
  // Send it without the user, because the change may have revoked that user's permission.
  const { client, db, tenant, durability } = request.options;
  const options = { client, db, tenant, durability };
  const sends = otherShards().map((id) => request.send(id, [shared], { options }));
  const answers = await Promise.all(sends);
  const error = firstError(answers.map(({ replies }) => replies[0]));
  if (error === undefined) return reply;
  const remedy = /^(acl|function)/.test(unwrap(shared).name)
    ? "run balsa shard sync on this node"
    : "repeat the command";
  return unknownOutcome(`Not all shards were changed (${error.text}): ${remedy}`);
}
