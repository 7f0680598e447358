// Preloaded into a server: commands on certain keys throw, to simulate a bug.
import { ChangeRecorder } from "../../../src/storage/metadata/change_recorder.ts";
import { SqlRedisOperations } from "../../../src/storage/keys/sql_operations.ts";

const { touch } = ChangeRecorder.prototype;
ChangeRecorder.prototype.touch = function (kind, db, key) {
  if (key === "defect") throw new TypeError(`planted in ${process.pid}`);
  touch.call(this, kind, db, key);
};

const { find } = SqlRedisOperations.prototype;
SqlRedisOperations.prototype.find = function (db, key) {
  if (key === "unreadable") throw new RangeError(`planted in ${process.pid}`);
  return find.call(this, db, key);
};
