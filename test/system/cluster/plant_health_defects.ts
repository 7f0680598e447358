// Preloaded into a server: the metrics history throws, and the key "lost" is never found.
import { History } from "../../../src/server/features/monitoring/history.ts";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";

History.prototype.tick = () => {
  throw new TypeError("planted");
};

const { find } = SqlRedisOperations.prototype;
SqlRedisOperations.prototype.find = function (db, key) {
  return key === "lost" ? undefined : find.call(this, db, key);
};
