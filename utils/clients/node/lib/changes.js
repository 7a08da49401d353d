// Keys whose changes are read by others, each one and in order.
'use strict';

const { checkedOptions } = require('./commands');
const { ChangesLost } = require('./errors');

const START = '0-0';
const AT_ONCE = 1000;
const SLICE_MS = 60000;

function pairs(flat) {
  return new Map(Array.from({ length: flat.length / 2 }, (_, i) => [flat[2 * i], flat[2 * i + 1]]));
}

// A stream with every change that is made through it. A change and its entry are written in one step.
class ChangeLog {
  #client;
  #keep;

  constructor(client, name, options = {}) {
    const { keep = 100000 } = checkedOptions('ChangeLog', options, ['keep']);
    this.name = name;
    this.#client = client;
    this.#keep = keep;
  }

  async set(key, value, options) {
    return this.#write(['SET', key, value], ['key', key, 'value', value], options);
  }

  async delete(key, options) {
    return this.#write(['DEL', key], ['key', key], options);
  }

  async #write(change, entry, { held, ...options } = {}) {
    const add = ['XADD', this.name, 'MAXLEN', '~', this.#keep, '*', ...entry];
    return (await (held || this.#client).transaction([change, add], options))[1];
  }

  // The last change so far. Read the keys after this, and then the changes since.
  async lastId() {
    const entries = await this.#client.plain('XREVRANGE', this.name, '+', '-', 'COUNT', 1);
    return entries.length > 0 ? entries[0][0] : START;
  }

  // The changes behind an id, then those that come; ends after `waitMs` without one.
  async *read(since = START, options = {}) {
    const { waitMs } = checkedOptions('read', options, ['waitMs']);
    const sliceMs = Math.max(Math.ceil(waitMs ?? SLICE_MS), 1);
    const read = ['XREAD', 'COUNT', AT_ONCE, 'BLOCK', sliceMs, 'STREAMS', this.name];
    for (;;) {
      // The second one is answered right behind the first one.
      const request = (to) => Promise.all([to.send([...read, since]), this.#isWhole(to, since)]);
      const [found, isWhole] = await this.#client.attempt(request, { waitMs: sliceMs });
      if (found === null && waitMs !== undefined) return;
      if (found === null) continue;
      if (!isWhole) throw new ChangesLost(`${this.name} has no longer all changes since ${since}`);
      for (const [id, fields] of found[0][1]) {
        since = id;
        const named = pairs(fields);
        yield { id, key: named.get('key'), value: named.get('value') ?? null };
      }
    }
  }

  // Entries go from the oldest on, so all behind one that is there are there.
  async #isWhole(connection, since) {
    if (since !== START) return (await connection.send(['XRANGE', this.name, since, since])).length > 0;
    try {
      const info = pairs(await connection.send(['XINFO', 'STREAM', this.name]));
      return info.get('entries-added') === info.get('length');
    } catch (error) {
      if (/no such key/.test(error.message)) return true; // and nothing was found
      throw error;
    }
  }
}

module.exports = { ChangeLog };
