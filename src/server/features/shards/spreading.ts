import { memberIds } from "../../../raft/membership.ts";
import type { Bytes } from "../../../base/bytes.ts";
import { type Dependents, TOOLS_LIBRARY_NAME } from "../../../commands/shards_view.ts";
import { err, ErrorReply, OK, type Reply } from "../../../resp/reply.ts";
import { DEFAULT_TENANT, type TenantId } from "../../../storage/databases.ts";
import { blockOf } from "../../../base/placement.ts";
import { PeerQuestion } from "../monitoring/peer_question.ts";
import { scriptsToShare } from "./definitions.ts";
import type { ShardMembership } from "./membership.ts";
import type { ShardOptions } from "./options.ts";
import { step, toJson } from "./shard_command.ts";

const ONE_SHARD = err("The cluster has only one shard: balsa shard add adds a second one");
const SPREAD_ALREADY = err("The tenant is already spread");
const JUST_MOVED = new ErrorReply("TRYAGAIN The tenant has just moved");
const STILL_USED = err(
  "A spread tenant has no search indexes, and follows no server: balsa tenant spread asks before " +
    "it ends these",
);
const KEPT_WHOLE = err("The default tenant is kept whole: balsa tenant spread default ends that");
/** How long the count of a tenant's clients waits for the other members. */
const MEMBERS_MS = 2000;

/** Changes whether tenants are whole or spread. Runs on any node. */
export class Spreading {
  readonly #options: ShardOptions;
  readonly #membership: ShardMembership;
  readonly #clients: PeerQuestion;

  constructor(options: ShardOptions, membership: ShardMembership) {
    this.#options = options;
    this.#membership = membership;
    options.calls.on(
      "spread",
      ([, tenant, force]) => this.#spreadHere(Number(tenant), force === "1"),
    );
    options.calls.on("dependents", ([, tenant]) => this.#dependentsHere(Number(tenant)));
    this.#clients = new PeerQuestion({
      peers: options.peers,
      clock: options.clock,
      names: ["dependents", "depending"],
      timeoutMs: MEMBERS_MS,
      serve: ([tenant], answer) => answer(this.#countClients(Number(tenant))),
    });
  }

  /**
   * Allows the slots of a tenant to move separately. Unless `isForced`, refuses if that would drop
   * its indexes, stop it from following a server, or overrule `keepDefaultWhole`.
   */
  spread(tenant: TenantId, isForced: boolean): Promise<Reply> {
    const { ops: { shards }, calls, requestTimeoutMs: timeoutMs } = this.#options;
    if (!shards.isSharded) return Promise.resolve(ONE_SHARD);
    const home = shards.homeOf(tenant);
    if (home === undefined) return Promise.resolve(OK);
    return calls.call(home, ["spread", `${tenant}`, `${Number(isForced)}`], { timeoutMs });
  }

  keepDefaultWhole(): Promise<Reply> {
    const { shards } = this.#options.ops;
    if (!shards.isSharded) return Promise.resolve(ONE_SHARD);
    if (shards.isSpread(DEFAULT_TENANT)) {
      return Promise.resolve(err("The default tenant is already spread"));
    }
    return this.#membership.change(step("keepDefaultWhole", null));
  }

  /** Resolves to the JSON of what would stop working if a tenant were spread. */
  dependents(tenant: TenantId): Promise<Reply> {
    const { ops: { shards }, calls, requestTimeoutMs: timeoutMs } = this.#options;
    const home = shards.homeOf(tenant);
    if (home === undefined) return Promise.resolve(shards.isSharded ? SPREAD_ALREADY : ONE_SHARD);
    return calls.call(home, ["dependents", `${tenant}`], { timeoutMs });
  }

  /** Runs at the tenant's home. A member that does not answer serves no clients. */
  async #dependentsHere(tenant: TenantId): Promise<Reply> {
    const { ops, metadata: { search }, group: { raft, identity, sources } } = this.#options;
    if (!ops.shards.isHomeOf(tenant)) return JUST_MOVED;
    const others = memberIds(raft.configuration).filter((id) => id !== identity.nodeId);
    const answers = await Promise.all(others.map((id) => this.#clients.ask(id, [`${tenant}`])));
    const counts = [this.#countClients(tenant), ...answers];
    const [clients, replicas, feeds] = [0, 1, 2].map((at) =>
      counts.reduce((sum, each) => sum + Number(each?.[at] ?? 0), 0)
    );
    const dependents: Dependents = {
      clients,
      replicas,
      indexes: search.countOf(tenant),
      isFollowing: sources.table.isFollowing(tenant),
      hasFeedReaders: feeds > 0,
    };
    return toJson(dependents);
  }

  /** On this node: the tenant's clients that may lack Cluster mode, its replicas and its feeds. */
  #countClients(tenant: TenantId): Bytes[] {
    const { metadata: { changes }, connections } = this.#options;
    const sessions = [...connections.sessions.values()].filter((each) => each.tenantId === tenant);
    const replicas = sessions.filter(({ type }) => type === "slave");
    const clients = sessions.filter((each) =>
      each.type !== "slave" && !each.knowsSlots && !each.proxyFront?.isShardPort &&
      each.libName !== TOOLS_LIBRARY_NAME
    );
    return [clients.length, replicas.length, Number(changes.hasReaders)].map(String);
  }

  /** Runs at the tenant's home, which alone has its indexes and functions. */
  async #spreadHere(tenant: TenantId, isForced: boolean): Promise<Reply> {
    const { ops: { shards }, metadata, connections: { logins }, calls } = this.#options;
    const error = await logins.catchUp();
    if (error !== undefined || shards.isSpread(tenant)) return error ?? OK;
    if (!shards.isHomeOf(tenant)) return JUST_MOVED;
    const { placement, shards: members } = shards.state.roster;
    const isUsed = metadata.search.countOf(tenant) > 0 || metadata.sources.isFollowing(tenant);
    if (!isForced && isUsed) return STILL_USED;
    if (!isForced && tenant === DEFAULT_TENANT && placement?.keepsDefaultWhole) return KEPT_WHOLE;
    const reply = await this.#membership.change(step("spread", blockOf(placement, tenant)));
    if (reply instanceof ErrorReply) return reply;
    // A shard that misses this call is reported to have different functions.
    const codes: Bytes[] = metadata.libraries.rows.flatMap(([, code, of]) =>
      of === tenant ? [code] : []
    );
    const scripts = scriptsToShare(metadata.scripts, (id) => id === tenant);
    const share = step("share", { tenant, codes, scripts });
    const others = members.filter(({ id }) => id !== shards.state.self);
    await Promise.all(others.map(({ id }) => calls.call(id, share)));
    // Its clients have changed users and settings only here.
    if (tenant === DEFAULT_TENANT) await this.#membership.sync();
    return OK;
  }
}
