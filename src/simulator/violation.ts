/** The broken invariant, and how it was broken. */
export interface Violation {
  readonly invariant: string;
  readonly detail: string;
  /**
   * Set if the invariant is a premise of the simulator, and no promise of the product. The run is
   * then _void_: it has shown neither a bug nor its absence.
   */
  readonly isPremise?: true;
}

/** The start of the name of an invariant that demands progress. */
export const LIVENESS = "liveness: ";

/** Describes a premise that does not hold. */
export function brokenPremise(premise: string, detail: string): Violation {
  return { invariant: `premise: ${premise}`, detail, isPremise: true };
}

/** Reports that an invariant is broken. */
export type Violate = (invariant: string, detail: string) => void;
