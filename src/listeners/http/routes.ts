import { type Context, Hono, type Next } from "hono";
import type { HttpResponse } from "./protocol/response.ts";

/**
 * The routes of the listener, which Hono's router chooses. Requests are read from plain sockets and
 * not from Hono's Request, so a handler's context has only the parsed request.
 */
export class Routes<Asked extends object> {
  readonly #app = new Hono<{ Bindings: Asked }>();

  /** Registers `run` for these pages and all methods. */
  on(
    pages: readonly string[],
    run: (asked: Asked, page: string) => HttpResponse | Promise<HttpResponse>,
  ): this {
    for (const page of pages) {
      this.#app.all(page, ({ env }) => run(env, page) as unknown as Response);
    }
    return this;
  }

  /** Calls the route of a page. The page must be registered. */
  answer(page: string, asked: Asked): HttpResponse | Promise<HttpResponse> {
    const [handlers] = this.#app.router.match("POST", page);
    const run = handlers[0][0][0];
    return run({ env: asked } as Context, NO_NEXT) as HttpResponse | Promise<HttpResponse>;
  }
}

const NO_NEXT: Next = () => Promise.resolve();
