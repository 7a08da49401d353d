package holdfast;

import java.io.IOException;
import java.net.Socket;
import java.util.Set;
import javax.net.ssl.SSLSocket;
import jdk.net.ExtendedSocketOptions;
import redis.clients.jedis.Connection;
import redis.clients.jedis.DefaultJedisSocketFactory;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.JedisClientConfig;
import redis.clients.jedis.exceptions.JedisConnectionException;

/**
 * A connection outside the pool, which any thread may close at any moment. It has one socket at most:
 * Jedis would connect a closed connection again, without its login and database.
 */
final class Line implements AutoCloseable {
  private static final int KEEP_IDLE_S = 5;
  private static final int KEEP_INTERVAL_S = 2;
  private static final int KEEP_COUNT = 3;

  private final HostAndPort address;
  private final JedisClientConfig config;
  private final Set<Line> all;
  private volatile Connection connection;
  private Socket socket;
  private boolean isClosed;

  /** It is in {@code all} until it is closed. */
  Line(HostAndPort address, JedisClientConfig config, Set<Line> all) {
    this.address = address;
    this.config = config;
    this.all = all;
    all.add(this);
  }

  /** Connects and logs in at the first call. One thread at a time may use the result. */
  Connection connection() {
    if (connection == null) {
      connection = new Connection(this::createSocket, config);
    }
    return connection;
  }

  private Socket createSocket() {
    Socket made = new DefaultJedisSocketFactory(address, config).createSocket();
    synchronized (this) {
      if (!isClosed && socket == null) {
        socket = made;
        probeEarly(made);
        return made;
      }
    }
    closeQuietly(made);
    throw new JedisConnectionException("the connection is closed");
  }

  /** So that a wait notices when the node's machine is gone. Jedis hides the socket that is under TLS. */
  private static void probeEarly(Socket socket) {
    if (socket instanceof SSLSocket || !socket.supportedOptions().contains(ExtendedSocketOptions.TCP_KEEPIDLE)) {
      return;
    }
    try {
      socket.setOption(ExtendedSocketOptions.TCP_KEEPIDLE, KEEP_IDLE_S);
      socket.setOption(ExtendedSocketOptions.TCP_KEEPINTERVAL, KEEP_INTERVAL_S);
      socket.setOption(ExtendedSocketOptions.TCP_KEEPCOUNT, KEEP_COUNT);
    } catch (IOException error) {
      throw new JedisConnectionException(error);
    }
  }

  @Override
  public void close() {
    Socket open;
    synchronized (this) {
      isClosed = true;
      open = socket;
    }
    all.remove(this);
    if (open != null) {
      closeQuietly(open);
    }
  }

  private static void closeQuietly(Socket socket) {
    try (socket) {
      socket.setSoTimeout(Node.CLOSE_MS);
    } catch (IOException error) {
      // It is of no use either way.
    }
  }
}
