// The simulator observes a node by replacing methods of its parts, so that production code needs
// no hooks.

import type { RaftCore, Ready } from "../raft/types.ts";

type Method = (...args: never[]) => unknown;

/** Replaces a method. `replacement` gets the original one, bound to its object, and the arguments. */
export function around<T extends Record<K, Method>, K extends keyof T>(
  target: T,
  name: K,
  replacement: (original: T[K], ...args: Parameters<T[K]>) => ReturnType<T[K]>,
): void {
  const original = target[name].bind(target) as T[K];
  target[name] = ((...args: Parameters<T[K]>) => replacement(original, ...args)) as Method as T[K];
}

/** Calls `observer` with the arguments before each call of a method. */
export function before<T extends Record<K, Method>, K extends keyof T>(
  target: T,
  name: K,
  observer: (...args: Parameters<T[K]>) => void,
): void {
  const original = target[name].bind(target);
  target[name] = ((...args: Parameters<T[K]>) => {
    observer(...args);
    return original(...args);
  }) as Method as T[K];
}

/** Calls `observer` with the arguments after each call of a method. */
export function after<T extends Record<K, Method>, K extends keyof T>(
  target: T,
  name: K,
  observer: (...args: Parameters<T[K]>) => void,
): void {
  const original = target[name].bind(target);
  target[name] = ((...args: Parameters<T[K]>) => {
    const result = original(...args);
    observer(...args);
    return result;
  }) as Method as T[K];
}

/** Calls `observer` with each Ready that a Raft core returns. */
export function onReady(raft: Pick<RaftCore, "ready">, observer: (ready: Ready) => void): void {
  const original = raft.ready.bind(raft);
  raft.ready = () => {
    const ready = original();
    if (ready !== undefined) observer(ready);
    return ready;
  };
}
