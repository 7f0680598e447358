import { afterAll, expect } from "bun:test";
import { runBalsa } from "../../cli/run_balsa.ts";
import { spreadTurns, testWithServer } from "../../machine.ts";
import { cleanupAll, startBalsa, until } from "../harness.ts";
import { backedUp, call, FAST } from "./backed_up.ts";
import { ENVIRONMENT, s3, startSeaweed } from "./seaweed.ts";

afterAll(cleanupAll);

testWithServer("WEED")(
  "each runtime backs up to a real S3 server, also after it was emptied",
  async () => {
    const endpoint = await startSeaweed();
    for (const { runtime } of spreadTurns(import.meta.file).filter(({ isMissing }) => !isMissing)) {
      const url = `s3://bucket/${runtime} backups`;
      const at = ["--backup-endpoint", endpoint];
      const args = ["--backup-to", url, ...at, ...FAST];
      const node = await startBalsa({ runtime, args, env: ENVIRONMENT });
      const check = async (...flags: string[]) => {
        const { stdout, stderr } = await runBalsa(
          ["backup-check", url, ...at, ...flags],
          ENVIRONMENT,
        );
        return /: (\d+) keys? as of/.exec(stdout)?.[1] ?? stderr;
      };
      const indexes: number[] = [];
      await backedUp(node);
      for (const key of ["a", "b", "c"]) {
        await call(node, "SET", key, "1");
        indexes.push(await backedUp(node));
      }
      for (const [at, index] of indexes.entries()) {
        expect(await check("--at", `${index}`)).toBe(
          `${at + 1}`,
        );
      }

      const list = await (await s3.fetch(`${endpoint}/bucket?list-type=2&prefix=${runtime}`))
        .text();
      for (const [, key] of list.matchAll(/<Key>([^<]*)/g)) {
        await s3.fetch(`${endpoint}/bucket/${encodeURI(key)}`, { method: "DELETE" });
      }
      // Without writes, the leader would look at the bucket only once a minute.
      await until(async () => {
        await call(node, "SET", "a", "1");
        return /starting a new chain.*chain=2/.test(node.output());
      }, "a second chain");
      await backedUp(node);
      await call(node, "SET", "last", "1");
      await node.stop();
      expect(await check()).toBe("4");
    }
  },
  600_000,
);
