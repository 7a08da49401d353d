// Follows a history by the HTTP port alone: its changes are server-sent events (docs/http.md).
'use strict';

const { performance } = require('perf_hooks');
const { setTimeout: pause } = require('timers/promises');

const { checkedOptions } = require('./commands');
const { Gone, HoldfastError, NotDone } = require('./errors');
const { History, READ, startOf, updatesOf } = require('./history');
const { isUtf8 } = require('./names');

const FIRST_PAUSE_MS = 10;
const LONGEST_PAUSE_MS = 500;
// Asking again would get the same.
const FINAL = /^(ERR(?! max number of clients)|NOAUTH|NOPERM|WRONGPASS)\b/;

// As ioredis names what the server refuses.
function refusal(text) {
  if (/^GONE /.test(text)) return new Gone(text);
  return FINAL.test(text) ? Object.assign(new Error(text), { name: 'ReplyError' }) : new Error(text);
}

// The result, with its texts as Buffers.
function resultOf({ result, error }) {
  if (error !== undefined) throw refusal(error);
  const decoded = (part) => {
    if (Array.isArray(part)) return part.map(decoded);
    return typeof part === 'string' ? Buffer.from(part, 'base64') : part;
  };
  return decoded(result);
}

// Each event of a stream as a Map of its fields. One that the stream's end has cut is dropped.
async function* eventsOf(pieces) {
  const decoder = new TextDecoder();
  let fields = new Map();
  let begun = '';
  for await (const piece of pieces) {
    const lines = decoder.decode(piece, { stream: true }).split('\n');
    lines[0] = begun + lines[0];
    begun = lines.pop();
    for (const line of lines) {
      const colon = line.indexOf(':');
      if (colon > 0) fields.set(line.slice(0, colon), line.slice(colon + 1).trim());
      if (line.trim() !== '' || fields.size === 0) continue;
      yield fields;
      fields = new Map();
    }
  }
}

class HttpHistory {
  #at;
  #options;
  #urls;

  constructor(urls, prefix, options = {}) {
    checkedOptions('HttpHistory', options, ['token', 'db', 'pageSize', 'buffers', 'timeoutMs', 'silentMs']);
    const list = Array.isArray(urls) ? urls : urls.split(/[\s,]+/).filter(Boolean);
    if (list.length === 0) throw new TypeError('no node is given');
    this.prefix = prefix;
    this.#urls = list.map((url) => new URL(url).href.replace(/\/$/, ''));
    this.#at = Math.floor(Math.random() * list.length);
    // A stream says something every five seconds.
    this.#options = { timeoutMs: 20000, silentMs: 15000, ...options };
  }

  // As History.follow.
  async *follow(after = null, options = {}) {
    const { since, previous = false, signal } = checkedOptions('follow', options, ['since', 'previous', 'signal']);
    let cursor = startOf(after, since);
    let deadline = performance.now() + this.#options.timeoutMs; // until a node has answered
    let pauseMs = FIRST_PAUSE_MS;
    while (!signal?.aborted) {
      try {
        const isCursor = typeof cursor !== 'object';
        const reads = isCursor ? this.#stream(cursor, previous, signal) : [await this.#read(cursor, previous, signal)];
        for await (const [next, updates] of reads) {
          // The first event only repeats the cursor, so a stream that ends behind it is no progress.
          if (next !== cursor) pauseMs = FIRST_PAUSE_MS;
          [cursor, deadline] = [next, Infinity];
          for (const update of updates) if (!signal?.aborted) yield update;
        }
      } catch (error) {
        if (signal?.aborted) return;
        if (error instanceof Gone) cursor = null;
        else if (error instanceof HoldfastError || error.name === 'ReplyError') throw error;
        else if (performance.now() < deadline) this.#at = (this.#at + 1) % this.#urls.length;
        else throw new NotDone(`no node could do it in time: ${error.message}`, { cause: error });
        await pause(pauseMs * (0.5 + Math.random() / 2));
        pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS);
      }
    }
  }

  // The first cursor, and the updates up to there.
  #read(start, previous, signal) {
    const { db, buffers, pageSize } = this.#options;
    const plain = async (command, prefix, words) => {
      const texts = words.map((word) => {
        if (!Buffer.isBuffer(word) || isUtf8(word)) return String(word);
        throw new HoldfastError(`a name that isn't UTF-8 can't be sent over HTTP: ${word}`);
      });
      const body = JSON.stringify([...(db ? [['SELECT', db]] : []), [command, prefix, ...texts]]);
      const pieces = [];
      for await (const piece of this.#fetch('/pipeline', { method: 'POST', body }, signal)) pieces.push(piece);
      return JSON.parse(Buffer.concat(pieces)).map(resultOf).pop();
    };
    return new History({ plain }, this.prefix, { buffers, pageSize })[READ](start, { previous });
  }

  // For each event its cursor and its updates. It ends only by an error.
  async *#stream(after, previous, signal) {
    const { db, buffers } = this.#options;
    const query = [`after=${after}`, ...(previous ? ['prev'] : []), ...(db ? [`db=${db}`] : [])].join('&');
    const path = `/changes/${encodeURIComponent(this.prefix)}?${query}`;
    for await (const event of eventsOf(this.#fetch(path, { headers: { 'Last-Event-ID': after } }, signal))) {
      if (!event.has('data')) continue;
      const [, changes] = resultOf(JSON.parse(event.get('data')));
      yield [Number(event.get('id')), updatesOf(changes, buffers)];
    }
    throw new Error('the stream has ended');
  }

  // The pieces of the answer. Only the time in which it waits for the node counts for `silentMs`.
  async *#fetch(path, request, signal) {
    const { token, silentMs } = this.#options;
    const headers = { ...request.headers, Authorization: `Bearer ${token}`, 'Upstash-Encoding': 'base64' };
    const end = new AbortController();
    const abort = () => end.abort();
    const soon = (promise) => {
      const timer = setTimeout(() => end.abort(new Error(`no answer in ${silentMs} ms`)), silentMs);
      return promise.finally(() => clearTimeout(timer));
    };
    signal?.throwIfAborted();
    signal?.addEventListener('abort', abort);
    try {
      const answer = await soon(fetch(this.#urls[this.#at] + path, { ...request, headers, signal: end.signal }));
      if (!answer.ok) {
        // A proxy's answer has no JSON.
        const { error = `status ${answer.status}` } = await soon(answer.json()).catch(() => ({}));
        throw refusal(error);
      }
      const reader = answer.body.getReader();
      for (let piece; !(piece = await soon(reader.read())).done; ) yield piece.value;
    } finally {
      signal?.removeEventListener('abort', abort);
      abort();
    }
  }
}

module.exports = { HttpHistory };
