import { chmodSync, lstatSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { ListenError } from "../runtime/listen_error.ts";

/** Removes the file that a server left behind when it was killed. Other files stay. */
export function removeOldSocket(path: string): void {
  if (lstatSync(path, { throwIfNoEntry: false })?.isSocket()) rmSync(path);
}

/** As `removeOldSocket`, but rejects with a ListenError if a program listens on the socket. */
export async function removeUnusedSocket(path: string): Promise<void> {
  const isUsed = await new Promise<boolean>((resolve) => {
    const socket = connect({ path }).on("error", () => resolve(false)).on("connect", () => {
      socket.destroy();
      resolve(true);
    });
  });
  if (isUsed) throw new ListenError(path, 0, { code: "EADDRINUSE" });
  removeOldSocket(path);
}

/** Sets the socket's permissions. `mode` is octal, and 0 keeps the default. */
export function setSocketMode(path: string, mode: string): void {
  const bits = Number.parseInt(mode, 8);
  if (bits !== 0) chmodSync(path, bits);
}
