import process from "node:process";

/** The build defines this constant, so the package and the executables have no test switches. */
declare const BALSA_IS_BUILT: true | undefined;

type Name = "CRASH" | "LOG_BYTES" | "BUN_SQLITE" | "DETECTOR_SCALE";

/** The value of the variable BALSA_TEST_`name`, in the source and in a build for tests. */
export function testSwitch(name: Name): string | undefined {
  return typeof BALSA_IS_BUILT === "undefined" ? process.env[`BALSA_TEST_${name}`] : undefined;
}

/**
 * The factor for each time after which a silent or slow node counts as failed. Tests raise it, so
 * that a loaded machine does not look like a failure.
 */
export const DETECTOR_SCALE: number = Number(testSwitch("DETECTOR_SCALE") ?? 1);
