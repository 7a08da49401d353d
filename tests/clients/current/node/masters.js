// Node.js clients for Redis Cluster while masters change: node masters.js <module> <scenario>.
// libraries.py acts at each "now", and answers with a line when it has.
'use strict';

const assert = require('assert');
const { once } = require('events');
const readline = require('readline');
const { setTimeout: pause } = require('timers/promises');

const [name, scenario] = process.argv.slice(2);
const library = require(name);
const nodes = process.env.NODES.split(',');
const input = readline.createInterface({ input: process.stdin });

async function change() {
  console.log('now');
  await once(input, 'line');
}

async function waitFor(what, condition) {
  for (const deadline = Date.now() + 30000; !(await condition()); await pause(50)) {
    assert(Date.now() < deadline, `waited in vain for: ${what}`);
  }
}

async function connect(options = {}) {
  const cluster = name.startsWith('ioredis')
    ? new library.Cluster(nodes.map((node) => `redis://${node}`), { lazyConnect: true, ...options })
    : library.createCluster({ rootNodes: nodes.map((node) => ({ url: `redis://${node}` })) });
  cluster.on('error', () => {}); // it connects again
  await cluster.connect();
  return cluster;
}

async function hearsOnce(options) {
  const [listener, publisher] = [await connect({ shardedSubscribers: true, ...options }), await connect()];
  let heard = [];
  listener.on('smessage', (channel, message) => heard.push(message));
  await listener.ssubscribe('b');
  for (let move = 0; move < 3; move++) {
    if (move > 0) await change();
    await pause(1500); // for what comes late to come
    await waitFor('it listens', () => publisher.spublish('b', 'are you there').then(() => heard.length > 0));
    await publisher.spublish('b', 'once');
    await pause(300);
    assert.deepStrictEqual(heard.filter((message) => message === 'once'), ['once']);
    heard = [];
  }
}

const scenarios = {
  shard_channel: () => hearsOnce({}),
  shard_channel_with_refresh: () => hearsOnce({ slotsRefreshInterval: 300 }),
  async removal() {
    const cluster = await connect();
    await cluster.set('b', 'before');
    await change();
    await waitFor('a request gets through', () => cluster.get('b').then((value) => value === 'before', () => false));
    for (let i = 1; i <= 30; i++) assert.strictEqual(await cluster.incr('{b}n'), i);
  },
  async functions() {
    const cluster = await connect();
    assert.strictEqual(await cluster.functionLoad("#!lua name=shop\nredis.register_function('one', function() return 1 end)"), 'shop');
    assert.strictEqual(await cluster.functionDelete('shop'), 'OK');
    await assert.rejects(cluster.functionDelete('shop'), /not found/);
  },
};

scenarios[scenario]().then(() => process.exit(0));
