import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { OfflineError } from "./server.ts";

/** The part of the URL after "#", such as "/data/user:1". Renders again when it changes. */
export function useRoute(): string {
  const [route, setRoute] = useState(location.hash.slice(1) || "/cluster");
  useEffect(() => {
    const follow = () => setRoute(location.hash.slice(1) || "/cluster");
    addEventListener("hashchange", follow);
    return () => removeEventListener("hashchange", follow);
  }, []);
  return route;
}

/** Resolves when the page is visible. */
function seen(): Promise<void> {
  if (!document.hidden) return Promise.resolve();
  return new Promise((resolve) =>
    document.addEventListener("visibilitychange", () => resolve(), { once: true })
  );
}

/** The pause after a request without an answer, and the minimum pause after a refused one. */
const OFFLINE_RETRY_MS = 1000;
const REFUSED_RETRY_MS = 3000;

/**
 * Calls `request` repeatedly while the page is visible. The returned function stops the calls, and
 * aborts the signal.
 */
function repeat(request: (signal: AbortSignal) => Promise<void>, everyMs: number): () => void {
  const end = new AbortController();
  const { signal } = end;
  const run = async () => {
    while (!signal.aborted) {
      await seen();
      if (signal.aborted) return;
      let pauseMs = everyMs;
      try {
        await request(signal);
      } catch (error) {
        pauseMs = error instanceof OfflineError
          ? OFFLINE_RETRY_MS
          : Math.max(everyMs, REFUSED_RETRY_MS);
      }
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
  };
  void run();
  return () => end.abort();
}

export interface Polled<Value> {
  readonly value: Value | undefined;
  readonly error: string;
  readonly again: () => void;
}

/** Polls `request` while the page is visible. */
export function usePolled<Value>(
  request: (signal: AbortSignal) => Promise<Value>,
  everyMs: number,
): Polled<Value> {
  const [state, setState] = useState<{ value?: Value; error: string }>({ error: "" });
  const latest = useRef(request);
  latest.current = request;
  const [turn, setTurn] = useState(0);
  useEffect(() =>
    repeat(async (signal) => {
      try {
        const value = await latest.current(signal);
        if (!signal.aborted) setState({ value, error: "" });
      } catch (error) {
        if (!signal.aborted) setState((old) => ({ ...old, error: messageOf(error) }));
        throw error;
      }
    }, everyMs), [everyMs, turn]);
  return { value: state.value, error: state.error, again: () => setTurn((old) => old + 1) };
}

export interface Read<Value> {
  /** The last value that was read. It stays while the next one is read. */
  readonly value: Value | undefined;
  readonly error: string;
  readonly isReading: boolean;
}

/** Reads once, and again when one of the inputs changes. */
export function useRead<Value>(
  read: () => Promise<Value>,
  inputs: readonly unknown[],
): Read<Value> {
  const turn = useMemo(() => ({}), inputs);
  const [state, setState] = useState<{ value?: Value; error: string; turn?: object }>({
    error: "",
  });
  useLayoutEffect(() => {
    let isOver = false;
    read().then(
      (value) => isOver || setState({ value, error: "", turn }),
      (error) => isOver || setState(({ value }) => ({ value, error: messageOf(error), turn })),
    );
    return () => {
      isOver = true;
    };
  }, [turn]);
  return { value: state.value, error: state.error, isReading: state.turn !== turn };
}

const REFUSED = "This user may not";

/** The text of an error. A permission error is reworded, without the server's error code. */
export function messageOf(error: unknown): string {
  const text = error instanceof Error ? error.message : String(error);
  if (text.startsWith("CROSSSLOT Keys")) {
    return "With several shards, both names need the same {hash tag}.";
  }
  const command = /^NOPERM .* run the '([^']+)' command/.exec(text)?.[1];
  if (command !== undefined) return `${REFUSED} run ${command.replace("|", " ").toUpperCase()}.`;
  const object = /^NOPERM No permissions to access (?:a )?(\w+)/.exec(text)?.[1];
  return object === undefined ? text : `${REFUSED} access this ${object}.`;
}

/** Whether a text of `messageOf` is about a missing permission. */
export function isRefusal(message: string): boolean {
  return message.startsWith(REFUSED);
}

/** Whether an error of the server means that the user may run a command, but not on its key. */
export function isKeyRefusal(error: string | null): boolean {
  return error !== null && messageOf(error) === `${REFUSED} access this key.`;
}
