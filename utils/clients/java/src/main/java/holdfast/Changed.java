package holdfast;

import redis.clients.jedis.exceptions.JedisDataException;

/** A key isn't as a transaction has asked for. Nothing was written. */
public class Changed extends JedisDataException {
  private static final long serialVersionUID = 1L;

  Changed(String message, Throwable cause) {
    super(message, cause);
  }
}
