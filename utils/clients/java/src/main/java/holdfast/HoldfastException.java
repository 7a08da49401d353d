package holdfast;

import java.util.List;
import java.util.Optional;

/** What can go wrong, apart from errors that the server answers: those are JedisDataExceptions. */
public abstract sealed class HoldfastException extends RuntimeException {
  private static final long serialVersionUID = 1L;

  private HoldfastException(String message, Throwable cause) {
    super(message, cause);
  }

  /** No node could do the request in time, or the thread was interrupted. Nothing was done. */
  public static final class NotDone extends HoldfastException {
    private static final long serialVersionUID = 1L;

    NotDone(Throwable cause) {
      super("no node could do it in time: " + cause.getMessage(), cause);
    }
  }

  /** The request was sent, and may have been done. */
  public static final class Unknown extends HoldfastException {
    private static final long serialVersionUID = 1L;
    private final String once;

    Unknown(String once, Throwable cause) {
      super("no answer in time; it may have been done: " + cause.getMessage(), cause);
      this.once = once;
    }

    /**
     * The id that settles it with {@link Client#once}. Empty if nothing can: in a database in memory,
     * or when its reply is no longer kept.
     */
    public Optional<String> once() {
      return Optional.ofNullable(once);
    }
  }

  /** A transaction has run, and one of its commands has failed. As in Redis, the others were done. */
  public static final class CommandFailed extends HoldfastException {
    private static final long serialVersionUID = 1L;
    private final transient List<Reply> replies;

    CommandFailed(Throwable cause, List<Reply> replies) {
      super("a command of the transaction failed, the others were done: " + cause.getMessage(), cause);
      this.replies = replies;
    }

    /** The reply of each command; see {@link Reply#isError}. */
    public List<Reply> replies() {
      return replies;
    }
  }

  /** Others held the lock for as long as the caller would wait. */
  public static final class LockTaken extends HoldfastException {
    private static final long serialVersionUID = 1L;

    LockTaken(String name) {
      super("another owner holds the lock " + name, null);
    }
  }

  /** The lock is no longer held. Nothing was written. */
  public static final class LockLost extends HoldfastException {
    private static final long serialVersionUID = 1L;

    LockLost(String name, Throwable cause) {
      super("the lock " + name + " is lost", cause);
    }
  }
}
