import holdfast.Client;
import holdfast.Held;
import holdfast.HoldfastException;
import holdfast.Lock;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import redis.clients.jedis.exceptions.JedisDataException;

/** Takes the orders of own_libraries.py, for the Java library. */
public final class OwnLibrary {
  private static final Client CLIENT =
      new Client(System.getenv("HOLDFAST_NODES"), config -> config.password(System.getenv("PASSWORD")))
          .withTimeouts(Duration.ofMillis(Long.parseLong(System.getenv("TIMEOUT_MS"))), Duration.ofSeconds(2));

  private static Held held;

  private static Object obey(String order, String[] words) throws InterruptedException {
    Object[] rest = Arrays.copyOfRange(words, Math.min(1, words.length), words.length, Object[].class);
    return switch (order) {
      case "call" -> CLIENT.call((Object[]) words);
      case "once" -> CLIENT.once(words[0]).call(rest);
      case "transaction" -> CLIENT.transaction(
              Arrays.stream(words).map(command -> List.of(command.split(","))).toArray(List<?>[]::new))
          .stream().map(Object::toString).collect(Collectors.joining(" "));
      case "sequence" -> CLIENT.sequence(words[0]);
      case "lock" -> {
        held = CLIENT.lock(words[0]).lease(Duration.ofMillis(Long.parseLong(words[1])))
            .waitAtMost(Duration.ofMillis(Long.parseLong(words[2]))).acquire();
        yield held.token();
      }
      case "plain-once" -> CLIENT.once(words[0]).plain(rest);
      case "shared", "limit" -> {
        Lock lock = CLIENT.lock(words[0]).waitAtMost(Duration.ZERO);
        (order.equals("shared") ? lock.shared() : lock.limit(2)).acquire();
        yield "held";
      }
      case "cancel" -> isInterruptedIn(words[0]);
      case "held" -> held.call((Object[]) words);
      case "lost" -> held.isLost();
      case "release" -> {
        held.close();
        yield "released";
      }
      case "follow" -> follow(words[0]);
      default -> throw new IllegalArgumentException(order);
    };
  }

  private static boolean isInterruptedIn(String lock) {
    CompletableFuture.delayedExecutor(300, TimeUnit.MILLISECONDS).execute(Thread.currentThread()::interrupt);
    try {
      CLIENT.lock(lock).acquire();
      return false;
    } catch (InterruptedException error) {
      return true;
    }
  }

  private static String follow(String prefix) throws InterruptedException {
    Map<String, String> values = new TreeMap<>();
    CLIENT.history(prefix).follow(0, update -> {
      update.apply(values);
      System.out.println((update.reset() ? "reset " : "update ") + update.entries().size() + " " + values.size());
      return !values.containsKey(prefix + "end");
    });
    return "ended";
  }

  private static String answer(String[] line) throws InterruptedException {
    try {
      return String.valueOf(obey(line[0], Arrays.copyOfRange(line, 1, line.length)));
    } catch (HoldfastException.Unknown error) {
      return "Unknown " + error.once().orElse("");
    } catch (HoldfastException.CommandFailed | JedisDataException | IllegalStateException error) {
      return "error " + error.getMessage();
    } catch (HoldfastException error) {
      return error.getClass().getSimpleName();
    }
  }

  public static void main(String[] args) throws Exception {
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      System.out.println(answer(line.split(" ")));
    }
    CLIENT.close();
  }
}
