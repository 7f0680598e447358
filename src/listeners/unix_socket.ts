import { chmodSync, lstatSync, rmSync } from "node:fs";

/** Removes the file that a server left behind when it was killed. Other files stay. */
export function removeOldSocket(path: string): void {
  if (lstatSync(path, { throwIfNoEntry: false })?.isSocket()) rmSync(path);
}

/** Sets the socket's permissions. `mode` is octal, and 0 keeps the default. */
export function allowSocket(path: string, mode: string): void {
  const bits = Number.parseInt(mode, 8);
  if (bits !== 0) chmodSync(path, bits);
}
