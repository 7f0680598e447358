/** Counters of an HTTP listener since its start. */
export class HttpCounts {
  /** Responses by status code. */
  readonly answers = new Map<number, number>();
  /** Requests without a response yet. */
  inProgress = 0;
  /** Received bytes of request bodies. */
  bytesIn = 0;
  /** Sent bytes of response bodies, including streams. */
  bytesOut = 0;
  /** Open event streams. */
  streams = 0;
  /** Event streams that were ended because the client was too slow. */
  streamsDropped = 0;

  count(status: number): void {
    this.answers.set(status, (this.answers.get(status) ?? 0) + 1);
  }
}
