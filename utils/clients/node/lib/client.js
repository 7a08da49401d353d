// Requests that get an answer, whichever node is there, and are done once.
'use strict';

const { randomUUID } = require('crypto');
const { performance } = require('perf_hooks');
const { setTimeout: pause } = require('timers/promises');

const { Changed, HoldfastError, NotDone, Unknown } = require('./errors');
const { acquire, holder } = require('./locks');
const { Node, checked, within } = require('./node');

// Nothing was done, and the same request may succeed in a moment.
const NOT_DONE = /^(TRYAGAIN|CLUSTERDOWN|MOVED|BUSY|UNBLOCKED|LOADING|ERR max number of clients reached)\b/;
// Of those, what a node answers that is cut off or removed. Another one may not be.
const CUT_OFF = /^(TRYAGAIN|CLUSTERDOWN|MOVED)\b/;
// Nothing was done now, which doesn't say what became of an earlier attempt.
const REFUSED = /^(OOM|MISCONF|ONCEFULL|NOPERM|NOAUTH|WRONGPASS)\b/;
// What a database in memory answers to ONCE.
const IN_MEMORY = /^(EXECABORT Transaction discarded because of: )?ERR this database is in memory only, and has no log for ONCE/;
// What stands before the cause of a refused transaction.
const ABORTED = /^EXECABORT Transaction discarded because of: /;
const FIRST_PAUSE_MS = 10;
const LONGEST_PAUSE_MS = 500;
const CONNECT_MS = 1000;
const KEEP_ALIVE_MS = 10000; // so that who waits for long notices that the node's machine is gone

function address(node) {
  const [, host, port = '6379'] = /^(\[[^\]]+\]|[^:]+)(?::(\d+))?$/.exec(node) || [];
  if (!host) throw new TypeError(`'${node}' is no address; give host:port`);
  return { host: host.replace(/^\[|\]$/g, ''), port: Number(port) };
}

// The options may be left out at the end of a command.
function split(request) {
  const last = request[request.length - 1];
  const hasOptions = last !== null && typeof last === 'object' && !Array.isArray(last) && !Buffer.isBuffer(last);
  return hasOptions ? [checked(request.slice(0, -1)), last] : [checked(request), {}];
}

class Client {
  #at;
  #isClosed = false;
  #nodes;

  constructor(nodes = process.env.HOLDFAST_NODES || 'localhost:6379', options = {}) {
    const { timeoutMs = 20000, answerMs = 5000, ...others } = options;
    const addresses = (Array.isArray(nodes) ? nodes : nodes.split(/[\s,]+/).filter(Boolean)).map(address);
    if (addresses.length === 0) throw new TypeError('no node is given');
    if (others.keyPrefix) throw new TypeError('keyPrefix: give the whole names of the keys');
    this.timeoutMs = timeoutMs;
    this.answerMs = answerMs;
    const usual = { connectTimeout: Math.min(answerMs, CONNECT_MS), keepAlive: KEEP_ALIVE_MS };
    this.#nodes = addresses.map((where) => new Node({ ...usual, ...others, ...where }, answerMs));
    this.#at = Math.floor(Math.random() * addresses.length);
  }

  // Does a command on keys once.
  async call(...request) {
    const [words, { once, buffers, waitMs }] = split(request);
    const send = (connection, id) => connection.send(id === null ? words : ['ONCE', id, ...words], buffers);
    return this.#doOnce(send, once, waitMs);
  }

  // A database in memory has no ONCE. There a request is sent without it, and never again once it may be done.
  async #doOnce(send, once, waitMs) {
    const id = once ?? randomUUID();
    try {
      return await this.attempt((connection) => send(connection, id), { once: id, waitMs });
    } catch (error) {
      // An id of the caller's asks for more than that.
      if (id === once || !IN_MEMORY.test(error.message)) throw error;
    }
    return this.attempt((connection) => send(connection, null), { waitMs, repeats: false });
  }

  // Without ONCE: for what may be done twice, such as reads and LOCK.
  async plain(...request) {
    const [words, { buffers, ...limits }] = split(request);
    return this.attempt((connection) => connection.send(words, buffers), limits);
  }

  // Does all commands in one step, once, or none of them.
  async transaction(commands, { once, buffers, ifRevisions = {} } = {}) {
    const pairs = ifRevisions instanceof Map ? [...ifRevisions] : Object.entries(ifRevisions);
    const guards = pairs.length > 0 ? [checked(['IFREV', ...pairs])] : [];
    const listed = commands.map(checked);
    const send = async (connection, id) => {
      const first = id === null ? guards : [['ONCE', id], ...guards];
      return (await connection.transaction([...first, ...listed], buffers)).slice(first.length);
    };
    const replies = await this.#doOnce(send, once).catch((error) => {
      if (error.name !== 'ReplyError' || !/^CHANGED /.test(error.message)) throw error;
      throw new Changed(error.message, { cause: error });
    });
    // The transaction has run, so no error of one of its commands is a reason to repeat it.
    const failed = replies.find((reply) => reply instanceof Error);
    if (failed) throw failed;
    return replies;
  }

  // Makes a request until there is an answer. Without `repeats`, only for as long as it is surely not done.
  async attempt(request, options = {}) {
    const { once, waitMs = 0, timeoutMs = this.timeoutMs, answerMs = this.answerMs, repeats = true } = options;
    const deadline = performance.now() + timeoutMs + waitMs;
    let pauseMs = FIRST_PAUSE_MS;
    let inDoubt = false;
    for (;;) {
      const at = this.#at;
      const state = { isSent: false };
      let last;
      try {
        if (this.#isClosed) throw new HoldfastError('the client is closed');
        return await this.#ask(this.#nodes[at], request, state, waitMs, answerMs);
      } catch (error) {
        last = error;
      }
      const why = last.message.replace(ABORTED, '');
      if (last.name === 'ReplyError') {
        if (/^INDOUBT\b/.test(why)) inDoubt = true;
        else if (!NOT_DONE.test(why) && !(inDoubt && REFUSED.test(why))) throw last;
      } else {
        inDoubt ||= state.isSent;
      }
      const leaves = last.name !== 'ReplyError' || CUT_OFF.test(why);
      if (leaves && this.#at === at) this.#at = (at + 1) % this.#nodes.length;
      const details = { cause: last, once };
      if (inDoubt && !repeats) {
        throw new Unknown(`it may have been done, and isn't sent again without ONCE: ${last.message}`, details);
      }
      if (this.#isClosed || performance.now() + pauseMs > deadline) {
        if (inDoubt) throw new Unknown(`no answer in time; it may have been done: ${last.message}`, details);
        throw new NotDone(`no node could do it in time: ${last.message}`, details);
      }
      await pause(pauseMs * (0.5 + Math.random() / 2));
      pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS);
    }
  }

  async #ask(node, request, state, waitMs, answerMs) {
    const connection = await (waitMs > 0 ? node.own() : within(answerMs, node.shared()));
    state.isSent = connection.isOpen;
    try {
      const reply = await within(answerMs + waitMs, request(connection));
      if (waitMs > 0) node.done(connection);
      return reply;
    } catch (error) {
      // Others may still get their answers from a connection that was given less time than usual.
      if (waitMs > 0 || (error.name !== 'ReplyError' && answerMs >= this.answerMs)) connection.close();
      throw error;
    }
  }

  // The next number of a sequence, or the first of `count` that follow each other.
  async sequence(name, count = 1) {
    return (await this.call('SEQNEXT', name, 'COUNT', count))[0];
  }

  // Holds a lock while `work` runs, and returns what that returns.
  async withLock(name, options, work) {
    const held = await this.lock(name, options);
    try {
      return await work(held);
    } finally {
      await held.release();
    }
  }

  async lock(name, options = {}) {
    checked(['LOCK', name]);
    return acquire(this, name, options);
  }

  async holder(name) {
    return holder(this, name);
  }

  get isClosed() {
    return this.#isClosed;
  }

  // Requests that are under way end with an error.
  close() {
    this.#isClosed = true;
    for (const node of this.#nodes) node.close();
  }
}

module.exports = { Client };
