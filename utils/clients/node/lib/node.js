// One node: a connection for all requests that are answered at once, and others for those that wait or are urgent.
'use strict';

const { performance } = require('perf_hooks');

const Redis = require('ioredis');

const MOST_IDLE = 64; // of those others, kept for the next requests
const LONGEST_TIMER_MS = 2 ** 31 - 1;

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

// A timer that doesn't keep the process alive.
function after(ms, action) {
  return setTimeout(action, Math.min(ms, LONGEST_TIMER_MS)).unref();
}

// Node.js warns of more than ten listeners to one signal, so all calls share one.
const LISTENERS = new WeakMap();

function listenersOf(signal) {
  if (!LISTENERS.has(signal)) {
    LISTENERS.set(signal, new Set());
    signal.addEventListener('abort', () => LISTENERS.get(signal).forEach((listener) => listener()), { once: true });
  }
  return LISTENERS.get(signal);
}

// The promise's outcome, or an error when that takes too long or the signal is aborted.
async function within(ms, promise, signal) {
  let timer, abort;
  const ended = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new Error(`no answer in ${Math.round(ms)} ms`)), Math.min(ms, LONGEST_TIMER_MS));
    abort = () => reject(new Error('the call is aborted'));
  });
  if (signal?.aborted) abort();
  if (signal) listenersOf(signal).add(abort);
  try {
    return await Promise.race([promise, ended]);
  } finally {
    clearTimeout(timer);
    if (signal) listenersOf(signal).delete(abort);
  }
}

// Of a reply in which integers are texts, and texts are Buffers. No integer is rounded.
function decoded(reply, buffers, stringNumbers) {
  if (Array.isArray(reply)) return reply.map((element) => decoded(element, buffers, stringNumbers));
  if (Buffer.isBuffer(reply)) return buffers ? reply : reply.toString();
  if (typeof reply !== 'string' || stringNumbers) return reply;
  return Number.isSafeInteger(Number(reply)) ? Number(reply) : BigInt(reply);
}

class Connection {
  #first; // what is to be answered before anything else is sent
  #mayMulti = false;
  #redis;
  #stringNumbers;

  constructor(options) {
    const { db, username, password, stringNumbers, ...others } = options;
    this.#stringNumbers = stringNumbers;
    this.#first = [
      ...(username || password ? [['AUTH', ...(username ? [username] : []), password ?? '']] : []),
      ...(db ? [['SELECT', db]] : []),
    ];
    // RESP3, the default of ioredis, gives replies other shapes, and its HELLO would come before the AUTH.
    this.#redis = new Redis({ ...others, ...NO_RETRIES, protocol: 2, replyMapping: 'legacy', stringNumbers: true });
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
  async send(words, buffers = false) {
    const [name, ...args] = words;
    const command = new Redis.Command(String(name).toUpperCase(), args, { replyEncoding: null });
    return decoded(await this.#redis.sendCommand(command), buffers, this.#stringNumbers);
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

// A connection on which a node is asked whether it is still there. If it isn't, the long waits that began after it end.
class Watch {
  hasFailed = false;
  #answerMs;
  #answeredMs = -Infinity;
  #opening;
  #ping = null;
  #timer = null;
  #waits = new Set();

  constructor(opening, answerMs) {
    this.#opening = opening;
    this.#answerMs = answerMs;
    // The node may close a connection that is idle.
    const retire = () => (this.hasFailed ||= this.#waits.size === 0);
    opening.then((connection) => connection.ended.then(retire), retire);
  }

  // Throws if the node leaves a PING unanswered. Sends one if the last is too old.
  async check() {
    if (performance.now() - this.#answeredMs < this.#answerMs / 2) return;
    this.#ping ??= this.#sendPing().finally(() => (this.#ping = null));
    await this.#ping;
  }

  // Until that connection is closed.
  cover(connection) {
    this.#waits.add(connection);
    this.#timer ??= setInterval(() => this.check().catch(() => {}), Math.min(this.#answerMs / 4, LONGEST_TIMER_MS)).unref();
    connection.ended.then(() => {
      this.#waits.delete(connection);
      if (this.#waits.size > 0) return;
      clearInterval(this.#timer);
      this.#timer = null;
    });
  }

  async #sendPing() {
    const connection = await this.#opening;
    try {
      await within(this.#answerMs, connection.send(['PING']));
    } catch (error) {
      if (error.name !== 'ReplyError') {
        this.hasFailed = true;
        for (const each of [connection, ...this.#waits]) each.close();
        throw error;
      }
    }
    this.#answeredMs = performance.now();
  }
}

class Node {
  #answerMs;
  #connections = new Set();
  #idle = [];
  #isClosed = false;
  #options;
  #shared = null;
  #unansweredSinceMs = null;
  #watch = null;

  constructor(options, answerMs) {
    this.#answerMs = answerMs;
    this.#options = options;
  }

  // Makes one attempt. Sets `state.isSent` if the node may have got it, and `state.isSilent` if the node has answered none of
  // the attempts that were aborted within a whole time for an answer.
  async ask(request, limits, state) {
    const beganMs = performance.now();
    try {
      const reply = await this.#ask(request, limits, state);
      this.#unansweredSinceMs = null;
      return reply;
    } catch (error) {
      if (limits.signal?.aborted && limits.waitMs === 0) {
        this.#unansweredSinceMs ??= beganMs;
        state.isSilent = performance.now() - this.#unansweredSinceMs >= this.#answerMs;
      }
      if (state.isSilent) {
        this.#unansweredSinceMs = null;
        this.#shared?.then((connection) => connection.close()).catch(() => {});
      }
      throw error;
    }
  }

  async #ask(request, { waitMs, answerMs, isUrgent, signal }, state) {
    const isOwn = waitMs > 0 || isUrgent;
    const isWatched = waitMs > this.#answerMs;
    const opening = isWatched ? this.#watched() : isOwn ? this.#own() : this.#sharedConnection();
    let connection;
    try {
      // Before a long wait, each of several steps has that limit.
      connection = await within(isWatched ? Infinity : answerMs, opening, signal);
    } catch (error) {
      if (isOwn) opening.then((late) => late.close()).catch(() => {});
      throw error;
    }
    state.isSent = connection.isOpen;
    let isSound = false;
    try {
      const reply = await within(answerMs + waitMs, request(connection), signal);
      isSound = true;
      return reply;
    } catch (error) {
      // Others may still get their answers from the shared connection, if it was given less time than usual.
      isSound = error.name === 'ReplyError' || (!isOwn && (signal?.aborted || answerMs < this.#answerMs));
      // The idle ones are most likely dead, too.
      if (!isSound && !signal?.aborted) for (const idle of this.#idle.splice(0)) idle.close();
      throw error;
    } finally {
      if (!isSound || isWatched || (isOwn && this.#idle.length >= MOST_IDLE)) connection.close();
      else if (isOwn) this.#idle.push(connection);
    }
  }

  close() {
    this.#isClosed = true;
    for (const connection of this.#connections) connection.close();
  }

  // The connection for requests that are answered at once.
  #sharedConnection() {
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

  async #own() {
    while (this.#idle.length > 0) {
      const connection = this.#idle.pop();
      if (connection.isOpen) return connection;
    }
    return this.#open();
  }

  // A new one, since a connection that is older than the watch could be dead without it.
  async #watched() {
    if (this.#watch === null || this.#watch.hasFailed) this.#watch = new Watch(this.#open(), this.#answerMs);
    const watch = this.#watch;
    await watch.check();
    const connection = await this.#open();
    watch.cover(connection);
    return connection;
  }

  #open() {
    if (this.#isClosed) return Promise.reject(new Error('the client is closed'));
    const connection = new Connection(this.#options);
    this.#connections.add(connection);
    connection.ended.then(() => this.#connections.delete(connection));
    return connection.open(this.#answerMs);
  }
}

module.exports = { Node, after };
