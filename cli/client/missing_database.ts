import { DATABASE_COUNT, DATABASES_MAX } from "../../src/constants.ts";

export const OUT_OF_RANGE = "ERR DB index is out of range";

/** The error for a database that the cluster or the tenant does not have, with its remedy. */
export function missingDatabaseText(db: number, isTenant: boolean): string {
  if (isTenant) {
    return `${OUT_OF_RANGE}: a tenant has ${DATABASE_COUNT} databases, regardless of --databases`;
  }
  const remedy = db < DATABASES_MAX
    ? `the cluster needs --databases ${db + 1} or more`
    : `--databases is at most ${DATABASES_MAX}`;
  return `${OUT_OF_RANGE}: ${remedy}`;
}
