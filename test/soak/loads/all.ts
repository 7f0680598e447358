import type { Dice } from "../dice.ts";
import type { Run } from "../run.ts";
import { startArchive } from "./archive.ts";
import { startCaches } from "./caches.ts";
import { startCounters, startHttp } from "./counters.ts";
import { startDirect } from "./direct.ts";
import { startHistory } from "./history.ts";
import type { Load } from "./load.ts";
import { startImport, startOperator } from "./operator.ts";
import { startPages } from "./pages.ts";
import { startQueue } from "./queue.ts";
import { startSessions } from "./sessions.ts";
import { startSubscribers } from "./subscribers.ts";
import { startTenants } from "./tenants.ts";
import { startTransactions } from "./transactions.ts";

/** Each load, with the share of the seeds that draw it. */
export const LOADS = {
  history: { share: 1, start: startHistory },
  counters: { share: 1, start: startCounters },
  sessions: { share: 0.4, start: startSessions },
  http: { share: 0.4, start: startHttp },
  queue: { share: 0.4, start: startQueue },
  pages: { share: 0.75, start: startPages },
  subscribers: { share: 0.5, start: startSubscribers },
  caches: { share: 0.5, start: startCaches },
  import: { share: 0.4, start: startImport },
  operator: { share: 0.6, start: startOperator },
  archive: { share: 0.4, start: startArchive },
  transactions: { share: 0.5, start: startTransactions },
  direct: { share: 0.5, start: startDirect },
  // The event `move-tenant` brings it.
  tenants: { share: 0, start: startTenants },
} satisfies Record<LoadName, { share: number; start(run: Run, dice: Dice): Load }>;

export type LoadName =
  | "history"
  | "counters"
  | "sessions"
  | "http"
  | "queue"
  | "pages"
  | "subscribers"
  | "caches"
  | "import"
  | "operator"
  | "archive"
  | "transactions"
  | "direct"
  | "tenants";
