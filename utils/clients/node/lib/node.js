// One node: a connection for all requests that are answered at once, and others for those that wait.
'use strict';

const Redis = require('ioredis');

const MOST_IDLE = 4; // connections that waited and are kept for the next ones
const LONGEST_TIMER_MS = 2 ** 31 - 1;
// These change the connection, which is shared.
const NOT_SHARED =
  /^(AUTH|CLIENT|DISCARD|EXEC|HELLO|MONITOR|MULTI|[PS]?(UN)?SUBSCRIBE|QUIT|READ(ONLY|WRITE)|RESET|SELECT|(UN)?WATCH)$/i;

// Whoever repeats a request has to know whether it may be done twice, so ioredis repeats none.
const NO_RETRIES = {
  autoResendUnfulfilledCommands: false,
  disableClientInfo: true,
  enableOfflineQueue: false,
  enableReadyCheck: false,
  lazyConnect: true,
  maxRetriesPerRequest: 0,
  reconnectOnError: null,
  retryStrategy: null,
};

function checked(command) {
  const words = command.flat();
  for (const word of words) {
    const known = ['string', 'number', 'bigint'].includes(typeof word) || Buffer.isBuffer(word);
    if (!known) throw new TypeError(`${words[0]}: ${word} is neither a text, a number nor a Buffer`);
  }
  if (NOT_SHARED.test(words[0])) throw new TypeError(`${words[0]} needs a connection of your own`);
  return words;
}

// The promise's outcome, or an error when that takes too long.
async function within(ms, promise) {
  let timer;
  const late = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new Error(`no answer in ${Math.round(ms)} ms`)), Math.min(ms, LONGEST_TIMER_MS));
  });
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}

class Connection {
  #first; // what is to be answered before anything else is sent
  #mayMulti = false;
  #redis;

  constructor(options) {
    const { db, username, password, ...others } = options;
    this.#first = [
      ...(password ? [['AUTH', ...(username ? [username] : []), password]] : []),
      ...(db ? [['SELECT', db]] : []),
    ];
    this.#redis = new Redis({ ...others, ...NO_RETRIES });
    this.ended = new Promise((resolve) => this.#redis.once('end', resolve));
  }

  async open(answerMs) {
    let cause = null;
    this.#redis.on('error', (error) => (cause = error));
    try {
      await this.#redis.connect(); // has a limit of its own
      for (const words of this.#first) await within(answerMs, this.send(words));
      return this;
    } catch (error) {
      this.close();
      throw cause || error;
    }
  }

  get isOpen() {
    return this.#redis.status === 'ready';
  }

  // Replies are as the server sends them, whatever ioredis makes of those to some commands.
  send(words, buffers = false) {
    const [name, ...args] = words;
    const replyEncoding = buffers ? null : 'utf8';
    return this.#redis.sendCommand(new Redis.Command(String(name).toUpperCase(), args, { replyEncoding }));
  }

  // The replies to what is between MULTI and EXEC.
  async transaction(commands, buffers) {
    // All is sent at once. If MULTI were refused, the others would be done one by one.
    if (!this.#mayMulti) await Promise.all([this.send(['MULTI']), this.send(['EXEC'])]);
    this.#mayMulti = true;
    const all = [['MULTI'], ...commands, ['EXEC']];
    return (await Promise.all(all.map((words) => this.send(words, buffers)))).pop();
  }

  close() {
    if (this.#redis.status === 'end') return;
    this.#redis.disconnect();
    this.#redis.stream?.destroy(); // a node that hangs doesn't close its end
  }
}

class Node {
  #answerMs;
  #connections = new Set();
  #idle = [];
  #options;
  #shared = null;

  constructor(options, answerMs) {
    this.#answerMs = answerMs;
    this.#options = options;
  }

  // The connection for requests that are answered at once.
  shared() {
    if (this.#shared === null) {
      const opening = this.#open();
      const forget = () => {
        if (this.#shared === opening) this.#shared = null;
      };
      opening.then((connection) => connection.ended.then(forget), forget);
      this.#shared = opening;
    }
    return this.#shared;
  }

  // One for a request that waits. Give it back by `done` when the answer is there.
  async own() {
    while (this.#idle.length > 0) {
      const connection = this.#idle.pop();
      if (connection.isOpen) return connection;
    }
    return this.#open();
  }

  done(connection) {
    if (this.#idle.length < MOST_IDLE) this.#idle.push(connection);
    else connection.close();
  }

  close() {
    for (const connection of this.#connections) connection.close();
  }

  #open() {
    const connection = new Connection(this.#options);
    this.#connections.add(connection);
    connection.ended.then(() => this.#connections.delete(connection));
    return connection.open(this.#answerMs);
  }
}

module.exports = { LONGEST_TIMER_MS, Node, checked, within };
