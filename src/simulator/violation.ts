/** The broken invariant, and how it was broken. */
export interface Violation {
  readonly invariant: string;
  readonly detail: string;
}

/** Reports that an invariant is broken. */
export type Violate = (invariant: string, detail: string) => void;
