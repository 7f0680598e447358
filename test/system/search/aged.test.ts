import { expect, test } from "bun:test";
import { bunPath, runToEnd } from "../harness.ts";
import { sample } from "../../sample.ts";

const LONG = 300_000;

test.each(sample(["search/results", "search/model", "clients/scan"], 2))(
  "%s passes on aged data",
  async (name) => {
    const bun = ["env", "BALSA_RUNTIME=bun", "BALSA_TEST_ALL=", bunPath()];
    const args = [
      "--preload",
      "./test/aged.ts",
      `--timeout=${LONG}`,
      `./test/system/${name}.test.ts`,
    ];
    const { code, output } = await runToEnd([...bun, "test", ...args], "", LONG);
    expect(code, output).toBe(0);
  },
  LONG,
);
