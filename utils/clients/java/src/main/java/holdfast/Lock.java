package holdfast;

import holdfast.Nodes.Limits;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.function.Supplier;
import redis.clients.jedis.exceptions.JedisDataException;

/** A lock's name and options. Once they are set, any thread may acquire it, each for itself. */
public final class Lock {
  /** The answer to a LOCK, with when the attempt was sent that got it, by System.nanoTime. */
  record Grant(Reply token, long sent) {}

  /** For the UNLOCK after an acquisition that has ended in doubt. */
  private static final Duration GIVE_UP = Duration.ofSeconds(1);

  final Client client;
  final String name;
  private Duration lease = Duration.ofSeconds(10);
  private Duration patience = Duration.ofHours(1);
  private List<Object> form = List.of();

  Lock(Client client, String name) {
    this.client = client;
    this.name = name;
  }

  /** How soon others get the lock after this process has died; 10 s by default. */
  public Lock lease(Duration time) {
    lease = Nodes.bounded(time);
    return this;
  }

  /** How long to wait for the lock, in line; an hour by default. */
  public Lock waitAtMost(Duration time) {
    patience = Nodes.bounded(time);
    return this;
  }

  /** Holds the lock together with all others who share it, as readers do. */
  public Lock shared() {
    return heldAs(List.of("SHARED"));
  }

  /** Lets so many hold the lock together. */
  public Lock limit(int holders) {
    return heldAs(List.of("LIMIT", holders));
  }

  private Lock heldAs(List<Object> words) {
    if (!form.isEmpty() && !form.equals(words)) {
      throw new IllegalStateException("a lock is either shared or has one limit");
    }
    form = words;
    return this;
  }

  /**
   * Waits for the lock and takes it.
   *
   * @throws HoldfastException.LockTaken when the time to wait is over
   */
  public Held acquire() throws InterruptedException {
    // A new one each time: an owner that holds the lock already would get it again.
    String owner = "/" + UUID.randomUUID();
    try {
      return new Held(this, owner, lease, awaitGrant(owner));
    } catch (HoldfastException.NotDone | HoldfastException.Unknown error) {
      unlock(GIVE_UP, "UNLOCK", name, owner);
      if (Thread.interrupted()) {
        throw new InterruptedException("while waiting for the lock " + name);
      }
      throw error;
    }
  }

  private Grant awaitGrant(String owner) {
    long deadline = System.nanoTime() + patience.toNanos();
    Supplier<Long> leftMs = () -> Math.max(deadline - System.nanoTime(), 0) / 1_000_000;
    // A free lock is taken without a wait, on a connection of the pool.
    for (long waitMs = 0; ; ) {
      long mostMs = waitMs;
      Supplier<List<Object>> words =
          () -> {
            List<Object> all = new ArrayList<>(form);
            all.addAll(List.of("WAIT", Math.min(mostMs, leftMs.get())));
            return all;
          };
      Grant grant = ask(client.waiting(Duration.ofMillis(waitMs)).limits, owner, lease, words);
      if (!grant.token().isNull() && System.nanoTime() - grant.sent() >= lease.toNanos() / 3) {
        // It came after a wait, so the age of its lease is unknown. It begins anew.
        grant = ask(client.limits, owner, lease, () -> List.of("XX"));
      }
      if (!grant.token().isNull()) {
        return grant;
      }
      waitMs = leftMs.get();
      if (waitMs == 0) {
        throw new HoldfastException.LockTaken(name);
      }
    }
  }

  Grant ask(Limits limits, String owner, Duration time, Supplier<List<Object>> words) {
    return client.nodes.attempt(
        limits,
        null,
        true,
        connection -> {
          List<Object> command = new ArrayList<>(List.of("LOCK", name, owner, time.toMillis()));
          command.addAll(words.get());
          long sent = System.nanoTime();
          return new Grant(Commands.call(connection, Commands.encode(command)), sent);
        });
  }

  /** Tries for this time, also in an interrupted thread. */
  void unlock(Duration time, Object... command) {
    try {
      Nodes.despiteInterrupt(() -> client.with(client.limits.renewing(time, time)).plain(command));
    } catch (HoldfastException.NotDone | HoldfastException.Unknown error) {
      // No node answers, and the lease ends by itself.
    } catch (JedisDataException error) {
      if (!Nodes.firstWord(error).equals("WRONGTYPE")) {
        throw error;
      }
    }
  }
}
