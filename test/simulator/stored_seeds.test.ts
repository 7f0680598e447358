import { seedRuns, testRuns } from "./planting/seed_runs.ts";

testRuns(seedRuns().gate);
