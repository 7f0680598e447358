import { Buffer } from "node:buffer";
import { type Bytes, sliceBytes } from "../../../base/bytes.ts";
import { joinedIn } from "../../../base/joined_bytes.ts";
import type { ClientView } from "../../../commands/client_view.ts";
import type { Command, RunnableCommand } from "../../../commands/command.ts";
import type { CallOutlet } from "../../../commands/scripting/surroundings.ts";
import type { ErrorReply, Reply } from "../../../resp/reply.ts";
import { databaseNumber, type TenantId, tenantOf } from "../../../storage/databases.ts";
import type { Answers } from "../../clients/answers.ts";
import type { Deliveries } from "../../clients/deliveries.ts";
import type { Session } from "../../clients/session.ts";
import type { KeptArguments } from "../../limits.ts";
import { CallTimer } from "../../metrics/metrics.ts";
import { redacted } from "./redacted.ts";
import { truncateArguments } from "./slow_log.ts";

/** Gets the commands of clients: a connection after MONITOR, or a stream of server-sent events. */
export interface Monitor {
  /** The monitor gets only this tenant's commands. */
  readonly tenant: TenantId;
  /** One line, as MONITOR has it: `1339518083.107412 [0 127.0.0.1:60866] "keys" "*"`. */
  receive(line: Bytes): void;
}

/** Administrative commands, which are not reported, as in Redis. */
const ADMIN_COMMANDS =
  /^(acl\||client\|(kill|list|no-evict|pause|unblock|unpause)|config\||latency\||module\||slowlog\||raft\.|tenant\||(bgrewriteaof|bgsave|debug|failover|monitor|pfdebug|pfselftest|replicaof|save|shutdown|slaveof)$)/;

/** A byte takes up to four characters, and a line is copied four times. */
const LINE_FACTOR = 16;
/** The limits to which a command is truncated if the node has no memory for all of it. */
const TRUNCATION_LIMITS: KeptArguments = { argumentsMax: 128, bytesMax: 4096 };

const ESCAPES: Readonly<Record<string, string>> = {
  "\\": "\\\\",
  '"': '\\"',
  "\n": "\\n",
  "\r": "\\r",
  "\t": "\\t",
  "\x07": "\\a",
  "\b": "\\b",
};

/** Reports the commands that clients send to this node. */
export class Monitors {
  /** Announces the memory for a line. Returns whether it fits. */
  onAllocate: (bytes: number) => boolean = () => true;
  readonly #wallUs: () => number;
  readonly #deliveries: Deliveries;
  readonly #monitors = new Map<TenantId, Set<Monitor>>();
  readonly #onChange: (isUsed: boolean) => void;

  /** `onChange` is called when the first monitor is added, and when the last one is removed. */
  constructor(wallUs: () => number, onChange: (isUsed: boolean) => void, deliveries: Deliveries) {
    this.#deliveries = deliveries;
    this.#wallUs = wallUs;
    this.#onChange = onChange;
  }

  add(monitor: Monitor): void {
    if (this.#monitors.size === 0) this.#onChange(true);
    this.#monitors.getOrInsert(monitor.tenant, new Set()).add(monitor);
  }

  remove(monitor: Monitor): void {
    const tenantMonitors = this.#monitors.get(monitor.tenant);
    if (!tenantMonitors?.delete(monitor) || tenantMonitors.size > 0) return;
    this.#monitors.delete(monitor.tenant);
    if (this.#monitors.size === 0) this.#onChange(false);
  }

  /** Calls `report` with a line for each command, until the returned function is called. */
  watch(tenant: TenantId, report: (line: Bytes) => void): () => void {
    const monitor: Monitor = { tenant, receive: report };
    this.add(monitor);
    return () => this.remove(monitor);
  }

  /** Reports a command of a session. A session that quits gets no more lines, not even this one. */
  feed(session: Session, command: RunnableCommand, argv: readonly Bytes[], db = session.db): void {
    if (this.#monitors.size === 0 || ADMIN_COMMANDS.test(command.name)) return;
    if (command.name === "quit") session.monitor?.close();
    this.#send(db, session.remoteAddress === "" ? "0.0.0.0:0" : session.remoteAddress, argv);
  }

  /** Reports a command that a script has called. */
  feedCalled(command: RunnableCommand, argv: readonly Bytes[], db: number): void {
    if (this.#monitors.size === 0 || ADMIN_COMMANDS.test(command.name)) return;
    this.#send(db, "lua", argv);
  }

  /** `from`: the address of the client. */
  #send(db: number, from: string, argv: readonly Bytes[]): void {
    const monitors = this.#monitors.get(tenantOf(db));
    if (monitors === undefined) return;
    const nowUs = Math.floor(this.#wallUs());
    const seconds = Math.floor(nowUs / 1_000_000);
    const microseconds = String(nowUs % 1_000_000).padStart(6, "0");
    const bytes = argv.reduce((sum, { length }) => sum + length, 0);
    const shown = this.onAllocate(LINE_FACTOR * bytes)
      ? redacted(argv)
      : truncateArguments(redacted(argv), TRUNCATION_LIMITS, joinedIn(argv));
    const args = shown.map(quote).join(" ");
    const line = `${seconds}.${microseconds} [${databaseNumber(db)} ${from}] ${args}`;
    this.#deliveries.run(tenantOf(db), line.length, () => {
      for (const monitor of monitors) monitor.receive(line);
      return monitors.size;
    });
  }
}

/** Any byte but printable ASCII, and also `"` and `\`. */
const NEEDS_ESCAPE = /[^ !#-[\]-~]/;
const BYTE_TEXTS = Array.from({ length: 256 }, (_, code) => {
  const char = String.fromCharCode(code);
  if (!NEEDS_ESCAPE.test(char)) return char;
  return ESCAPES[char] ?? `\\x${code.toString(16).padStart(2, "0")}`;
});

/** The bytes in double quotes, with the escapes of C. */
function quote(bytes: Bytes): Bytes {
  if (!NEEDS_ESCAPE.test(bytes)) return `"${bytes}"`;
  // `replace` would hold an object for each match.
  const out = Buffer.allocUnsafe(4 * bytes.length);
  let length = 0;
  for (let at = 0; at < bytes.length; at++) {
    const text = BYTE_TEXTS[bytes.charCodeAt(at) & 0xff];
    for (let i = 0; i < text.length; i++) out[length++] = text.charCodeAt(i);
  }
  return `"${sliceBytes(out, 0, length)}"`;
}

/** Counts the commands that scripts call for this node's clients, and reports them to monitors. */
export class ObservedCalls implements CallOutlet {
  caller: ClientView | undefined;
  readonly #answers: Answers;
  readonly #monitors: Monitors;
  readonly #timer: CallTimer;

  /** `nowMs`: milliseconds of a monotonic clock. */
  constructor(answers: Answers, monitors: Monitors, nowMs: () => number) {
    this.#answers = answers;
    this.#monitors = monitors;
    this.#timer = new CallTimer(nowMs);
  }

  onCallStart(): void {
    this.#timer.start();
  }

  onCallEnd(command: RunnableCommand, argv: readonly Bytes[], db: number, reply: Reply): void {
    this.report(command, argv, db, this.#timer.lap(), reply);
  }

  report(
    command: RunnableCommand,
    argv: readonly Bytes[],
    db: number,
    durationMs: number,
    reply: Reply,
  ): void {
    this.#monitors.feedCalled(command, argv, db);
    this.#answers.audit?.recordCommand(this.caller as Session, command, argv, reply, db);
    this.#answers.recordScriptCall(this.caller as Session, command, argv, durationMs, reply);
  }

  onCallRefused(command: Command | undefined, reply: ErrorReply): void {
    this.#answers.metrics.countRejected(command, reply);
  }

  release(): void {}
}
