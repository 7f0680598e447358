import type { Bytes } from "../../base/bytes.ts";
import { NamedTable } from "./named_table.ts";

/** The parameters that CONFIG SET has set for all nodes. They are part of the state. */
export class SettingsTable extends NamedTable<Bytes> {
  constructor() {
    super("setting", "value");
  }
}
