package applications;

import java.net.URI;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;

/**
 * Repeats the steps of each library, and prints their outcomes. ../workloads.ts describes the
 * arguments and the output. A timeout of 0 leaves each library its default.
 */
public record Workloads(String way, URI first, URI second, int timeoutMs) {
  /** A message or an invalidation that takes longer counts as missed. */
  static final int PATIENCE_MS = 20_000;
  private static final int PAUSE_MS = 300;
  private static final List<Thread> THREADS = new ArrayList<>();

  interface Step {
    void run(long number) throws Exception;
  }

  private static class FailedCheck extends Exception {
    FailedCheck(String message) {
      super(message);
    }
  }

  public static void main(String[] arguments) {
    try {
      for (String argument : arguments) {
        String[] words = argument.split(" ");
        var workloads = new Workloads(
            words[0], URI.create(words[1]), URI.create(words[2]), Integer.parseInt(words[3]));
        SpringWorkloads.start(workloads);
        JedisWorkloads.start(workloads);
        RedissonWorkloads.start(workloads);
      }
      THREADS.forEach(Thread::start);
    } catch (Throwable error) {
      error.printStackTrace();
      // The libraries' threads would keep the process alive.
      Runtime.getRuntime().halt(1);
    }
  }

  /** A key that no other way uses. */
  String key(String name) {
    return way + ":" + name;
  }

  void repeat(String name, Step step) {
    THREADS.add(new Thread(() -> {
      for (long number = 1; ; number++) {
        String outcome = "ok";
        try {
          Thread.sleep(PAUSE_MS);
          step.run(number);
        } catch (FailedCheck failure) {
          outcome = failure.getMessage();
        } catch (Exception error) {
          outcome = "error " + error;
        }
        System.out.println("step " + way + " " + name + " " + outcome);
      }
    }));
  }

  /** Ends the step with this outcome unless the condition holds. */
  static void check(boolean holds, String outcome, String detail) throws Exception {
    if (!holds) throw new FailedCheck(outcome + " " + detail);
  }

  /** Checks the reply to an increment. */
  static void checkCount(long before, long after) throws Exception {
    check(after == before + 1, after > before ? "repeated" : "wrong", before + ", then " + after);
  }

  static void await(String what, Callable<Boolean> condition) throws Exception {
    for (int waitedMs = 0; !condition.call(); waitedMs += 50) {
      check(waitedMs < PATIENCE_MS, "missed", what);
      Thread.sleep(50);
    }
  }
}
