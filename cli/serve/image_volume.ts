// Tells the image's health check, which does not see the container's command, where the data are.
import { readFileSync, writeFileSync } from "node:fs";

/** Only the image has this file. */
const PATH = "/run/balsa-volume";

/** Records the directory of --data, if this is the image and its root file system is writable. */
export function recordVolume(directory: string): void {
  try {
    writeFileSync(PATH, `${directory}\n`, { flag: "r+" });
  } catch {
    // The health check then uses BALSA_DATA.
  }
}

/** The directory of the container's node; undefined outside the image. */
export function recordedVolume(): string | undefined {
  try {
    return readFileSync(PATH, "utf8").split("\n")[0] || undefined;
  } catch {
    return undefined;
  }
}
