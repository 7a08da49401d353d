// Requests that get an answer, whichever node is there, and are done once.
'use strict';

const { randomUUID } = require('crypto');
const { performance } = require('perf_hooks');
const { setTimeout: pause } = require('timers/promises');

const { GUARDED, checked, checkedOptions, split } = require('./commands');
const { Changed, CommandFailed, HoldfastError, NotDone, Unknown, isRefusal } = require('./errors');
const { acquire, holder } = require('./locks');
const { Node } = require('./node');

// Nothing was done, and the same request may succeed in a moment.
const NOT_DONE = /^(TRYAGAIN|CLUSTERDOWN|MOVED|BUSY|UNBLOCKED|LOADING|ERR max number of clients reached)\b/;
// Of those, what a node answers that is cut off, removed or full. Another one may not be.
const CUT_OFF = /^(TRYAGAIN|CLUSTERDOWN|MOVED|ERR max number of clients reached)\b/;
// Nothing was done now, which doesn't say what became of an earlier attempt.
const REFUSED = /^(OOM|MISCONF|ONCEFULL|NOPERM|NOAUTH|WRONGPASS)\b/;
// What a database in memory answers to ONCE.
const IN_MEMORY = /^(EXECABORT Transaction discarded because of: )?ERR this database is in memory only, and has no log for ONCE/;
// What stands before the cause of a refused transaction.
const ABORTED = /^EXECABORT Transaction discarded because of: /;
const FIRST_PAUSE_MS = 10;
const LONGEST_PAUSE_MS = 500;
const CONNECT_MS = 1000;
const KEEP_ALIVE_MS = 5000; // so that a long wait notices when the node's machine is gone
// How long the server keeps a reply without PX, and at most.
const USUAL_KEEP_MS = 600000;
const LONGEST_KEEP_MS = 366 * 24 * 3600000;
const KEEP_MARGIN_MS = 60000;
const PLAIN_OPTIONS = ['waitMs', 'buffers', 'signal', 'timeoutMs', 'answerMs'];
const ONCE_OPTIONS = ['once', 'keepMs', ...PLAIN_OPTIONS];

function address(node) {
  const [, host, port = '6379'] = /^(\[[^\]]+\]|[^:]+)(?::(\d+))?$/.exec(node) || [];
  if (!host) throw new TypeError(`'${node}' is no address; give host:port`);
  return { host: host.replace(/^\[|\]$/g, ''), port: Number(port) };
}

// Returns a function that gives the milliseconds since now. The monotonic clock stands still while the machine sleeps.
function stopwatch() {
  const [monotonicMs, wallMs] = [performance.now(), Date.now()];
  return () => Math.max(performance.now() - monotonicMs, Date.now() - wallMs);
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
    const [words, options] = split('call', request, ONCE_OPTIONS);
    return this.#doOnce((connection, prefix) => connection.send([...prefix, ...words], options.buffers), options);
  }

  // Without ONCE: for what may be done twice, such as reads and LOCK.
  async plain(...request) {
    const [words, options] = split('plain', request, [...PLAIN_OPTIONS, 'repeats']);
    return this.attempt((connection) => connection.send(words, options.buffers), options);
  }

  // Does the commands in one step, once.
  async transaction(commands, options = {}) {
    return this[GUARDED]([], commands, options);
  }

  // The same behind commands of this library, whose replies the caller doesn't get.
  async [GUARDED](first, commands, options = {}, isUrgent = false) {
    const { buffers, ifRevisions = {} } = checkedOptions('transaction', options, ['ifRevisions', ...ONCE_OPTIONS]);
    const pairs = ifRevisions instanceof Map ? [...ifRevisions] : Object.entries(ifRevisions);
    const all = [...(pairs.length > 0 ? [['IFREV', ...pairs.flat()]] : []), ...first, ...commands].map(checked);
    const send = (connection, prefix) => connection.transaction(prefix.length > 0 ? [prefix, ...all] : all, buffers);
    const ofExec = await this.#doOnce(send, { ...options, isUrgent }).catch((error) => {
      throw isRefusal(error, /^CHANGED /) ? new Changed(error.message, { cause: error }) : error;
    });
    const replies = ofExec.slice(ofExec.length - commands.length);
    // The transaction has run, so no error of one of its commands is a reason to repeat it.
    const failed = replies.find((reply) => reply instanceof Error);
    if (failed) throw new CommandFailed(failed, replies);
    return replies;
  }

  // Gives the request the words of ONCE. A database in memory has no ONCE: there it gets none, and is not sent again once it
  // may be done.
  async #doOnce(send, options) {
    const { waitMs = 0, timeoutMs = this.timeoutMs, answerMs = this.answerMs } = options;
    const once = options.once ?? randomUUID();
    // The last attempt may begin after a whole wait, and wait as long again.
    const neededMs = timeoutMs + 2 * (waitMs + answerMs) + KEEP_MARGIN_MS;
    const keepMs = options.keepMs ?? Math.min(Math.max(neededMs, USUAL_KEEP_MS), LONGEST_KEEP_MS);
    const prefix = checked(['ONCE', once, ...(keepMs === USUAL_KEEP_MS ? [] : ['PX', Math.ceil(keepMs)])]);
    try {
      return await this.attempt((connection) => send(connection, prefix), { ...options, once, keepMs });
    } catch (error) {
      const isDemanded = (options.once ?? options.keepMs ?? null) !== null;
      if (isDemanded || !isRefusal(error, IN_MEMORY)) throw error;
    }
    return this.attempt((connection) => send(connection, []), { ...options, repeats: false });
  }

  // Makes a request until there is an answer. Without `repeats`, only for as long as it is surely not done.
  async attempt(request, options = {}) {
    const { once, waitMs = 0, timeoutMs = this.timeoutMs, answerMs = this.answerMs, repeats = true, signal } = options;
    const keepMs = options.keepMs ?? (once ? USUAL_KEEP_MS : Infinity);
    const deadline = performance.now() + timeoutMs + waitMs;
    let inDoubtMs = null; // a stopwatch, from the first attempt on that may have done it
    let last = null;
    for (let pauseMs = FIRST_PAUSE_MS; !this.#isClosed && !signal?.aborted; pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS)) {
      if (inDoubtMs !== null && inDoubtMs() + answerMs >= keepMs) {
        const message = `it may have been done, and its reply isn't kept for another attempt: ${last.message}`;
        throw new Unknown(message, { cause: last });
      }
      const [at, state, elapsedMs] = [this.#at, { isSent: false }, stopwatch()];
      try {
        return await this.#nodes[at].ask(request, { waitMs, answerMs, isUrgent: options.isUrgent, signal }, state);
      } catch (error) {
        last = error;
      }
      const why = last.name === 'ReplyError' ? last.message.replace(ABORTED, '') : null;
      if (why === null ? state.isSent : /^INDOUBT\b/.test(why)) inDoubtMs ??= elapsedMs;
      else if (why !== null && !NOT_DONE.test(why) && !(inDoubtMs !== null && REFUSED.test(why))) throw last;
      const leaves = why === null ? !signal?.aborted || state.isSilent : CUT_OFF.test(why);
      if (leaves && this.#at === at) this.#at = (at + 1) % this.#nodes.length;
      if (signal?.aborted) break;
      if (inDoubtMs !== null && !repeats) {
        throw new Unknown(`it may have been done, and isn't sent again without ONCE: ${last.message}`, { cause: last });
      }
      if (this.#isClosed || performance.now() + pauseMs > deadline) break;
      await pause(pauseMs * (0.5 + Math.random() / 2), null, { signal }).catch(() => {});
    }
    const cause = signal?.aborted ? signal.reason : (last ?? new HoldfastError('the client is closed'));
    const why = signal?.aborted ? 'the call is aborted' : cause.message;
    if (inDoubtMs === null) throw new NotDone(`no node could do it in time: ${why}`, { cause });
    const details = { cause, once: inDoubtMs() < keepMs ? once : undefined };
    throw new Unknown(`no answer in time; it may have been done: ${why}`, details);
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
    return acquire(this, checked(['LOCK', name])[1], options);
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
