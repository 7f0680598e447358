// Preloaded into a server: commands of the log may do a 200th of what they may otherwise.
import { COMMAND_UNITS_MAX } from "../../../src/constants.ts";
import { WORK_LIMITS } from "../../../src/storage/keys/state_store.ts";

Object.assign(WORK_LIMITS, { commandUnitsMax: COMMAND_UNITS_MAX / 200 });
