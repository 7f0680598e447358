import { DATABASE_COUNT, DATABASES_MAX } from "../../src/constants.ts";

export const OUT_OF_RANGE = "ERR DB index is out of range";

/** The error for a database that the cluster or the tenant lacks, with its remedy. */
export function missingDatabase(db: number, isTenant: boolean): string {
  const remedy = isTenant
    ? `a tenant has ${DATABASE_COUNT} databases, regardless of --databases`
    : db < DATABASES_MAX
    ? `the cluster needs --databases ${db + 1} or more`
    : `--databases is at most ${DATABASES_MAX}`;
  return `${OUT_OF_RANGE}: ${remedy}`;
}
