// Runs an HttpServer on the runtime that starts this file, and prints its port. Clients that do not
// read their response time out after twelve seconds: on a busy machine, the kernel can take several
// seconds to report the progress of a slow reader.
import { type BodyStream, HttpResponse } from "../../../src/listeners/http/protocol/response.ts";
import { HttpServer } from "../../../src/listeners/http/server.ts";

const BIG = "x".repeat(16 << 20);
/** More than any system buffers between two sockets: Linux takes up to 32 MiB on the way in. */
const HUGE = "x".repeat(64 << 20);
const PIECE = BIG.slice(0, 100_000);

/** Returns an endless stream, or one that ends after a large piece, as for a dropped client. */
function stream(isDropped: boolean): BodyStream {
  let pieces = 0;
  return {
    next: () => isDropped ? [HUGE, undefined][pieces++] : PIECE,
    cancel() {},
  };
}

const server = await HttpServer.listen({
  host: "127.0.0.1",
  port: 0,
  timeouts: { reader: 12_000, end: 2000 },
  answer: ({ target }) => {
    if (target === "/dropped") return new HttpResponse(200, {}, stream(true));
    if (target === "/stream") return new HttpResponse(200, {}, stream(false));
    return new HttpResponse(200, {}, target === "/huge" ? HUGE : BIG);
  },
});
console.log(server.port);
