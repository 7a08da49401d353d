package holdfast;

import java.nio.charset.StandardCharsets;
import java.util.List;
import redis.clients.jedis.exceptions.JedisDataException;

/** The reply to a command, in the form that RESP2 gives it. */
public final class Reply {
  private final Object value;

  Reply(Object value) {
    this.value = value;
  }

  public boolean isNull() {
    return value == null;
  }

  /** Whether it is the error of one command in a transaction. Reading it throws that error. */
  public boolean isError() {
    return value instanceof JedisDataException;
  }

  /** An integer, or a text that is one. */
  public long asLong() {
    return value instanceof Long number ? number : Long.parseLong(asString());
  }

  /** The bytes of a text; null for a null reply. */
  public byte[] asBytes() {
    if (value == null || value instanceof byte[]) {
      return (byte[]) value;
    }
    throw isNo("text");
  }

  /** A text in UTF-8, or an integer's digits; null for a null reply. */
  public String asString() {
    if (value instanceof Long) {
      return value.toString();
    }
    return value == null ? null : new String(asBytes(), StandardCharsets.UTF_8);
  }

  public List<Reply> asList() {
    if (value instanceof List<?> elements) {
      return elements.stream().map(Reply::new).toList();
    }
    throw isNo("array");
  }

  @Override
  public String toString() {
    if (value instanceof List) {
      return asList().toString();
    }
    return value instanceof byte[] ? asString() : String.valueOf(value);
  }

  private RuntimeException isNo(String kind) {
    return value instanceof JedisDataException error
        ? error
        : new IllegalStateException("the reply is no " + kind + ": " + this);
  }
}
