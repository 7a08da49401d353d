package holdfast;

import java.time.Duration;
import java.time.Instant;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;
import redis.clients.jedis.exceptions.JedisDataException;

/** The keys with a prefix, and their changes. */
public final class History {
  private static final int PAGE_SIZE = 1000;

  /** A node that is cut off says so only when a wait is over, so each one is short. */
  private static final long LONGEST_BLOCK_MS = 1000;

  private static final long PAUSE_MS = 10;

  /**
   * What a key is from one revision on.
   *
   * @param value a null reply if the key was deleted, or has expired
   */
  public record Entry(Reply key, Reply value, long revision) {}

  /**
   * The changes of one revision, and so never a part of a transaction.
   *
   * @param revision where to go on from
   * @param reset these are all keys that there are: forget the others
   */
  public record Update(long revision, List<Entry> entries, boolean reset) {
    /** Brings a copy of the keys, as texts in UTF-8, up to this revision. */
    public void apply(Map<String, String> values) {
      if (reset) {
        values.clear();
      }
      for (Entry entry : entries) {
        values.compute(entry.key().asString(), (key, old) -> entry.value().asString());
      }
    }
  }

  /** Where CHANGES begins. */
  private record Place(String word, long number) {}

  private final Client client;
  private final String prefix;

  History(Client client, String prefix) {
    this.client = client;
    this.prefix = prefix;
  }

  /** Makes the history, or changes for how long it remembers. Needs the right to HISTORY KEEP. */
  public void keep(Duration time) {
    client.plain("HISTORY", "KEEP", prefix, time.toMillis());
  }

  /** The same, with a limit for the size of what it remembers. */
  public void keep(Duration time, long mostBytes) {
    client.plain("HISTORY", "KEEP", prefix, time.toMillis(), "BYTES", mostBytes);
  }

  /**
   * Hands each change to {@code handler}, once and in order, until that returns false. Once a node
   * has answered, it goes on trying for as long as none does.
   *
   * @param after the revision after which to begin; with 0 it begins by an update that has all keys.
   *     Another such update comes whenever the history has lost the place.
   */
  public void follow(long after, Predicate<Update> handler) throws InterruptedException {
    followFrom(after == 0 ? null : new Place("AFTER", after), handler);
  }

  /** The same from behind the newest revision on. */
  public void followFromNow(Predicate<Update> handler) throws InterruptedException {
    followFrom(new Place("AFTER", client.plain("CHANGES", prefix, "AFTER", "NOW").asList().get(0).asLong()), handler);
  }

  /** The same from this time on. */
  public void followSince(Instant time, Predicate<Update> handler) throws InterruptedException {
    followFrom(new Place("SINCE", time.toEpochMilli()), handler);
  }

  /** Without a place it begins with all keys. */
  private void followFrom(Place place, Predicate<Update> handler) throws InterruptedException {
    for (boolean wasAnswered = false; ; wasAnswered = true) {
      Deque<Update> updates = new ArrayDeque<>();
      try {
        place = new Place("AFTER", place != null ? readChanges(place, updates) : readAll(updates));
      } catch (JedisDataException error) {
        if (!Nodes.firstWord(error).equals("GONE")) {
          throw error;
        }
        place = null;
        Thread.sleep(PAUSE_MS);
      } catch (HoldfastException error) {
        Thread.sleep(PAUSE_MS); // throws if an interrupt was the cause
        if (!wasAnswered || client.nodes.isOver()) {
          throw error;
        }
      }
      for (Update update : updates) {
        if (!handler.test(update)) {
          return;
        }
      }
    }
  }

  /** Reads all pages as of one revision, and returns that. */
  private long readAll(Deque<Update> updates) {
    List<Reply> page = client.plain("RANGE", prefix, "LIMIT", PAGE_SIZE + 1).asList();
    long revision = page.get(0).asLong();
    List<Entry> entries = new ArrayList<>();
    while (true) {
      List<Reply> keys = page.get(2).asList();
      keys.stream().limit(PAGE_SIZE).forEach(key -> entries.add(entryOf(key.asList())));
      if (keys.size() <= PAGE_SIZE) {
        updates.add(new Update(revision, entries, true));
        return revision;
      }
      byte[] next = keys.get(PAGE_SIZE).asList().get(0).asBytes();
      page = client.plain("RANGE", prefix, "LIMIT", PAGE_SIZE + 1, "FROM", next, "REV", revision).asList();
    }
  }

  /** Returns where to go on from. */
  private long readChanges(Place place, Deque<Update> updates) {
    long blockMs = Math.max(Math.min(LONGEST_BLOCK_MS, client.limits.answer().toMillis() / 5), 1);
    List<Reply> reply =
        client.plain("CHANGES", prefix, place.word(), place.number(), "LIMIT", PAGE_SIZE, "BLOCK", blockMs).asList();
    for (Reply change : reply.get(1).asList()) {
      Entry entry = entryOf(change.asList().subList(1, 4)); // after the kind of change
      if (updates.isEmpty() || updates.getLast().revision() != entry.revision()) {
        updates.add(new Update(entry.revision(), new ArrayList<>(), false));
      }
      updates.getLast().entries().add(entry);
    }
    return reply.get(0).asLong();
  }

  private static Entry entryOf(List<Reply> fields) {
    return new Entry(fields.get(0), fields.get(1), fields.get(2).asLong());
  }
}
