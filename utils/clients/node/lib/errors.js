// What can go wrong. Errors that the server answers are ioredis's ReplyError, and not among these.
'use strict';

const { ReplyError } = require('ioredis');

class HoldfastError extends Error {
  get name() {
    return this.constructor.name;
  }
}

// No node could do it in time, and nothing was done.
class NotDone extends HoldfastError {}

// It was sent and may have been done. To settle it, call again with `{ once: error.once }`. There is no `once` if
// nothing can settle it: in a database in memory, or when its reply is no longer kept.
class Unknown extends HoldfastError {
  constructor(message, options) {
    super(message, options);
    this.once = options.once;
  }
}

// Others held the lock for as long as the caller would wait.
class LockTaken extends HoldfastError {}

// The lock is lost, and nothing was written.
class LockLost extends HoldfastError {}

// The log doesn't go back that far any more. Read the keys anew, and then the changes since.
class ChangesLost extends HoldfastError {}

// A key isn't as a transaction has asked for, and nothing was written.
class Changed extends HoldfastError {}

// Another worker has the job or has finished it, and nothing was written.
class JobLost extends Changed {}

// A transaction has run, and one of its commands has failed. As in Redis, the others were done. Its name and message are
// those of that command's ReplyError.
class CommandFailed extends ReplyError {
  constructor(cause, replies) {
    super(cause.message);
    Object.assign(this, { cause, command: cause.command, replies });
  }

  get name() {
    return this.cause.name;
  }
}

// Whether the server has refused a request as a whole, with an error that begins so.
function isRefusal(error, code) {
  return error?.name === 'ReplyError' && !(error instanceof CommandFailed) && code.test(error.message);
}

// The history doesn't go back that far any more. It has everything from `begin` on.
class Gone extends HoldfastError {
  constructor(message, options) {
    super(message, options);
    this.begin = Number(message.split(' ').pop());
  }
}

module.exports = {
  Changed,
  ChangesLost,
  CommandFailed,
  Gone,
  HoldfastError,
  JobLost,
  LockLost,
  LockTaken,
  NotDone,
  Unknown,
  isRefusal,
};
