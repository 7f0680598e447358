import { existsSync, lchownSync, lstatSync, readdirSync, realpathSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import process from "node:process";
import { messageOf } from "../src/base/errors.ts";
import { dataDirectoryIn, hasNodeData } from "./serve/volume.ts";

const ROOT_UID = 0;

interface Owner {
  readonly uid: number;
  readonly gid: number;
}

/**
 * Call this before a command writes the data directory at `path`. If root runs the command, the
 * files are given to the directory's owner at exit, so that a node can open them. A new directory
 * gets the owner of `model` if that is given, and otherwise the owner of its parent.
 */
export function keepOwner(path: string, model?: string): void {
  if (process.getuid?.() !== ROOT_UID) return;
  // The data directory, or the outermost of its parents that the command will create.
  let top = resolve(dataDirectoryIn(path));
  while (!existsSync(dirname(top))) top = dirname(top);
  const owner = statSync([top, model ?? top].find((each) => existsSync(each)) ?? dirname(top));
  if (owner.uid === ROOT_UID || !owner.isDirectory()) return;
  // Other files in the directory are not Balsa's.
  const foreignFiles = existsSync(top) && !hasNodeData(top) ? readdirSync(top) : ["lost+found"];
  process.on("exit", () => {
    try {
      if (existsSync(top)) changeOwner(realpathSync(top), owner, foreignFiles);
    } catch (error) {
      console.error(`balsa: cannot give ${top} to user ${owner.uid}: ${messageOf(error)}`);
    }
  });
}

/** Changes owners recursively. Skips links, because they may point to any of root's files. */
function changeOwner(path: string, owner: Owner, except: readonly string[] = []): void {
  const stats = lstatSync(path);
  if (stats.isDirectory()) {
    for (const name of readdirSync(path)) {
      if (!except.includes(name)) changeOwner(join(path, name), owner);
    }
  } else if (!stats.isFile() || stats.nlink > 1) return;
  if (stats.uid === ROOT_UID) lchownSync(path, owner.uid, owner.gid);
}
