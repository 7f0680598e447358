import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { utf8Decode } from "../../base/bytes.ts";
import { SYSTEM_CLOCK } from "../../base/clock.ts";
import { randomHex, SYSTEM_ENTROPY } from "../../base/entropy.ts";
import { messageOf } from "../../base/errors.ts";
import type { EarlierValues } from "../../listeners/console/api.ts";
import type {
  EarlierValuesRequest,
  EarlierValuesState,
} from "../../listeners/console/api_types.ts";
import { HttpProblem } from "../../listeners/http/types.ts";
import { DIRECTORY_PREFIX, type KeyRestorerOptions, taskOf } from "./key_restorer.ts";
import { ReaderProcess } from "./reader_process.ts";

const SERVICE = "earlier values";
/**
 * A search ends when its console page has not polled for this long. Hidden pages poll once a
 * minute.
 */
const ABANDONED_MS = 90_000;
/** After this time without a request, another page may replace a search. */
const RESERVED_MS = 5000;
const BUSY = new HttpProblem(409, "ERR this node is reading the earlier values of another key");
const STOPPED = new HttpProblem(
  503,
  "ERR earlier values have stopped after an error: restart the node",
);

interface Search {
  readonly request: EarlierValuesRequest;
  readonly db: number;
  state: EarlierValuesState;
  /** When the page last polled, on the monotonic clock. */
  askedMs: number;
  reader?: ReaderProcess;
}

/**
 * Lists the earlier values of a key for the console. A child process finds them by replaying the
 * backup. A node runs one search at a time.
 */
export class EarlierValuesReader implements EarlierValues {
  readonly #options: KeyRestorerOptions;
  #search: Search | undefined;

  constructor(options: KeyRestorerOptions) {
    this.#options = options;
  }

  /** Starts a search, or returns its state if the same request was made before. */
  find(request: EarlierValuesRequest, db: number): EarlierValuesState | HttpProblem {
    const { services } = this.#options;
    if (services.isStopped(SERVICE)) return STOPPED;
    const nowMs = SYSTEM_CLOCK.monotonicMs();
    const current = this.#search;
    // `request.search` is a random id, which the page repeats in each poll.
    const isSameId = current !== undefined && current.request.search === request.search;
    if (isSameId && current.request.key === request.key && current.db === db) {
      current.askedMs = nowMs;
      if (current.state.phase !== "reading") this.#search = undefined;
      return current.state;
    }
    const isFromOtherPage = current !== undefined && current.request.client !== request.client;
    if (isFromOtherPage && nowMs - current.askedMs < RESERVED_MS) return BUSY;
    void this.stop();
    const search: Search = { request, db, state: { phase: "reading", share: 0 }, askedMs: nowMs };
    this.#search = search;
    void services.runAsync(SERVICE, () => this.#run(search));
    return search.state;
  }

  async stop(): Promise<void> {
    await this.#search?.reader?.end();
  }

  async #run(search: Search): Promise<void> {
    const { program, data, clusterId, shardOf } = this.#options;
    const { db, request: { key, spanMs } } = search;
    const path = join(data, DIRECTORY_PREFIX + randomHex(SYSTEM_ENTROPY, 4));
    const sinceMs = SYSTEM_CLOCK.wallMs() - spanMs;
    try {
      mkdirSync(path, { mode: 0o700 });
      search.reader = new ReaderProcess(program, {
        ...taskOf(this.#options, join(path, "data")),
        selection: { until: "latest", sinceMs, cluster: shardOf?.(db, key), target: clusterId() },
        pattern: key,
        db,
      });
      for await (const [kind, value] of search.reader.messages()) {
        if (SYSTEM_CLOCK.monotonicMs() - search.askedMs > ABANDONED_MS) {
          throw new Error("the page has stopped asking for the result");
        }
        if (kind === "failed") throw new Error(utf8Decode(value));
        if (kind === "versions") {
          search.state = { phase: "done", versions: JSON.parse(value) };
          break;
        }
        search.state = { phase: "reading", share: Number(value) };
      }
    } catch (error) {
      search.state = { phase: "failed", error: messageOf(error) };
    }
    await search.reader?.end();
    rmSync(path, { recursive: true, force: true, maxRetries: 10 });
  }
}
