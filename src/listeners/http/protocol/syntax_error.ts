/** An invalid HTTP/1.1 request. The connection answers with `status` and closes. */
export class HttpSyntaxError extends Error {
  override name = "HttpSyntaxError";
  readonly status: 400 | 431 | 501 | 505;

  constructor(message: string, status: 400 | 431 | 501 | 505 = 400) {
    super(message);
    this.status = status;
  }
}
