// Takes the orders of scenarios.py, for the Node.js library.
'use strict';

const fs = require('fs');
const readline = require('readline');
const { setTimeout: pause } = require('timers/promises');

const { ReplyError } = require('ioredis');

const { Client, CommandFailed, History, Queue, Unknown } = require('../../../../utils/clients/node');

const { OWN_TIMEOUT_MS, OWN_ANSWER_MS, OWN_USERNAME, OWN_PASSWORD, OWN_DB, OWN_TLS, OWN_CA } = process.env;
const client = new Client(undefined, {
  timeoutMs: Number(OWN_TIMEOUT_MS),
  answerMs: Number(OWN_ANSWER_MS),
  username: OWN_USERNAME,
  password: OWN_PASSWORD,
  db: OWN_DB,
  tls: OWN_TLS && { ca: OWN_CA && fs.readFileSync(OWN_CA) },
});
let held, job;

const millis = (text) => (text === 'forever' ? Infinity : Number(text));
const commands = (words) => words.map((command) => command.split(','));
const joined = (replies) => replies.map((reply) => (reply instanceof Error ? 'error' : reply)).join(' ');

async function handle(taken) {
  console.log(`took ${taken.name} ${Date.now()}`);
  await pause(Number(taken.name.split(':').pop()));
  if (taken.name.startsWith('fail')) throw new Error('it fails');
  if (!taken.name.startsWith('plain')) await taken.done([['HINCRBY', 'results', taken.name, 1]]);
}

const orders = {
  call: (words, signal) => client.call(...words, { signal }),
  plain: (words) => client.plain(...words),
  once: ([once, ...words]) => client.call(...words, { once }),
  'plain-once': ([once, ...words]) => client.plain(...words, { once }),
  keep: ([ms, once, ...words]) => client.call(...words, { once, keepMs: millis(ms) }),
  wait: ([ms, ...words], signal) => client.call(...words, { waitMs: millis(ms), signal }),
  transaction: (words) => client.transaction(commands(words)).then(joined),
  ifrev: ([key, revision, ...words]) => client.transaction(commands(words), { ifRevisions: { [key]: revision } }).then(joined),
  sequence: ([name]) => client.sequence(name),
  async crowd([callers, calls, ...words]) {
    const replies = [];
    const caller = async () => {
      for (let i = 0; i < calls; i++) replies.push(await client.call(...words));
    };
    await Promise.all(Array.from({ length: callers }, caller));
    return Math.max(...replies);
  },
  async lock([name, leaseMs, waitMs], signal) {
    held = await client.lock(name, { leaseMs: millis(leaseMs), waitMs: millis(waitMs), signal });
    return held.token;
  },
  shared: ([name]) => client.lock(name, { waitMs: 0, shared: true }).then(() => 'held'),
  limit: ([name]) => client.lock(name, { waitMs: 0, limit: 2 }).then(() => 'held'),
  held: (words) => held.call(...words),
  'held-transaction': (words) => held.transaction(commands(words)).then(joined),
  lost: () => held.signal.aborted,
  release: () => held.release().then(() => 'released'),
  add: ([queue, name, ms]) => new Queue(client, queue).add(name, { delayMs: millis(ms) }),
  async take([queue, leaseMs, waitMs], signal) {
    job = await new Queue(client, queue, { leaseMs: millis(leaseMs) }).take({ waitMs: millis(waitMs), signal });
    return job?.name ?? 'none';
  },
  done: (words) => job.done(commands(words)).then(joined),
  retry: ([ms]) => job.retry(millis(ms)).then(() => 'retried'),
  'job-lost': () => job.signal.aborted,
  async work([queue, leaseMs], signal) {
    await new Queue(client, queue, { leaseMs: millis(leaseMs) }).work(handle, { retryMs: 200, signal, onError() {} });
    return signal?.aborted ? 'cancelled' : 'stopped';
  },
  'keep-history': ([prefix, ms, mostBytes]) => new History(client, prefix).keep(ms, { mostBytes }).then(() => 'kept'),
  async follow([prefix, start]) {
    const values = new Map();
    const place = start === undefined ? [] : start === 'now' ? ['now'] : [null, { since: new Date(Number(start)) }];
    for await (const update of new History(client, prefix).follow(...place)) {
      update.apply(values);
      console.log(`${update.reset ? 'reset' : 'update'} ${update.entries.length} ${values.size}`);
      if (values.has(`${prefix}end`)) break;
    }
    return 'ended';
  },
  cancel: ([ms, ...words]) => answer(words, AbortSignal.timeout(millis(ms))),
  close: () => client.close() ?? 'closed',
};

async function answer([order, ...words], signal) {
  try {
    return String(await orders[order](words, signal));
  } catch (error) {
    if (signal?.aborted && [error, error.cause].includes(signal.reason)) return 'cancelled';
    if (error instanceof Unknown) return `Unknown ${error.once ?? ''}`;
    const isReply = error instanceof ReplyError && error.name === 'ReplyError';
    if (isReply && error instanceof CommandFailed) return `CommandFailed ${joined(error.replies)}: ${error.message}`;
    return isReply || error instanceof TypeError ? `error ${error.message}` : error.name;
  }
}

async function main() {
  const say = (text) => console.log(text.replaceAll('\n', ' '));
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const words = line.split(' ');
    if (words[0] === '&') answer(words.slice(1)).then(say);
    else say(await answer(words));
  }
  client.close();
}
main();
