import { ConnectionError } from "./resp_client.ts";

/** Settles as `promise` does, or rejects with ConnectionError after the timeout. */
export function within<T>(timeoutMs: number, promise: Promise<T>): Promise<T> {
  const late = Promise.withResolvers<never>();
  const timer = setTimeout(() => late.reject(new ConnectionError("no answer in time")), timeoutMs);
  return Promise.race([promise, late.promise]).finally(() => clearTimeout(timer));
}
