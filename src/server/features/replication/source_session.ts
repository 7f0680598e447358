import { sleep } from "../../../base/clock.ts";
import type { SourceLinkOptions } from "./source_link.ts";
import type { TlsClientOptions } from "../../../sockets/types.ts";
import type { Bytes } from "../../../base/bytes.ts";
import { quotedStart } from "../../../commands/help.ts";
import { isTooMuchMemory, tooLargeToCopy } from "../../../commands/memory_limit.ts";
import { RdbFileError, ValueTooLarge } from "../../../commands/rdb/file_reader.ts";
import { TENANT_REMOVED } from "../../../commands/tenants/limits.ts";
import { ProtocolError, RequestDecoder } from "../../../resp/decoder.ts";
import { encodeRequest } from "../../../resp/encoder.ts";
import { ErrorReply, type Reply } from "../../../resp/reply.ts";
import type { SourceState } from "../../../storage/metadata/source.ts";
import { FAILED, WORK_LIMIT_EXCEEDED } from "../../writes/undo.ts";
import { CannotFollow, readFile, SyncedData, type SyncStep } from "./full_sync.ts";
import { STALE } from "./source_command.ts";
import { SourceError, SourceSocket } from "./source_socket.ts";
import { describeWrite, SourceStream } from "./source_stream.ts";

/** A newer REPLICAOF, another leader's commands or the tenant's removal has ended this connection. */
export class Superseded extends Error {}

export interface SourceSessionOptions extends
  Pick<
    SourceLinkOptions,
    "clock" | "logger" | "onReceived" | "limitBytes" | "databaseCount" | "mustWait"
  > {
  /** The source, and the offset from which to replicate. */
  readonly state: SourceState;
  /** The arguments of AUTH; none without a password. */
  readonly credentials: readonly Bytes[];
  /** Undefined without TLS. */
  readonly tls?: TlsClientOptions;
  /** This node's port for clients, which the source shows. */
  readonly port: number;
  /** The address that the source is to show for this node. */
  readonly ip?: string;
  /** How long the source may send nothing. */
  readonly timeoutMs: () => number;
  /** Runs a step of the command in the log. */
  readonly runStep: (args: readonly Bytes[]) => Promise<Reply>;
}

/** Valkey aborts a full sync with expiring hash fields unless the replica names its version. */
const VALKEY_VERSION = "9.0.0";

/** Transient errors, after which the step may be retried. */
const TRANSIENT = /^(BUSY|CLUSTERDOWN|LOADING|MISCONF|SHUTDOWN|TRYAGAIN|UNKNOWN)\b/;
/** The transient errors after which the step had no effect, so it can simply be repeated. */
const WITHOUT_EFFECT = /^(BUSY|TRYAGAIN)\b/;
const RETRY_MS = 100;
const RETRIES_MAX = 600;
/** How often a waiting step checks whether state.db has caught up. */
const FLUSH_POLL_MS = 5;

/** One connection to the followed server, from PING to its end. */
export class SourceSession {
  readonly #options: SourceSessionOptions;
  readonly #socket: SourceSocket;
  /** The offset up to which the source's commands are logged. */
  #offset: number;
  /** When data last arrived from the source. */
  lastReceivedMs: number;
  /** Whether the source has begun a full sync, for which it forks. */
  isFullSync = false;
  /** When the command stream began. */
  receivingSinceMs = Infinity;
  #phase: "greeting" | "loading" | "receiving" = "greeting";
  #isClosed = false;

  constructor(options: SourceSessionOptions) {
    this.#options = options;
    this.#offset = options.state.offset;
    this.lastReceivedMs = options.clock.monotonicMs();
    const { state: { host, port }, tls } = options;
    this.#socket = new SourceSocket({ host, port, tls }, options);
  }

  get run(): number {
    return this.#options.state.run;
  }

  close(): void {
    this.#isClosed = true;
    this.#socket.close();
  }

  /** Acknowledges the applied offset to the source. Call it each second. */
  acknowledge(): void {
    if (this.#phase === "loading") this.#socket.write("\n");
    if (this.#phase === "receiving") this.#send(["REPLCONF", "ACK", String(this.#offset)]);
  }

  /** Follows until the connection ends. Throws the reason. */
  async follow(): Promise<void> {
    const { id, offset, db } = this.#options.state;
    await this.#greet();
    const from = id === "" ? ["?", "-1"] : [id, String(offset + 1)];
    const answer = await this.#ask(["PSYNC", ...from]);
    if (/^-ERR unknown command/i.test(answer)) {
      throw new CannotFollow(
        "the source has no PSYNC: enable the command there, or use balsa import with a dump",
      );
    }
    const [status, newId, startOffset] = answer.split(" ");
    // A source that cannot fork or save answers with an error.
    this.isFullSync = status === "+FULLRESYNC" || status === "-ERR";
    let stream: SourceStream;
    if (status === "+FULLRESYNC" && Number.isSafeInteger(Number(startOffset))) {
      const selectedDb = await this.#load(newId, startOffset);
      stream = new SourceStream(Number(startOffset), selectedDb, this.#options.databaseCount());
    } else if (status === "+CONTINUE") {
      await this.#submit("renamed", [id, String(offset), newId ?? id]);
      stream = new SourceStream(offset, db, this.#options.databaseCount());
    } else throw new SourceError(answer.replace(/^-/, ""));
    this.#phase = "receiving";
    this.receivingSinceMs = this.#options.clock.monotonicMs();
    this.acknowledge();
    await this.#receive(stream, newId ?? id);
  }

  async #greet(): Promise<void> {
    const { credentials, port, ip } = this.#options;
    await this.#socket.connected();
    const pong = await this.#ask(["PING"]);
    const isAlive = pong.startsWith("+") || /^-(NOAUTH|NOPERM|ERR operation not)/.test(pong);
    if (!isAlive) throw new SourceError(pong.slice(1));
    if (credentials.length > 0) {
      const answer = await this.#ask(["AUTH", ...credentials]);
      if (answer.startsWith("-")) throw new SourceError(`AUTH failed: ${answer.slice(1)}`);
    }
    // Old servers know none of these, and continue.
    await this.#ask(["REPLCONF", "listening-port", String(port)]);
    if (ip) await this.#ask(["REPLCONF", "ip-address", ip]);
    await this.#ask(["REPLCONF", "capa", "eof", "capa", "psync2"]);
    await this.#ask(["REPLCONF", "version", VALKEY_VERSION]);
  }

  /** Receives a full sync. Returns the database that is selected after it. */
  async #load(id: Bytes, offset: Bytes): Promise<number> {
    this.#phase = "loading";
    const loadNumber = String(await this.#submit("load", []));
    const limitBytes = this.#options.limitBytes();
    const data = new SyncedData(limitBytes, this.#options.databaseCount());
    const submit = async (steps: Iterable<SyncStep>) => {
      for (const { name, words, largestKey } of steps) {
        await this.#submit(name, [loadNumber, ...words], describeKey(largestKey));
      }
    };
    try {
      for await (const chunk of readFile(this.#socket)) await submit(data.push(chunk));
      await submit(data.end());
    } catch (error) {
      if (error instanceof ValueTooLarge) {
        throw new CannotFollow(tooLargeToCopy(describeKey(error.key), limitBytes));
      }
      if (!(error instanceof RdbFileError)) throw error;
      throw new CannotFollow(`the full sync cannot be read: ${error.message}`);
    }
    await this.#submit("loaded", [loadNumber, id, offset, String(data.db), ...data.libraries]);
    if (data.skippedModules.size > 0) {
      this.#options.logger.warn("module data other than keys, such as indexes, are not copied", {
        modules: [...data.skippedModules].join(" "),
      });
    }
    this.#offset = Number(offset);
    return data.db;
  }

  async #receive(stream: SourceStream, id: Bytes): Promise<never> {
    const decoder = new RequestDecoder();
    const apply = async () => {
      const portion = stream.take();
      if (portion === undefined) return;
      const { words, offset, db } = portion;
      const position = [id, String(this.#offset), String(offset), String(db)];
      // Each command is `database count argument …`. An error names the first command.
      const firstEnd = 2 + Number(words[1] ?? 0);
      const what = describeWrite(words.slice(2, firstEnd)) +
        (words.length > firstEnd ? ", with the writes after it," : "");
      await this.#submit("commands", [...position, ...words], what);
      this.#offset = offset;
    };
    while (true) {
      decoder.push(await this.#socket.read());
      this.lastReceivedMs = this.#options.clock.monotonicMs();
      const limitBytes = this.#options.limitBytes();
      while (true) {
        let isAckRequested: boolean;
        try {
          const argv = decoder.next();
          if (argv === undefined) {
            const { argv: partialArgv, bytes } = decoder.incomplete;
            stream.checkSize(partialArgv, bytes, limitBytes);
            break;
          }
          stream.checkSize(argv, /* bytes */ 0, limitBytes);
          isAckRequested = stream.add(argv);
        } catch (error) {
          // Log the commands that precede the failed one.
          await apply();
          if (!(error instanceof ProtocolError)) throw error;
          throw new CannotFollow(`the source's stream cannot be read: ${error.message}`);
        }
        if (isAckRequested || stream.isFull) await apply();
        if (isAckRequested) this.acknowledge();
      }
      await apply();
    }
  }

  /** Runs a step in the log. Throws unless it was done. `what` names its data in an error. */
  async #submit(step: Bytes, args: readonly Bytes[], what = "the full sync"): Promise<Reply> {
    const reply = await this.#runWhenReady([step, String(this.run), ...args]);
    if (reply === STALE || reply === TENANT_REMOVED) throw new Superseded();
    if (!(reply instanceof ErrorReply)) return reply;
    if (TRANSIENT.test(reply.text)) throw new SourceError(`the log refuses writes: ${reply.text}`);
    if (isTooMuchMemory(reply)) {
      throw new CannotFollow(tooLargeToCopy(what, this.#options.limitBytes()));
    }
    throw new CannotFollow(reply.text.replace(/^ERR /, ""));
  }

  /**
   * Runs a step. Waits while flushes are behind, as writers do, and retries while the log is busy.
   */
  async #runWhenReady(args: readonly Bytes[]): Promise<Reply> {
    const { mustWait, clock, runStep } = this.#options;
    for (let retries = 0;; retries++) {
      while (mustWait() && !this.#isClosed) await sleep(clock, FLUSH_POLL_MS);
      const reply = await runStep(args);
      // The commands of other tenants may have used up the entry, which then refuses all the rest.
      const isUndone = reply === FAILED || reply === WORK_LIMIT_EXCEEDED;
      const mayRepeat = (isUndone && retries === 0) ||
        (reply instanceof ErrorReply && WITHOUT_EFFECT.test(reply.text));
      if (!mayRepeat || this.#isClosed || retries === RETRIES_MAX) return reply;
      await sleep(clock, RETRY_MS);
    }
  }

  async #ask(argv: readonly Bytes[]): Promise<Bytes> {
    this.#send(argv);
    return await this.#socket.readLine();
  }

  #send(argv: readonly Bytes[]): void {
    this.#socket.write(encodeRequest(argv));
  }
}

function describeKey(key: Bytes | undefined): string {
  return key === undefined ? "a value of the source" : `the source's key '${quotedStart(key)}'`;
}
