import process from "node:process";
import { createInterface } from "node:readline/promises";

/** Asks on the terminal whether to continue. */
export async function askToContinue(output: NodeJS.WriteStream = process.stdout): Promise<boolean> {
  const lines = createInterface({ input: process.stdin, output });
  try {
    return (await lines.question('Type "yes" to continue: ')).trim() === "yes";
  } finally {
    lines.close();
  }
}
