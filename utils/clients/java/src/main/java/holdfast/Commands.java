package holdfast;

import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import redis.clients.jedis.Connection;
import redis.clients.jedis.exceptions.JedisDataException;

/** Commands as bytes, and their way over a connection. */
final class Commands {
  /** These would change a connection that other requests share. */
  private static final Pattern CHANGES_CONNECTION =
      Pattern.compile(
          "(AUTH|DISCARD|EXEC|FEED|MONITOR|MULTI|P?SYNC|[PS]?(UN)?SUBSCRIBE|QUIT|READ(ONLY|WRITE)|RESET|SELECT|(UN)?WATCH"
              + "|HELLO \\S+|CLIENT (CACHING|NO-EVICT|NO-TOUCH|REPLY|SETINFO|SETNAME|TRACKING))( |$)",
          Pattern.CASE_INSENSITIVE);

  private static final byte[][] MULTI = encode(List.of("MULTI"));
  private static final byte[][] EXEC = encode(List.of("EXEC"));

  private Commands() {}

  /** Turns a caller's command into bytes, before anything of it is sent. */
  static byte[][] checked(List<?> command) {
    if (command.isEmpty()) {
      throw new IllegalArgumentException("a command needs a name");
    }
    byte[][] words = encode(command);
    String start =
        Arrays.stream(words)
            .limit(2)
            .map(word -> new String(word, 0, Math.min(word.length, 32), StandardCharsets.ISO_8859_1))
            .collect(Collectors.joining(" "));
    Matcher changing = CHANGES_CONNECTION.matcher(start);
    if (changing.lookingAt()) {
      throw new IllegalArgumentException(changing.group(1) + " needs a connection of your own, or an option of Client");
    }
    return words;
  }

  static byte[][] encode(List<?> command) {
    return command.stream().map(Commands::encodeWord).toArray(byte[][]::new);
  }

  private static byte[] encodeWord(Object word) {
    if (word instanceof byte[] bytes) {
      return bytes;
    }
    if (word instanceof CharSequence || word instanceof Number) {
      return word.toString().getBytes(StandardCharsets.UTF_8);
    }
    throw new IllegalArgumentException(word + " is neither a text, a number nor a byte[]");
  }

  static Reply call(Connection connection, byte[][] command) {
    send(connection, command);
    return new Reply(connection.getOne());
  }

  /** Throws if this user may not run MULTI: the node would do the commands one by one. */
  static void checkMulti(Connection connection) {
    call(connection, MULTI);
    call(connection, EXEC); // ends the transaction even if it is refused
  }

  /** Returns the reply or the error of each command; throws if the transaction has not run. */
  static List<?> exec(Connection connection, byte[][] once, List<byte[][]> commands) {
    List<byte[][]> all = new ArrayList<>();
    all.add(MULTI);
    if (once.length > 0) {
      all.add(once);
    }
    all.addAll(commands);
    all.add(EXEC);
    all.forEach(command -> send(connection, command));
    List<Object> replies = connection.getMany(all.size());
    if (!(replies.get(replies.size() - 1) instanceof List<?> results)) {
      JedisDataException error = firstError(replies); // that of a queued command says more than EXECABORT
      throw Nodes.firstWord(error).equals("CHANGED") ? new Changed(error.getMessage(), error) : error;
    }
    return results;
  }

  /** Null: there is none. */
  static JedisDataException firstError(List<?> replies) {
    return (JedisDataException)
        replies.stream().filter(JedisDataException.class::isInstance).findFirst().orElse(null);
  }

  private static void send(Connection connection, byte[][] command) {
    connection.sendCommand(() -> command[0], Arrays.copyOfRange(command, 1, command.length));
  }
}
