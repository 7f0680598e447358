/** The RDB file that SAVE and BGSAVE write on this node. */
export interface DumpsView {
  /** Whether a file is being written. */
  readonly isSaving: boolean;
  /** Unix time in milliseconds of the latest file, or of the node's start if there is none. */
  readonly savedAtMs: number;
  /**
   * Writes the file. Resolves to the reason if that failed. Call it only if none is being written.
   */
  save(): Promise<string | undefined>;
}
