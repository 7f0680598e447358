// Runs the programs in java/ and go/. Each argument is a way: "NAME URL URL TIMEOUT_MS". For each
// way, a program repeats its workloads, and prints "step WAY WORKLOAD OUTCOME [DETAIL]".
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { launch, type Launched, runToEnd, scratchDirectory, until } from "../harness.ts";

/** The directory with the libraries of java/pom.xml, and the Go tool; "" if they are missing. */
export const JARS = process.env.JAVA_CLIENTS ?? "";
export const GO = process.env.GO_TOOL ?? "";
export const NEEDS_JARS = "Java and its clients in $JAVA_CLIENTS, which .ci/long installs";
export const NEEDS_GO = "Go in $GO_TOOL, which .ci/long installs";
/** With the optimizer, compiling the libraries takes minutes. .ci/install has the same flags. */
export const GO_FLAGS = [
  "-C",
  join(import.meta.dir, "go"),
  "-buildvcs=false",
  "-gcflags=all=-N -l -dwarf=false",
  "-ldflags=-s",
  "-tags=netgo",
];
/** For a short run on few processors. */
export const JVM_FLAGS = [
  "-XX:TieredStopAtLevel=1",
  "-XX:+UseSerialGC",
  "-Xms256m",
  "-XX:+UnlockDiagnosticVMOptions",
  "-XX:-BytecodeVerificationRemote",
  // With less, each asynchronous task starts a thread.
  "-Djava.util.concurrent.ForkJoinPool.common.parallelism=2",
];

/** The workloads of each library. */
const WORKLOADS = Object.entries({
  spring: ["session", "session-expiry", "cache", "listener"],
  jedis: ["counter", "transaction", "cache"],
  redisson: ["watchdog", "waiter", "fenced-lock", "delayed-queue", "local-cache"],
  "go-redis": ["counter", "transaction", "queue"],
  rueidis: ["counter", "cache"],
}).flatMap(([library, names]) => names.map((name) => `${library}-${name}`));

/** How two instances of an application reach the data. */
export interface Way {
  readonly name: "proxy" | "direct";
  readonly urls: readonly [string, string];
  /** The timeout of commands. 0 leaves each library its default. */
  readonly timeoutMs: number;
}

export interface Step {
  readonly way: string;
  readonly workload: string;
  /**
   * `missed`: a message or an invalidation has not come. `repeated`: a write has taken effect more
   * often than it was acknowledged. `wrong`: an acknowledged write is lost, or a lock held twice.
   */
  readonly outcome: "ok" | "error" | "missed" | "repeated" | "wrong";
  readonly detail: string;
}

/** The running programs. */
export class Workloads {
  readonly #programs: { readonly running: Launched; offset: number }[];
  readonly #steps: Step[] = [];
  #ended: Launched | undefined;

  private constructor(programs: readonly Launched[]) {
    this.#programs = programs.map((running) => ({ running, offset: 0 }));
    for (const each of programs) void each.server.exited.then(() => this.#ended = each);
  }

  /** Compiles and starts them. They trust the certificate in `caFile`. */
  static async start(ways: readonly Way[], caFile?: string): Promise<Workloads> {
    const built = scratchDirectory();
    const folder = join(import.meta.dir, "java");
    const sources = readdirSync(folder).filter((name) => name.endsWith(".java"));
    const classes = ["-cp", `${built}:${JARS}/*`];
    const javac = ["javac", ...JVM_FLAGS.map((flag) => `-J${flag}`), "-proc:none", ...classes];
    await run([...javac, "-d", built, ...sources.map((name) => join(folder, name))]);
    await run([GO, "build", ...GO_FLAGS, "-o", join(built, "workloads")]);
    const trust = caFile === undefined ? [] : await trustFlags(caFile);
    const java = ["java", ...JVM_FLAGS, `-Djava.io.tmpdir=${built}`, ...trust, ...classes];
    const words = ways.map(({ name, urls, timeoutMs }) => [name, ...urls, timeoutMs].join(" "));
    const jvm = launch([...java, "applications.Workloads", ...words], built, {});
    let hasEnded = false;
    void jvm.server.exited.then(() => hasEnded = true);
    // Other load would only slow its start.
    await until(() => hasEnded || /^step /m.test(jvm.output()), "Java to start", 400_000, 250);
    return new Workloads([
      jvm,
      launch([join(built, "workloads"), ...words], built, { SSL_CERT_FILE: caFile ?? "" }),
    ]);
  }

  /** Waits until each workload of these ways has begun and completed a successful step. */
  async goOn(ways: readonly Way[]): Promise<void> {
    const start = this.#read().length;
    let stuck: unknown[] = [];
    const haveGoneOn = () => {
      const steps = this.#read().slice(start);
      stuck = ways.flatMap(({ name }) =>
        WORKLOADS.flatMap((workload) => {
          const own = steps.filter((step) => step.way === name && step.workload === workload);
          const isDone = own.slice(1).some(({ outcome }) => outcome === "ok");
          return isDone ? [] : [own.at(-1) ?? `${name} ${workload}`];
        })
      );
      return stuck.length === 0;
    };
    await until(haveGoneOn, "the workloads to go on", 200_000, 250).catch((cause) => {
      throw new Error(`No progress: ${JSON.stringify(stuck)}`, { cause });
    });
  }

  /** Returns the steps that have failed since the last call. */
  takeFailures(): Step[] {
    return this.#read().splice(0).filter(({ outcome }) => outcome !== "ok");
  }

  #read(): Step[] {
    if (this.#ended) throw new Error(`A program has ended:\n${this.#ended.output().slice(-9000)}`);
    for (const program of this.#programs) {
      const text = program.running.output();
      const lines = text.slice(program.offset, text.lastIndexOf("\n") + 1);
      program.offset += lines.length;
      for (const [, way, workload, outcome, detail] of lines.matchAll(STEP)) {
        this.#steps.push({ way, workload, outcome: outcome as Step["outcome"], detail });
      }
    }
    return this.#steps;
  }
}

const STEP = /step (proxy|direct) (\S+) (\S+) ?(.*)/g;

/** Returns the flags with which a JVM trusts this certificate. */
export async function trustFlags(caFile: string): Promise<string[]> {
  const store = join(scratchDirectory(), "balsa.p12");
  const target = ["-keystore", store, "-storepass", "changeit"];
  await run(["keytool", "-importcert", "-noprompt", "-file", caFile, ...target]);
  return [`-Djavax.net.ssl.trustStore=${store}`, "-Djavax.net.ssl.trustStorePassword=changeit"];
}

/** Returns a program's output, and throws it if the program fails. */
export async function run(words: readonly string[]): Promise<string> {
  const { code, output } = await runToEnd(words, "", 200_000);
  if (code !== 0) throw new Error(`${words.join(" ")}: exit code ${code}\n${output}`);
  return output;
}
