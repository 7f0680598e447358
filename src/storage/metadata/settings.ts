import type { Bytes } from "../../base/bytes.ts";
import { DATABASE_COUNT } from "../../constants.ts";
import type { SqlDatabase } from "../sqlite/types.ts";
import { NamedTable } from "./named_table.ts";
import { ShardTable } from "./shards.ts";
import { Sources } from "./source.ts";
import { Streams } from "./stream_position.ts";
import { Timelines } from "./timelines.ts";

/** The setting with the number of the default tenant's databases. It never decreases. */
export const DATABASES_IN_EFFECT = "\0databases";

/** The parameters that CONFIG SET has set for all nodes. They are part of the state. */
export class SettingsTable extends NamedTable<Bytes> {
  readonly shards: ShardTable = new ShardTable(this);
  readonly timelines: Timelines = new Timelines(this);
  readonly sources: Sources = new Sources(this);
  readonly streams: Streams = new Streams(this);

  constructor() {
    super("setting");
  }

  override load(sql: SqlDatabase): void {
    super.load(sql);
    this.shards.load();
    this.timelines.load();
    this.sources.load();
    this.streams.load();
  }

  get databaseCount(): number {
    return Number(this.find(DATABASES_IN_EFFECT) ?? DATABASE_COUNT);
  }
}
