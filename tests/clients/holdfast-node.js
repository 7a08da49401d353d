// The library utils/clients/node: node holdfast-node.js <module> <port>. Several processes count, hold a lock and
// write a change log while the leader is killed, or the server is started again.
'use strict';

const { execFile } = require('child_process');
const fs = require('fs');
const net = require('net');
const path = require('path');
const { performance } = require('perf_hooks');
const { setTimeout: pause } = require('timers/promises');
const { promisify } = require('util');
const { another, binary, ended, equal, fails, flushAll, ioredisOptions, isTrue, killLeader } = require('./common');
const { otherPort, port, restart, run, waitFor, withAcl, words } = require('./common');

const library = path.join(__dirname, '../../utils/clients/node');
const { ChangeLog, ChangesLost, Client, History, HoldfastError, LockLost, LockTaken, NotDone, Unknown } = require(library);

const LONG_MS = 60000; // longer than any pause of a slow machine
const [PROCESSES, ROUNDS, COUNTERS] = [3, 40, 5];
const { username, password, tls } = ioredisOptions();
const nodes = [port, otherPort].filter(Boolean).map((each) => `127.0.0.1:${each}`);
const connect = (more = {}, to = nodes) => new Client(to, { username, password, tls, timeoutMs: LONG_MS, ...more });

// The promise must be rejected with an error of this class.
async function throws(promise, type) {
  const error = await promise.then(() => null, (reason) => reason);
  isTrue(error instanceof type, `${type.name} was expected, not ${error}`);
  isTrue(error instanceof HoldfastError && error.name === type.name);
  return error;
}

async function requests(client) {
  equal([await client.call('INCR', 'n'), await client.call('INCR', 'n')], [1, 2]);
  equal([await client.call('INCR', 'n', { once: 'a' }), await client.call('INCR', 'n', { once: 'a' })], [3, 3]);
  equal(await client.plain('GET', 'n'), '3');
  equal(await client.call('SET', 'bytes', binary), 'OK');
  isTrue(binary.equals(await client.plain('GET', 'bytes', { buffers: true })));
  isTrue(binary.equals(await client.call('GET', 'bytes', { buffers: true })));
  equal(await client.call('HSET', 'h', ['a', 1, 'b', 2n]), 2);
  equal([await client.call('HGETALL', 'h'), await client.plain('hgetall', 'h')], Array(2).fill(['a', '1', 'b', '2']));
  equal(await client.call('ZADD', 'scores', 1.5, 'a'), 1);
  equal(await client.plain('ZRANGE', 'scores', 0, -1, 'WITHSCORES'), ['a', '1.5']); // RESP3 would nest the pairs
  equal(await client.transaction([['INCR', 'n'], ['GET', 'n']], { once: 'b' }), [4, '4']);
  equal(await client.transaction([['INCR', 'n'], ['GET', 'n']], { once: 'b' }), [4, '4']);
  equal([await client.sequence('s'), await client.sequence('s', 10), await client.sequence('s')], [1, 2, 12]);
  const many = await Promise.all(Array.from({ length: 500 }, () => client.call('INCR', 'many')));
  equal(new Set(many).size, 500);

  // One that waits holds up no other.
  const waiting = client.call('BLPOP', 'list', 30, { waitMs: 30000 });
  await client.call('RPUSH', 'list', 'x');
  equal(await waiting, ['list', 'x']);

  await fails(client.call('INCR', 'bytes'), /^ERR value is not an integer/);
  await fails(client.transaction([['SET', 'never', 1], ['SET']]), /^ERR wrong number of arguments/);
  await fails(client.transaction([['INCR', 'n'], ['INCR', 'bytes']]), /^ERR value is not an integer/);
  equal([await client.plain('EXISTS', 'never'), await client.plain('GET', 'n')], [0, '5']);
  await fails(client.call('SET', 'never', undefined), /^SET: undefined is neither/);
  await fails(client.call('SET', 'never', 1, { EX: 60 }), /^call has no option 'EX'/);
  await fails(client.transaction([['SET', 'never', 1]], { ifRevision: { never: 17 } }), /^transaction has no option 'ifRevision'/);
  await fails(new ChangeLog(client, 'log').set('never', 1, { onse: 'id' }), /has no option 'onse'/);
  await fails(client.lock('never', { lease: 100 }), /^lock has no option 'lease'/);
  await fails(new History(client, 'never').page(1, { rev: 1 }), /^page has no option 'rev'/);
  equal(await client.plain('EXISTS', 'never'), 0);
  await fails(client.call('RPUSH', 'never', 'a', new Date()), /is neither a text/);
  equal([await client.call('SET', 'array', new Uint8Array([65, 66]).subarray(1)), await client.plain('GET', 'array')], ['OK', 'B']);
  await fails(client.plain('MULTI'), /^MULTI needs a connection of your own$/);
}

async function withoutAnswer(client) {
  // A node that takes requests and says nothing, then one that isn't there.
  const sockets = new Set();
  const mute = net.createServer((socket) => sockets.add(socket.on('error', () => {})));
  await new Promise((resolve) => mute.listen(0, '127.0.0.1', resolve));
  const muteNode = `127.0.0.1:${mute.address().port}`;
  if (!tls) {
    const limits = { timeoutMs: 300, answerMs: 100 };
    const alone = connect({ ...limits, username: undefined, password: undefined }, muteNode);
    const unknown = await throws(alone.call('INCR', 'settled'), Unknown);
    equal(await client.call('INCR', 'settled', { once: unknown.once }), 1);
    alone.close();
    const before = connect({ ...limits, password: 'no answer to that either' }, muteNode);
    await throws(before.call('INCR', 'settled'), NotDone);
    before.close();
  }
  const both = connect({ answerMs: 1000 }, [muteNode, ...nodes]);
  for (let i = 1; i <= 5; i++) equal(await both.call('INCR', 'both'), i);
  both.close();
  await new Promise((resolve) => {
    mute.close(resolve);
    sockets.forEach((socket) => socket.destroy());
  });
  const nobody = connect({ timeoutMs: 100 }, muteNode);
  await throws(nobody.call('INCR', 'n'), NotDone);
  nobody.close();

  const closed = connect();
  const waiting = throws(closed.call('BLPOP', 'nothing', 0, { waitMs: LONG_MS }), Unknown);
  await waitFor('it is connected', () => closed.plain('PING'));
  await pause(50);
  closed.close();
  await waiting;
  await throws(closed.plain('GET', 'n'), NotDone);
}

// A proxy to the server. change(reply) is passed on; null ends the connection.
async function startProxy(change) {
  const proxy = net.createServer((socket) => {
    const server = net.connect(port, '127.0.0.1').on('error', () => {});
    socket.on('error', () => {}).on('close', () => server.destroy()).pipe(server);
    server.on('data', (data) => {
      const changed = change(String(data));
      return changed === null ? socket.destroy() : socket.write(changed);
    });
  });
  await new Promise((resolve) => proxy.listen(0, '127.0.0.1', resolve));
  return proxy;
}

// The cause that follows EXECABORT decides whether a transaction is sent again.
async function refusedTransactions() {
  if (tls || username) return;
  const aborted = '-EXECABORT Transaction discarded because of:';
  const errors = [`${aborted} TRYAGAIN x`, `${aborted} BUSY x`, '-INDOUBT x', `${aborted} MISCONF x`];
  const proxy = await startProxy((data) => data.replace('*2\r\n+OK\r\n:1', (done) => errors.shift() ?? done));
  const client = connect({}, `127.0.0.1:${proxy.address().port}`);
  equal([await client.transaction([['INCR', 'retried']]), errors], [[1], []]);
  errors.push(`${aborted} MISCONF x`);
  await fails(client.transaction([['INCR', 'refused']]), /MISCONF/);
  for (const each of [client, proxy]) each.close();
}

async function inMemory(client) {
  if (tls || username) return;
  const cache = connect({ db: 1 });
  await cache.plain('FLUSHDB', 'MEMORY');
  equal([await cache.call('SET', 'n', 1), await cache.call('INCR', 'n')], ['OK', 2]);
  equal(await cache.transaction([['INCR', 'n'], ['GET', 'n']], { ifRevisions: { '{n}missing': 0 } }), [3, '3']);
  await fails(cache.call('INCR', 'n', { once: 'mine' }), /in memory only/);
  await fails(cache.sequence('s'), /in memory only/);
  // From a database on disk: the same words, but not about ONCE.
  const script = (call) => `redis.call('INCR', KEYS[1]) redis.call('SELECT', 1) return redis.${call}('SEQNEXT', KEYS[1])`;
  await fails(client.call('EVAL', script('call'), 1, 'scripted'), /in memory only/);
  await fails(client.transaction([['EVAL', script('pcall'), 1, 'scripted']]), /in memory only/);
  equal(await client.plain('GET', 'scripted'), '2');

  // The connection ends instead of a reply with a number.
  const proxy = await startProxy((data) => (/(^|\n):/.test(data) ? null : data));
  const unlucky = connect({ db: 1 }, `127.0.0.1:${proxy.address().port}`);
  equal((await throws(unlucky.call('INCR', 'n'), Unknown)).once, undefined);
  await throws(unlucky.transaction([['INCR', 'n']]), Unknown);
  equal(await cache.call('GET', 'n'), '5');
  await cache.plain('FLUSHDB', 'DISK');
  for (const each of [unlucky, cache, proxy]) each.close();
}

async function locks(client, other) {
  const result = await client.withLock('jobs', { leaseMs: LONG_MS, identity: 'a/b' }, async (held) => {
    equal([held.lost, held.signal.aborted, await other.holder('jobs')], [false, false, 'a/b']);
    await throws(other.lock('jobs', { waitMs: 0 }), LockTaken);
    await throws(other.lock('jobs', { waitMs: 20 }), LockTaken);
    equal(await held.transaction([['SET', 'state', 'x'], ['APPEND', 'state', 'y']]), ['OK', 2]);
    return held.call('GET', 'state');
  });
  equal([result, await client.holder('jobs')], ['xy', null]);
  await fails(client.withLock('jobs', {}, () => Promise.reject(new Error('mine'))), /^mine$/);
  equal(await client.holder('jobs'), null);

  const readers = await Promise.all([client, other].map((each) => each.lock('table', { shared: true })));
  await throws(client.lock('table', { waitMs: 0 }), LockTaken);
  await Promise.all(readers.map((held) => held.release()));
  const three = await Promise.all([client, other, client].map((each) => each.lock('three', { limit: 3 })));
  await throws(client.lock('three', { limit: 3, waitMs: 0 }), LockTaken);
  const next = client.lock('three', { limit: 3 });
  await three[0].release();
  isTrue(three[0].lost && three[0].signal.aborted && !three[1].lost);
  await Promise.all([three[1], three[2], await next].map((held) => held.release()));

  // It is renewed for as long as it is held, and whoever has lost it is told.
  const held = await client.lock('short', { leaseMs: 1500 });
  const started = performance.now();
  while (performance.now() - started < 4000 && !held.lost) await pause(20);
  isTrue(!held.lost || performance.now() - started > 1500);
  const log = new ChangeLog(client, 'guarded');
  await other.call('DEL', 'short');
  const taken = await other.lock('short');
  await throws(log.set('guarded:key', 'late', { held }), LockLost);
  isTrue(held.lost && held.signal.reason instanceof LockLost);
  equal(await client.plain('EXISTS', 'guarded:key', 'guarded'), 0);
  await held.release();
  isTrue(!taken.lost);
  await taken.call('SET', 'guarded:key', 'mine');
  await taken.release();
  const told = await client.lock('short', { leaseMs: 300 });
  await other.call('DEL', 'short');
  await waitFor('it is told', () => told.signal.aborted);
}

async function changes(client) {
  const log = new ChangeLog(client, 'log', { keep: 100 });
  equal(await log.lastId(), '0-0');
  const ids = [await log.set('key', 'a'), await log.set('key', 'b'), await log.delete('key')];
  const read = async (since) => {
    const found = [];
    for await (const change of log.read(since, { waitMs: 50 })) found.push(change);
    return found;
  };
  const expected = ['a', 'b', null].map((value, i) => ({ id: ids[i], key: 'key', value }));
  equal([await read(), await read(ids[0])], [expected, expected.slice(1)]);
  equal([await log.lastId(), await read(ids[2])], [ids[2], []]);
  // Whoever comes too late is told.
  await Promise.all(Array.from({ length: 1000 }, (_, i) => log.set('key', i)));
  await throws(read(), ChangesLost);
  await throws(read(ids[1]), ChangesLost);
  equal((await read(await log.lastId())).length, 0);
}

async function refusals(client) {
  if (!withAcl) return;
  await fails(client.call('SET', '!key', 1), /^NOPERM .* access a key/);
  await fails(client.lock('!lock'), /^NOPERM .* access a key/);
  await fails(client.plain('CONFIG', 'SET', 'timeout', 0), /^NOPERM /);
  const nobody = { username: undefined, password: undefined };
  for (const [who, pattern] of [[nobody, /^NOAUTH /], [{ password: 'wrong' }, /^WRONGPASS /]]) {
    const stranger = connect(who);
    await fails(stranger.call('INCR', 'n'), pattern);
    stranger.close();
  }
}

// --- While the leader is killed ------------------------------------------------------------------

const now = () => Number(process.hrtime.bigint()) / 1e6; // the same clock in all processes

// When it surely held the lock, as far as it knows.
async function hold(client, round) {
  let span = null;
  await client.withLock('contended', { leaseMs: 2000 }, async (held) => {
    for (let i = 0; i < 5; i++) {
      const at = now();
      if (held.lost) break;
      span = { token: held.token, from: span ? span.from : at, to: at };
      await held.call('RPUSH', 'tokens', held.token);
      await pause(round % 3);
    }
  }).catch((error) => {
    if (!(error instanceof LockLost)) throw error;
  });
  return span;
}

async function worker(number) {
  const client = connect();
  const log = new ChangeLog(client, 'changes');
  const count = async () => {
    for (let i = 0; i < ROUNDS; i++) await client.call('INCR', 'count');
  };
  const counting = Promise.all(Array.from({ length: COUNTERS }, count));
  for (let i = 0; i < ROUNDS; i++) {
    await log.set(`worker:${number}`, i);
    process.send({ span: await hold(client, i) });
  }
  await counting;
  client.close();
}

async function underFailover(client) {
  const spans = [];
  let rounds = 0;
  const children = Array.from({ length: PROCESSES }, (_, i) => another('worker', i));
  const seen = children.map(() => []);
  const reader = (async () => {
    let left = PROCESSES * ROUNDS;
    for await (const { key, value } of new ChangeLog(client, 'changes').read()) {
      seen[key.split(':')[1]].push(Number(value));
      if (--left === 0) return;
    }
  })();
  try {
    for (const child of children) {
      child.on('message', ({ span }) => {
        rounds++;
        if (span) spans.push(span);
      });
    }
    const ends = children.map(ended);
    const third = (PROCESSES * ROUNDS) / 3;
    await waitFor('a third is done', () => rounds > third || children.some((child) => child.exitCode !== null));
    await (otherPort ? killLeader() : restart());
    equal(await Promise.all(ends), Array(PROCESSES).fill(0));
  } finally {
    children.forEach((child) => child.kill('SIGKILL'));
  }
  await reader;
  equal(seen, Array(PROCESSES).fill(Array.from({ length: ROUNDS }, (_, i) => i)));
  equal(await client.plain('GET', 'count'), String(PROCESSES * COUNTERS * ROUNDS));
  spans.sort((a, b) => a.token - b.token);
  isTrue(spans.length > PROCESSES * ROUNDS * 0.9, `${spans.length} times held`);
  isTrue(spans.every((span, i) => i === 0 || spans[i - 1].to < span.from), 'one holder at a time');
  const tokens = (await client.plain('LRANGE', 'tokens', 0, -1)).map(Number);
  isTrue(tokens.every((token, i) => i === 0 || tokens[i - 1] <= token), 'nobody writes who has lost the lock');
}

// --- A process that is paused --------------------------------------------------------------------

async function sleeper() {
  const client = connect();
  const held = await client.lock('sleeper', { leaseMs: 1000 });
  process.send('held');
  while (!held.lost) await pause(1);
  await throws(held.call('SET', 'sleeper:key', 'late'), LockLost);
  client.close();
}

// SIGSTOP, and waits until all threads have stopped: until then they may go on working.
async function stopProcess(child) {
  const tasks = `/proc/${child.pid}/task`;
  const hasStopped = (task) => fs.readFileSync(`${tasks}/${task}/stat`, 'utf8').includes(') T ');
  child.kill('SIGSTOP');
  await waitFor('the process has stopped', () => fs.readdirSync(tasks).every(hasStopped));
}

async function paused(client) {
  const child = another('sleeper');
  const end = ended(child);
  await new Promise((resolve) => child.once('message', resolve));
  await stopProcess(child);
  const held = await client.lock('sleeper');
  await pause(1000);
  child.kill('SIGCONT');
  equal(await end, 0);
  equal(await held.call('EXISTS', 'sleeper:key'), 0);
  await held.release();
}

// --- The examples --------------------------------------------------------------------------------

async function examples(client) {
  if (tls || withAcl) return; // they take no options
  const env = { ...process.env, HOLDFAST_NODES: nodes.join() };
  const file = (name) => path.join(library, 'examples', `${name}.js`);
  const execute = promisify(execFile);
  const does = async (name, ...args) => (await execute('node', [file(name), ...args], { env })).stdout.trim();
  const running = [];
  const starts = (name, ...args) => {
    const process_ = execFile('node', [file(name), ...args], { env });
    const started = { process: process_, said: '' };
    process_.stdout.on('data', (text) => (started.said += text));
    process_.stderr.pipe(process.stderr);
    running.push(started);
    return started;
  };
  try {
    await client.call('SET', 'account:ann', 100);
    equal(await does('transfers', 'ann', 'bob', '70', '1'), 'done');
    equal(await does('transfers', 'ann', 'bob', '70', '1'), 'done');
    equal(await does('transfers', 'ann', 'bob', '70', '2'), 'not enough money');
    equal(await client.plain('MGET', 'account:ann', 'account:bob'), ['30', '70']);
    equal([await does('invoices', 'x', '5'), await does('invoices', 'y', '5')], ['1', '2']);
    equal(await does('invoices', 'x', '5'), '1');

    await does('configuration', 'set', 'color', 'red');
    const watcher = starts('configuration', 'watch');
    await waitFor('it is read', () => watcher.said === 'setting:color red\n');
    await does('configuration', 'set', 'color', 'blue');
    await waitFor('the change is read', () => watcher.said.endsWith('\nsetting:color blue\n'));

    const jobs = ['1', '2', '3', '4'].map((job) => `${job % 2 ? 'ann' : 'bob'}/${job}`);
    for (const job of jobs) await does('jobs', 'add', ...job.split('/'));
    [1, 2].forEach(() => starts('jobs', 'work'));
    await waitFor('the jobs are done', async () => (await client.plain('LLEN', 'done')) === jobs.length);
    equal((await client.plain('LRANGE', 'done', 0, -1)).sort(), jobs.map((job) => job.toUpperCase()).sort());

    const workers = [starts('election', 'one'), starts('election', 'two')];
    const leads = / leads since term \d+\n$/;
    const leader = () => workers.find((worker) => leads.test(worker.said) && !worker.process.killed);
    await waitFor('one leads', leader);
    leader().process.kill('SIGKILL');
    await waitFor('the other one leads', leader);
  } finally {
    running.forEach((each) => each.process.kill('SIGKILL'));
  }
}

async function main() {
  await flushAll();
  const [client, other] = [connect(), connect()];
  await refusals(client);
  await requests(client);
  await withoutAnswer(client);
  await refusedTransactions();
  await inMemory(client);
  await locks(client, other);
  await changes(client);
  await paused(client);
  await examples(client);
  await underFailover(client);
  client.close();
  other.close();
}

run({ worker: () => worker(words[1]), sleeper }[words[0]] || main);
