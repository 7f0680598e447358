import type { Session } from "../../server/clients/session.ts";
import { usesRedirect } from "../../server/features/tracking/tracking.ts";
import { encodeRequest } from "../../resp/encoder.ts";
import { fixedTimeoutMsOf } from "../../resp/failover_notices.ts";
import { FLAG, type StateChange } from "../proxied/wire.ts";
import type { RunnableCommand } from "../../commands/command.ts";
import type { ChannelSpace } from "../../commands/pubsub/view.ts";
import type { Bytes } from "../../base/bytes.ts";

/** The command that subscribes in each space. */
const SUBSCRIBE: Readonly<Record<ChannelSpace, Bytes>> = {
  channel: "subscribe",
  pattern: "psubscribe",
  shard: "ssubscribe",
};
const SPACES = Object.keys(SUBSCRIBE) as readonly ChannelSpace[];

/** Local commands that may change the state of a connection. */
const STATE_CHANGING_COMMANDS =
  /^(auth|hello|select|reset|readonly|readwrite|monitor|p?sync|[ps]?(un)?subscribe|client\|.*|script\|debug|tenant\|use|himport.*)$/;
/** Commands whose results are meaningful only on this node. */
const NODE_SPECIFIC_COMMANDS = /^(client\|id|ft\.aggregate)$/;

/**
 * Describes the state of a proxy's client as the requests that restore it. The next node runs these
 * requests with all its checks, so a proxy cannot gain any privilege through them.
 */
export class ConnectionState {
  readonly #session: Session;
  /** The requests of the login. */
  #loginRequests: (readonly Bytes[])[] = [];
  /** Whether the state has a part that no request restores. */
  #isPinned = false;
  /** Whether the client has run one of NODE_SPECIFIC_COMMANDS, so that it would notice a move. */
  #usedNodeSpecificCommand = false;
  /** The name by which the client has called SCRIPT, which `rename-command` may have changed. */
  #scriptName: Bytes = "SCRIPT";

  constructor(session: Session) {
    this.#session = session;
  }

  /** The flags of a mark that follow from the state. wire.ts defines each of them. */
  get flags(): number {
    const { type, tracking, monitor, fieldsets, replyMode, protocol } = this.#session;
    // CLIENT TRACKING REDIRECT names a client's ID, which means nothing on another node.
    const redirects = usesRedirect(this.#session);
    const caches = redirects || (tracking !== undefined && protocol === 3);
    const isPinned = this.#isPinned || type === "slave" || fieldsets.size > 0 ||
      redirects;
    const stays = this.#usedNodeSpecificCommand || type !== "normal" || tracking !== undefined ||
      monitor !== undefined;
    return (isPinned ? FLAG.pinned : 0) | (stays ? FLAG.stays : 0) | (caches ? FLAG.caches : 0) |
      (type === "pubsub" ? FLAG.subscribed : 0) | (replyMode === "on" ? 0 : FLAG.silent);
  }

  /**
   * Whether a command that begins now may change the state. Also records if the command makes a
   * move noticeable or impossible.
   */
  isChangedBy(command: RunnableCommand | undefined): boolean {
    const { transaction, replyMode, tracking } = this.#session;
    // Any command ends the effect of CLIENT REPLY SKIP and CLIENT CACHING.
    if (transaction === undefined && (replyMode === "skip" || tracking?.isCaching)) return true;
    if (command?.path !== "local") return false;
    const { name } = command;
    this.#usedNodeSpecificCommand ||= NODE_SPECIFIC_COMMANDS.test(name);
    if (transaction === undefined || name === "reset") return STATE_CHANGING_COMMANDS.test(name);
    this.#isPinned ||= name === "auth" || name === "hello" || name === "script|debug";
    return name === "exec" &&
      (tracking?.isCaching ||
        transaction.commands.some(({ command }) => STATE_CHANGING_COMMANDS.test(command.name)));
  }

  /** Returns the change for the proxy, after a state-changing command has ended. */
  describeChange(name: string, argv: readonly Bytes[], hasFailed: boolean): StateChange {
    const { subscription, replyMode, monitor, tracking } = this.#session;
    const after: Bytes[][] = [];
    if (monitor !== undefined) after.push(["MONITOR"]);
    if (tracking?.isCaching) after.push(["CLIENT", "CACHING", tracking.optin ? "YES" : "NO"]);
    if (replyMode !== "on") after.push(["CLIENT", "REPLY", replyMode]);
    const change = {
      ...this.settings(this.#session.dbNumber),
      after: after.map(encodeRequest).join(""),
    };
    const isSubscriptionCommand = name.endsWith("subscribe");
    if (isSubscriptionCommand && argv.length > 1) {
      const subscribeCommand = name.replace("un", "");
      const isOn = name === subscribeCommand;
      const names = hasFailed ? [] : argv.slice(1);
      return { ...change, subscriptions: names.map((each) => [subscribeCommand, each, isOn]) };
    }
    if (!isSubscriptionCommand && subscription !== undefined && name !== "exec") return change;
    // EXEC, RESET or an UNSUBSCRIBE without names may have changed any subscription: list them all.
    const subscriptions = SPACES.flatMap((space) =>
      [...subscription?.names(space) ?? []].map((each) => [SUBSCRIBE[space], each, true] as const)
    );
    return { ...change, isComplete: true, subscriptions };
  }

  /** Records the end of a state-changing command. Also called while the state is being restored. */
  noteEnded(name: string, argv: readonly Bytes[], hasFailed: boolean): void {
    if (name === "script|debug") this.#scriptName = argv[0];
    if (hasFailed) return;
    // The shortest HELLO that logs in is `HELLO protocol AUTH user password`.
    const logsIn = name === "auth" || (name === "hello" && argv.length > 4);
    // Without a reply, it is unknown whether the login succeeded.
    this.#isPinned ||= logsIn && this.#session.replyMode !== "on";
    if (logsIn) this.#loginRequests = [argv];
    else if (name === "reset") this.#loginRequests = [];
    else if (name === "tenant|use") this.#loginRequests.push(argv);
  }

  /**
   * The state that is restored before the subscriptions. The caller passes `dbNumber`, because the
   * session may already have run a later SELECT.
   */
  settings(dbNumber: number): Pick<StateChange, "before" | "notices"> {
    const { wantsNotices, protocol, libName } = this.#session;
    const before = this.#settingsRequests(dbNumber);
    if (!wantsNotices || protocol !== 3) return { before };
    return { before, notices: { fixedTimeoutMs: fixedTimeoutMsOf(libName) } };
  }

  #settingsRequests(dbNumber: number): Bytes {
    const session = this.#session;
    const { name, protocol, libName, libVersion, tracking, chosenLevels: levels } = session;
    const requests = [...this.#loginRequests];
    const addClientIf = (isSet: unknown, args: readonly Bytes[]) =>
      isSet && requests.push(["CLIENT", ...args]);
    const isAuthEnough = protocol === 2 && name === "" && requests[0]?.[0].toLowerCase() === "auth";
    // Without a login, HELLO fails if a password is needed by now.
    if (session.authenticated && !isAuthEnough) {
      requests.push(["HELLO", `${protocol}`, "SETNAME", name]);
    }
    if (dbNumber !== 0) requests.push(["SELECT", `${dbNumber}`]);
    if (session.isReadOnly) requests.push(["READONLY"]);
    if (session.wantsDebugger) requests.push([this.#scriptName, "DEBUG", "YES"]);
    addClientIf(libName, ["SETINFO", "LIB-NAME", libName]);
    addClientIf(libVersion, ["SETINFO", "LIB-VER", libVersion]);
    addClientIf(session.noEvict, ["NO-EVICT", "ON"]);
    addClientIf(session.noTouch, ["NO-TOUCH", "ON"]);
    addClientIf(levels.durability, ["DURABILITY", levels.durability ?? ""]);
    addClientIf(levels.consistency, ["CONSISTENCY", ...levels.consistency?.split(" ") ?? []]);
    if (tracking !== undefined) {
      const modes = (["bcast", "optin", "optout", "noloop"] as const).filter((mode) =>
        tracking[mode]
      );
      const prefixes = tracking.bcast
        ? [...tracking.prefixes].flatMap((each) => ["PREFIX", each])
        : [];
      requests.push(["CLIENT", "TRACKING", "ON", ...modes, ...prefixes]);
    }
    return requests.map(encodeRequest).join("");
  }
}
