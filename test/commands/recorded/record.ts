import { readFileSync, writeFileSync } from "node:fs";
import { RedisReference } from "../redis_reference.ts";
import { argvOf, parseRows, ROW_FILES } from "./rows.ts";

// Writes the replies into the rows of this folder, as redis-server 8.8 gives them.
const reference = await RedisReference.start();
for (const path of ROW_FILES) {
  const text = readFileSync(path, "utf8");
  const connection = await reference.connect(2);
  const replies = await connection.exec([["FLUSHALL"], ...parseRows(text).map(argvOf)]);
  const lines = text.split("\n").filter((line) => !line.startsWith("  "));
  let at = 0;
  const recorded = lines.map((line) =>
    line === "" || line.startsWith("# ") ? line : `${line}\n  ${JSON.stringify(replies[++at])}`
  );
  writeFileSync(path, recorded.join("\n"));
}
await reference.stop();
