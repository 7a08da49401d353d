import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;

/** What all Java programs share. libraries.py describes how they are run. */
public abstract class Checks {
  interface Step {
    void run() throws Exception;
  }

  /** Runs a step while it holds a lock. Returns false if it didn't get the lock. */
  interface Guard {
    boolean around(Step inside) throws Exception;
  }

  static final int THREADS = 4;
  static final int STEPS = 60;
  static final String MASTER = "mymaster";
  static final List<String> NODES = List.of(System.getenv("NODES").split(","));
  static final String KIND = System.getenv("KIND");
  /** Its slot is in the first partition, whose leader a failover kills. */
  static final String LEADERS_KEY = "{b}" + KIND;

  static final boolean FAILOVER = System.getenv("FAILOVER") != null;
  static final BufferedReader INPUT = new BufferedReader(new InputStreamReader(System.in));

  abstract void features() throws Exception;

  /** One step of the load. */
  abstract void step() throws Exception;

  /** Checks what the load has left. */
  void afterLoad() throws Exception {}

  public static void main(String[] args) {
    try {
      Checks checks = (Checks) Class.forName(args[0]).getDeclaredConstructor().newInstance();
      if (!FAILOVER) {
        checks.features();
      }
      load(checks::step, FAILOVER);
      checks.afterLoad();
      System.exit(0);
    } catch (Throwable error) {
      error.printStackTrace();
      System.exit(1);
    }
  }

  static String key(Object name) {
    return KIND + ":" + name;
  }

  static void equal(Object actual, Object expected) {
    if (!Objects.equals(actual, expected)) {
      throw new AssertionError("expected " + expected + ", got " + actual);
    }
  }

  static void waitFor(String what, Callable<Boolean> condition) throws Exception {
    long deadline = System.nanoTime() + 90_000_000_000L;
    while (!condition.call()) {
      if (System.nanoTime() > deadline) {
        throw new AssertionError("waited in vain for: " + what);
      }
      Thread.sleep(5);
    }
  }

  /** Has several threads repeat a step. Only over a failover may a step fail. */
  static void load(Step step, boolean failover) throws Exception {
    AtomicInteger done = new AtomicInteger();
    AtomicBoolean over = new AtomicBoolean();
    Map<String, Integer> errors = new ConcurrentSkipListMap<>();
    List<Thread> threads = new ArrayList<>();
    for (int i = 0; i < THREADS; i++) {
      threads.add(new Thread(() -> repeat(step, over, done, errors)));
      threads.get(i).start();
    }
    try {
      waitFor("the first steps", () -> done.get() >= STEPS || (!failover && !errors.isEmpty()));
      equal(errors, Map.of());
      if (failover) {
        System.out.println("under load");
        INPUT.readLine();
        int before = done.get();
        waitFor("steps after the failover", () -> done.get() >= before + STEPS);
      }
    } finally {
      over.set(true);
      System.out.println("errors: " + errors);
    }
    for (Thread thread : threads) {
      thread.join();
    }
    equal(errors.keySet().stream().filter(error -> !failover || error.startsWith("Assertion")).toList(), List.of());
  }

  private static void repeat(Step step, AtomicBoolean over, AtomicInteger done, Map<String, Integer> errors) {
    while (!over.get()) {
      try {
        step.run();
        done.incrementAndGet();
      } catch (Exception | AssertionError error) {
        String text = error.getClass().getSimpleName() + " " + error.getMessage();
        errors.merge(text.substring(0, Math.min(text.length(), 90)).replaceAll("\\d+", "N"), 1, Integer::sum);
        LockSupport.parkNanos(20_000_000);
      }
    }
  }

  /** Counts the holders of a lock. */
  static final class Holders {
    private final AtomicInteger inside = new AtomicInteger();
    private final AtomicInteger overlaps = new AtomicInteger();

    void enter(Guard guard) throws Exception {
      Step alone =
          () -> {
            overlaps.addAndGet(inside.incrementAndGet() - 1);
            Thread.sleep(1);
            inside.decrementAndGet();
          };
      waitFor("the lock", () -> guard.around(alone));
      check();
    }

    void check() {
      equal(overlaps.get(), 0);
    }
  }

  /** The replies to INCR: none may come twice, and the key can't end below one of them. */
  static final class Counts {
    private final Set<Long> seen = ConcurrentHashMap.newKeySet();

    void add(long count) {
      equal(seen.add(count), true);
    }

    void check(String last) {
      long end = Long.parseLong(last);
      equal(seen.stream().allMatch(count -> count <= end) && (FAILOVER || end == seen.size()), true);
      System.out.println("unacknowledged increments: " + (end - seen.size()));
    }
  }
}
