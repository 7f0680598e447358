// The releases. Each row has stored data, a replay of random commands, and an upgrade.

export interface Release {
  /** As in the changelog. */
  readonly name: string;
  /** Its code in the git history, and the prefix of its archives. */
  readonly commit: string;
  /** The newest version of the state machine that it knows. */
  readonly stateVersion: number;
}

/** Oldest first. The version in package.json gets its row when the next one begins. */
export const RELEASES: readonly Release[] = [
  { name: "0.1.0", commit: "2f0abcb", stateVersion: 4 },
  { name: "0.2.0", commit: "6b19ccc", stateVersion: 6 },
  { name: "0.3.0", commit: "dcc3877", stateVersion: 7 },
  { name: "0.4.0", commit: "aa61f42", stateVersion: 8 },
  { name: "0.5.0", commit: "5210f20", stateVersion: 9 },
  { name: "0.6.0", commit: "8cdd85e", stateVersion: 10 },
  { name: "0.7.0", commit: "61022b9", stateVersion: 11 },
  { name: "0.8.0", commit: "737ea42", stateVersion: 12 },
  { name: "0.9.0", commit: "2e06bad", stateVersion: 13 },
];

/** The only release that stored elements in rows. */
export const FIRST_RELEASE: Release = RELEASES[0];
export const LAST_RELEASE: Release = RELEASES.at(-1)!;
/** These are tested at a small scale, as they store values as the last one does. */
export const RELEASES_BETWEEN: readonly Release[] = RELEASES.slice(1, -1);

/** The first release that knows a version of the state machine. */
export function releaseWith(stateVersion: number): Release {
  const release = RELEASES.find((each) => each.stateVersion >= stateVersion);
  if (release === undefined) throw new Error(`No row of RELEASES has version ${stateVersion}`);
  return release;
}

/** The files of this folder that a release has written. */
export function archivesOf({ commit }: Release): string[] {
  return ["stopped", "killed", "backups", "backup-file"].map((kind) => `${commit}-${kind}.tar.xz`);
}
