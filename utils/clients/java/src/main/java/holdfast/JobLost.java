package holdfast;

/** Another worker has the job or has finished it. Nothing was written. */
public final class JobLost extends Changed {
  private static final long serialVersionUID = 1L;

  JobLost(String job, Throwable cause) {
    super("the job " + job + " is no longer this worker's", cause);
  }
}
