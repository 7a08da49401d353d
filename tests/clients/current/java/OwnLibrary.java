import holdfast.Changed;
import holdfast.Client;
import holdfast.Held;
import holdfast.History;
import holdfast.HoldfastException;
import holdfast.Job;
import holdfast.Lock;
import holdfast.Reply;
import java.io.BufferedReader;
import java.io.File;
import java.io.FileInputStream;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.function.Predicate;
import java.util.stream.Collectors;
import redis.clients.jedis.SslOptions;
import redis.clients.jedis.exceptions.JedisDataException;

/** Takes the orders of scenarios.py, for the Java library. */
public final class OwnLibrary {
  private static final Client CLIENT =
      new Client(
              System.getenv("HOLDFAST_NODES"),
              config -> config.user(System.getenv("OWN_USERNAME")).password(System.getenv("OWN_PASSWORD"))
                  .database(Integer.parseInt(System.getenv().getOrDefault("OWN_DB", "0"))).sslOptions(tls()))
          .withTimeouts(millis(System.getenv("OWN_TIMEOUT_MS")), millis(System.getenv("OWN_ANSWER_MS")));

  private static Held held;
  private static Job job;

  private static SslOptions tls() {
    if (System.getenv("OWN_CA") == null) {
      return System.getenv("OWN_TLS") == null ? null : SslOptions.builder().build();
    }
    try (InputStream ca = new FileInputStream(System.getenv("OWN_CA"))) {
      KeyStore trusted = KeyStore.getInstance("JKS");
      trusted.load(null);
      trusted.setCertificateEntry("ca", CertificateFactory.getInstance("X.509").generateCertificate(ca));
      File file = new File(System.getenv("OWN_CA") + ".jks");
      try (OutputStream out = new FileOutputStream(file)) {
        trusted.store(out, "trusted".toCharArray());
      }
      return SslOptions.builder().trustStoreType("JKS").truststore(file, "trusted".toCharArray()).build();
    } catch (IOException | GeneralSecurityException error) {
      throw new IllegalStateException(error);
    }
  }

  private static Duration millis(String text) {
    return text.equals("forever") ? ChronoUnit.FOREVER.getDuration() : Duration.ofMillis(Long.parseLong(text));
  }

  private static Object[] from(int first, String[] words) {
    return Arrays.copyOfRange(words, first, words.length, Object[].class);
  }

  private static List<?>[] commands(int first, String[] words) {
    return Arrays.stream(words).skip(first).map(command -> List.of(command.split(","))).toArray(List<?>[]::new);
  }

  private static String joined(List<Reply> replies) {
    return replies.stream().map(reply -> reply.isError() ? "error" : reply.toString()).collect(Collectors.joining(" "));
  }

  private static Object obey(String order, String[] words) throws Exception {
    return switch (order) {
      case "call" -> CLIENT.call(from(0, words));
      case "plain" -> CLIENT.plain(from(0, words));
      case "once" -> CLIENT.once(words[0]).call(from(1, words));
      case "plain-once" -> CLIENT.once(words[0]).plain(from(1, words));
      case "keep" -> CLIENT.keeping(millis(words[0])).once(words[1]).call(from(2, words));
      case "wait" -> CLIENT.waiting(millis(words[0])).call(from(1, words));
      case "transaction" -> joined(CLIENT.transaction(commands(0, words)));
      case "ifrev" -> joined(CLIENT.ifRevisions(Map.of(words[0], Long.valueOf(words[1]))).transaction(commands(2, words)));
      case "sequence" -> CLIENT.sequence(words[0]);
      case "crowd" -> crowd(Integer.parseInt(words[0]), Integer.parseInt(words[1]), from(2, words));
      case "keep-history" -> {
        CLIENT.history(words[0]).keep(millis(words[1]), Long.parseLong(words[2]));
        yield "kept";
      }
      case "follow" -> follow(words[0], words.length > 1 ? words[1] : null);
      case "cancel" -> cancel(millis(words[0]), Arrays.copyOfRange(words, 1, words.length));
      case "close" -> {
        CLIENT.close();
        yield "closed";
      }
      default -> obeyOnLeases(order, words);
    };
  }

  private static Object obeyOnLeases(String order, String[] words) throws InterruptedException {
    return switch (order) {
      case "lock" -> {
        held = CLIENT.lock(words[0]).lease(millis(words[1])).waitAtMost(millis(words[2])).acquire();
        yield held.token();
      }
      case "shared", "limit" -> {
        Lock lock = CLIENT.lock(words[0]).waitAtMost(Duration.ZERO);
        (order.equals("shared") ? lock.shared() : lock.limit(2)).acquire();
        yield "held";
      }
      case "held" -> held.call(from(0, words));
      case "held-transaction" -> joined(held.transaction(commands(0, words)));
      case "lost" -> held.isLost();
      case "release" -> {
        held.close();
        yield held.awaitLost(millis("forever")) ? "released" : "held";
      }
      case "add" -> words[2].equals("0")
          ? CLIENT.queue(words[0]).add(words[1])
          : CLIENT.queue(words[0]).add(words[1], Instant.now().plus(millis(words[2])));
      case "take" -> {
        job = CLIENT.queue(words[0]).lease(millis(words[1])).take(millis(words[2])).orElse(null);
        yield job == null ? "none" : job.name();
      }
      case "done" -> joined(job.done(commands(0, words)));
      case "retry" -> {
        job.retry(millis(words[0]));
        yield "retried";
      }
      case "job-lost" -> job.isLost();
      case "work" -> {
        CLIENT.queue(words[0]).lease(millis(words[1])).retryAfter(millis("200")).onError((failed, error) -> {}).work(OwnLibrary::handle);
        yield "stopped";
      }
      default -> throw new AssertionError(order);
    };
  }

  private static void handle(Job taken) throws InterruptedException {
    System.out.println("took " + taken.name() + " " + System.currentTimeMillis());
    Thread.sleep(Long.parseLong(taken.name().substring(taken.name().lastIndexOf(':') + 1)));
    if (taken.name().startsWith("fail")) {
      throw new IllegalStateException("it fails");
    }
    if (!taken.name().startsWith("plain")) {
      taken.done(List.of("HINCRBY", "results", taken.name(), 1));
    }
  }

  private static long crowd(int callers, int calls, Object[] command) throws Exception {
    ExecutorService threads = Executors.newFixedThreadPool(callers);
    Callable<Long> call = () -> CLIENT.call(command).asLong();
    long highest = 0;
    for (Future<Long> reply : threads.invokeAll(Collections.nCopies(callers * calls, call))) {
      highest = Math.max(highest, reply.get());
    }
    threads.shutdown();
    return highest;
  }

  private static String cancel(Duration after, String[] line) {
    CompletableFuture.delayedExecutor(after.toMillis(), TimeUnit.MILLISECONDS).execute(Thread.currentThread()::interrupt);
    String answer = answer(line);
    return Thread.interrupted() && answer.matches("NotDone|Unknown .*") ? "cancelled" : answer;
  }

  private static String follow(String prefix, String start) throws InterruptedException {
    Map<String, String> values = new TreeMap<>();
    Predicate<History.Update> handler = update -> {
      update.apply(values);
      System.out.println((update.reset() ? "reset " : "update ") + update.entries().size() + " " + values.size());
      return !values.containsKey(prefix + "end");
    };
    if (start == null) {
      CLIENT.history(prefix).follow(0, handler);
    } else if (start.equals("now")) {
      CLIENT.history(prefix).followFromNow(handler);
    } else {
      CLIENT.history(prefix).followSince(Instant.ofEpochMilli(Long.parseLong(start)), handler);
    }
    return "ended";
  }

  private static String answer(String[] line) {
    try {
      return String.valueOf(obey(line[0], Arrays.copyOfRange(line, 1, line.length))).replace('\n', ' ');
    } catch (HoldfastException.Unknown error) {
      return "Unknown " + error.once().orElse("");
    } catch (HoldfastException.CommandFailed error) {
      return "CommandFailed " + joined(error.replies()) + ": " + error.getMessage();
    } catch (HoldfastException | Changed error) {
      return error.getClass().getSimpleName();
    } catch (JedisDataException | IllegalStateException | IllegalArgumentException error) {
      return "error " + error.getMessage();
    } catch (InterruptedException error) {
      return "cancelled";
    } catch (Exception error) {
      return error.toString();
    }
  }

  public static void main(String[] args) throws Exception {
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
      if (line.startsWith("& ")) {
        String[] words = line.substring(2).split(" ");
        new Thread(() -> System.out.println(answer(words))).start();
      } else {
        System.out.println(answer(line.split(" ")));
      }
    }
    CLIENT.close();
  }
}
