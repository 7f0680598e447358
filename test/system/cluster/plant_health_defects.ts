// Preloaded into a server: the metrics history throws, and the key "lost" is never found.
import { History } from "../../../src/server/monitoring/history.ts";
import { CachedRedisOperations } from "../../../src/storage/keys/cached_operations.ts";

History.prototype.tick = () => {
  throw new TypeError("planted");
};

const { find } = CachedRedisOperations.prototype;
CachedRedisOperations.prototype.find = function (db, key) {
  return key === "lost" ? undefined : find.call(this, db, key);
};
