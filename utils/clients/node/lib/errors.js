// What can go wrong. Errors that the server answers are ioredis's ReplyError, and not among these.
'use strict';

class HoldfastError extends Error {
  get name() {
    return this.constructor.name;
  }
}

// No node could do it in time, and nothing was done.
class NotDone extends HoldfastError {}

// It was sent and may have been done. To settle it, call again with `{ once: error.once }`. In a database in
// memory there is no `once`: nothing can settle it there.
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

// A key hasn't the revision that a transaction has asked for, and nothing was written.
class Changed extends HoldfastError {}

// The history doesn't go back that far any more. It has everything from `begin` on.
class Gone extends HoldfastError {
  constructor(message, options) {
    super(message, options);
    this.begin = Number(message.split(' ').pop());
  }
}

module.exports = { Changed, ChangesLost, Gone, HoldfastError, LockLost, LockTaken, NotDone, Unknown };
