// Keys with a common prefix: their order, their past and their changes (docs/history.md).
'use strict';

const { performance } = require('perf_hooks');
const { setTimeout: pause } = require('timers/promises');

const { checkedOptions } = require('./commands');
const { Gone, NotDone, Unknown } = require('./errors');
const { nameBytes, nameText } = require('./names');

// A node that is cut off says so only when a wait is over, so each one is short.
const LONGEST_WAIT_MS = 1000;
const RANGE_OPTIONS = ['start', 'end', 'revision'];
const PAUSE_MS = 100; // after a call that no node has answered
const NO_PAST = /^ERR this history keeps only the order of names/;
// For those in this library that keep a cursor themselves.
const READ = Symbol('read');

const given = (options) => Object.entries(options).filter(([, value]) => (value ?? null) !== null).flat();

// The changes of one revision, so never a part of a transaction. With `reset`: all keys that there are.
class Update {
  constructor(revision, entries, reset = false) {
    Object.assign(this, { revision, entries, reset });
  }

  // Brings a Map of the keys up to this revision.
  apply(values) {
    if (this.reset) values.clear();
    for (const { key, value } of this.entries) {
      if (value === null) values.delete(key);
      else values.set(key, value);
    }
  }
}

function entryOf(key, [value, revision, created, version], buffers, expired = false, was = null) {
  return {
    key: nameText(key),
    value: value === null || buffers ? value : String(value),
    revision: Number(revision),
    created: Number(created),
    version: Number(version),
    expired,
    previous: was && entryOf(key, was, buffers),
  };
}

// Of changes as CHANGES answers them.
function updatesOf(changes, buffers) {
  const updates = [];
  for (const [kind, key, ...state] of changes) {
    const entry = entryOf(key, state, buffers, String(kind) === 'expired', state[4]);
    if (updates.at(-1)?.revision !== entry.revision) updates.push(new Update(entry.revision, []));
    updates.at(-1).entries.push(entry);
  }
  return updates;
}

// Where a loop begins: null for all keys, a cursor, or an object with the words of CHANGES for another place.
function startOf(after, since) {
  if (since === undefined) return after === 'now' ? { AFTER: 'NOW' } : after;
  if (after !== null) throw new TypeError('give either after or since');
  return { SINCE: Math.floor(Number(since)) };
}

// The promise's outcome, or null as soon as the signal is aborted.
function unlessAborted(signal, promise) {
  if (!signal) return promise;
  return new Promise((resolve, reject) => {
    const abort = () => resolve(null);
    signal.addEventListener('abort', abort, { once: true });
    promise.then(resolve, reject).finally(() => signal.removeEventListener('abort', abort));
  });
}

// The keys with this prefix, which is that of a history or begins with it.
class History {
  #buffers;
  #client;
  #pageSize;

  constructor(client, prefix, options = {}) {
    const { pageSize = 1000, buffers = false } = checkedOptions('History', options, ['pageSize', 'buffers']);
    this.prefix = prefix;
    this.#buffers = buffers;
    this.#client = client;
    this.#pageSize = pageSize;
  }

  async keep(ms, options = {}) {
    const { mostBytes } = checkedOptions('keep', options, ['mostBytes']);
    await this.#client.plain('HISTORY', 'KEEP', this.prefix, ms, given({ BYTES: mostBytes }));
  }

  async revision() {
    return Number(await this.#client.plain('REVISION', this.prefix));
  }

  async page(limit, options = {}) {
    const { start, end, revision } = checkedOptions('page', options, RANGE_OPTIONS);
    if (!(limit >= 1)) throw new TypeError('a page has at least one key');
    const [from, to] = [start, end].map((name) => (typeof name === 'string' ? nameBytes(name) : name));
    const [newest, , keys] = await this.#ask('RANGE', given({ FROM: from, TO: to, LIMIT: limit + 1, REV: revision }));
    const entries = keys.map(([key, ...state]) => entryOf(key, state, this.#buffers));
    const next = entries.length > limit ? entries.pop().key : null;
    return { revision: Number(revision ?? newest), entries, next };
  }

  // All pages, as of one moment; at least one. Of a history without a past, each is as of its own moment.
  pages(options = {}) {
    checkedOptions('pages', options, RANGE_OPTIONS);
    return this.#pages(options, (options.revision ?? null) !== null);
  }

  // What has changed behind a revision until now, or Gone. Without one: all that is kept.
  async *changes(after = null, options = {}) {
    const { previous } = checkedOptions('changes', options, ['previous']);
    const newest = await this.revision();
    // Whether a cursor above the newest revision is of another history is for the server to say.
    for (let cursor = after ?? 0, isOver = cursor === newest; !isOver; ) {
      let updates;
      try {
        [cursor, updates] = await this[READ](cursor, { previous });
      } catch (error) {
        if (!(error instanceof Gone) || after !== null) throw error;
        cursor = error.begin;
        continue;
      }
      after = cursor; // from here on a gap is an error
      yield* updates;
      // For a part of a history no cursor may come up to `newest`. A reply without changes lacks none.
      isOver = cursor >= newest || updates.length === 0;
    }
  }

  // All keys as a `reset`, then each change once and in order, whatever becomes of nodes.
  follow(after = null, options = {}) {
    const { since } = checkedOptions('follow', options, ['since', 'previous', 'waitMs', 'signal']);
    const start = startOf(after, since);
    if (after !== 'now') return this.#follow(start, options);
    // It is asked for at once, and not when the loop begins.
    const now = this[READ](start).then(([cursor]) => cursor);
    now.catch(() => {});
    return this.#follow(now, options);
  }

  async *#follow(start, { previous, waitMs, signal }) {
    let cursor = await start;
    let wasAnswered = false;
    let heardMs = performance.now();
    const isOver = () => signal?.aborted || this.#client.isClosed;
    while (!isOver()) {
      const leftMs = heardMs + (waitMs ?? Infinity) - performance.now();
      const blockMs = Math.max(Math.ceil(Math.min(leftMs, LONGEST_WAIT_MS)), 1);
      let updates;
      try {
        const read = await unlessAborted(signal, this[READ](cursor, { previous, blockMs }));
        if (read === null) return;
        [cursor, updates] = read;
      } catch (error) {
        const isUnanswered = error instanceof NotDone || error instanceof Unknown;
        // That nothing has changed for `waitMs` is only true if a node says so.
        const goesOn = isUnanswered && (isOver() || (wasAnswered && waitMs === undefined));
        if (error instanceof Gone) [cursor, wasAnswered] = [null, true];
        else if (goesOn) await pause(PAUSE_MS);
        else throw error;
        continue;
      }
      wasAnswered = true;
      for (const update of updates) if (!isOver()) yield update;
      if (updates.length > 0) heardMs = performance.now();
      else if (performance.now() >= heardMs + (waitMs ?? Infinity)) return;
    }
  }

  // The next cursor, and the updates up to there. Without a cursor that is one with all keys. See startOf.
  async [READ](cursor, { previous = false, blockMs } = {}) {
    if (cursor === null) {
      const pages = [];
      for await (const page of this.#pages({}, true)) pages.push(page);
      const { revision } = pages[0];
      return [revision, [new Update(revision, pages.flatMap((page) => page.entries), true)]];
    }
    const start = typeof cursor === 'object' ? cursor : { AFTER: cursor };
    const options = [...given({ ...start, LIMIT: this.#pageSize, BLOCK: blockMs }), ...(previous ? ['PREV'] : [])];
    const [next, changes] = await this.#ask('CHANGES', options, blockMs);
    return [Number(next), updatesOf(changes, this.#buffers)];
  }

  async *#pages({ start, end, revision = null }, needsPast) {
    for (let hasPast = true; ; ) {
      let page;
      try {
        page = await this.page(this.#pageSize, { start, end, revision });
      } catch (error) {
        if (needsPast || revision === null || !NO_PAST.test(error.message)) throw error;
        [hasPast, revision] = [false, null];
        continue;
      }
      [start, revision] = [page.next, hasPast ? page.revision : null];
      yield page;
      if (start === null) return;
    }
  }

  async #ask(command, options, waitMs) {
    try {
      return await this.#client.plain(command, this.prefix, options, { buffers: true, waitMs });
    } catch (error) {
      if (error.name !== 'ReplyError' || !/^GONE /.test(error.message)) throw error;
      throw new Gone(error.message, { cause: error });
    }
  }
}

// A copy of all keys of a History that is brought up to date by each read.
class Cache {
  #askedMs = -Infinity; // the copy has all that was acknowledged before
  #catchingUp = null;
  #cursor = null;
  #history;
  #values = new Map();

  constructor(history) {
    this.#history = history;
  }

  async get(key, options) {
    return (await this.getMany([key], options))[0];
  }

  async getMany(keys, options = {}) {
    const { maxAgeMs = 0 } = checkedOptions('get', options, ['maxAgeMs']);
    const { prefix } = this.#history;
    if (!keys.every((key) => key.startsWith(prefix))) {
      throw new TypeError(`this cache has only keys that begin with '${prefix}'`);
    }
    const oldestMs = performance.now() - maxAgeMs;
    // A question that is under way may be too old for this read. All that wait share the next one.
    while (this.#askedMs < oldestMs) {
      this.#catchingUp ??= this.#catchUp().finally(() => (this.#catchingUp = null));
      await this.#catchingUp;
    }
    return keys.map((key) => this.#values.get(key) ?? null);
  }

  async #catchUp() {
    const askedMs = performance.now();
    const newest = await this.#history.revision();
    if (this.#cursor > newest) this.#cursor = null; // it is of an earlier history
    while (this.#cursor === null || this.#cursor < newest) {
      try {
        const [cursor, updates] = await this.#history[READ](this.#cursor);
        for (const update of updates) update.apply(this.#values);
        this.#cursor = cursor;
        if (updates.length === 0) break; // see History.changes
      } catch (error) {
        // Without a cursor: the past is too short to read all pages.
        if (!(error instanceof Gone) || this.#cursor === null) throw error;
        this.#cursor = null;
      }
    }
    this.#askedMs = askedMs;
  }
}

module.exports = { Cache, History, READ, startOf, updatesOf };
