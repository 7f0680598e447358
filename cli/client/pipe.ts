import { Buffer } from "node:buffer";
import { randomUUID } from "node:crypto";
import { toBuffer } from "../../src/base/bytes.ts";
import { ProtocolError, RequestDecoder } from "../../src/resp/decoder.ts";
import { encodeRequest } from "../../src/resp/encoder.ts";
import { ErrorReply } from "../../src/resp/reply.ts";
import type { RespClient } from "./resp_client.ts";
import type { CliSession } from "./session.ts";

/** The input of `--pipe` is truncated or invalid. */
export class PipeInputError extends Error {
  override name = "PipeInputError";
}

/**
 * Sends the requests of `input`, without waiting for replies. Prints the errors and the number of
 * replies. If the input is truncated or invalid, throws after the requests before that point have
 * been answered.
 */
export async function pipeRequests(
  session: CliSession,
  input: AsyncIterable<Uint8Array>,
): Promise<boolean> {
  await session.prepareForShards("--pipe", "tenant");
  const client = await session.connect();
  const endMarker = randomUUID();
  const finished = Promise.withResolvers<void>();
  let replies = 0;
  let errors = 0;
  client.onMessage = (reply) => {
    if (reply === endMarker) return finished.resolve();
    replies++;
    if (!(reply instanceof ErrorReply)) return;
    errors++;
    session.write(`${reply.text}\n`);
  };
  const problem = await new RequestSender(client).sendAll(input);
  await client.send(toBuffer(encodeRequest(["ECHO", endMarker])));
  // If the connection closes first, the PING rejects with its ConnectionError.
  await Promise.race([finished.promise, client.closed.then(() => client.call("PING"))]);
  session.write(`errors: ${errors}, replies: ${replies}\n`);
  if (problem !== undefined) throw new PipeInputError(`--pipe: ${problem}`);
  return errors === 0;
}

/**
 * Sends only complete requests. After a partial request, the server would read the closing ECHO as
 * the rest of that request, and would store a wrong value or never answer.
 */
class RequestSender {
  readonly #client: RespClient;
  readonly #decoder = new RequestDecoder();
  #sentCount = 0;
  #isInTransaction = false;

  constructor(client: RespClient) {
    this.#client = client;
  }

  /** Returns what is wrong with the input, if anything. */
  async sendAll(input: AsyncIterable<Uint8Array>): Promise<string | undefined> {
    const problem = await this.#sendUntilProblem(input);
    if (!this.#isInTransaction) return problem;
    await this.#client.send(toBuffer(encodeRequest(["DISCARD"])));
    const cause = problem ?? "the input ends within a transaction: check that the file is complete";
    return `${cause}. The open transaction was discarded`;
  }

  async #sendUntilProblem(input: AsyncIterable<Uint8Array>): Promise<string | undefined> {
    const truncatedMessage = () =>
      `the input ends within request ${this.#sentCount + 1}, which was not sent: ` +
      "check that the file is complete";
    let hasEnded = false;
    try {
      for await (const chunk of input) await this.#send(Buffer.from(chunk));
      hasEnded = true;
      // The last line may have no line ending. An empty line is no request.
      await this.#send(toBuffer("\r\n"));
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      if (hasEnded) return truncatedMessage();
      return `request ${this.#sentCount + 1} is invalid (${error.message}): ` +
        "it and the rest of the input were not sent";
    }
    return this.#decoder.isBetweenRequests ? undefined : truncatedMessage();
  }

  /** Sends the requests that a chunk completes, also those before an invalid one. */
  async #send(chunk: Buffer): Promise<void> {
    let requests = "";
    this.#decoder.push(chunk);
    try {
      for (let argv = this.#decoder.next(); argv !== undefined; argv = this.#decoder.next()) {
        this.#sentCount++;
        requests += encodeRequest(argv);
        if (/^multi$/i.test(argv[0])) this.#isInTransaction = true;
        else if (/^(exec|discard|reset)$/i.test(argv[0])) this.#isInTransaction = false;
      }
    } finally {
      if (requests !== "") await this.#client.send(toBuffer(requests));
    }
  }
}
