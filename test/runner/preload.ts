// The system adds a server's processor time to that of its test only if the test awaits its end.
import { afterAll } from "bun:test";
import { cleanupAll } from "../system/harness.ts";

afterAll(cleanupAll);
