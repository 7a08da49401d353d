// Histories by the library utils/clients/node: node holdfast-node-history.js <module> <port>. following.py has what
// needs a cluster.
'use strict';

const net = require('net');
const path = require('path');
const { binary, equal, fails, flushAll, ioredisOptions, isTrue, port, restart, run } = require('./common');

const { Cache, Changed, Client, Gone, History, NotDone, nameBytes } = require(path.join(__dirname, '../../utils/clients/node'));

const HOUR = 3600000;
const { username, password, tls } = ioredisOptions();
const address = `127.0.0.1:${port}`;
const connect = (more = {}, to = address) => new Client(to, { username, password, tls, timeoutMs: 60000, ...more });
const client = connect();

const told = ({ reset, entries }) => [reset, Object.fromEntries(entries.map(({ key, value }) => [key, value]))];
const next = async (updates) => (await updates.next()).value;

async function all(generator) {
  const found = [];
  for await (const each of generator) found.push(each);
  return found;
}

async function throws(promise, type) {
  const error = await promise.then(() => null, (reason) => reason);
  isTrue(error instanceof type, `${type.name} was expected, not ${error}`);
  return error;
}

async function kept(prefix) {
  const history = new History(client, prefix, { pageSize: 2 });
  await history.keep(HOUR, { mostBytes: 1 << 20 });
  return history;
}

async function pages() {
  const history = await kept('list:');
  const names = ['a', 'a\0', 'b', '\xfd', '\xfe', '\xff'].map((name) => Buffer.from(`list:${name}`, 'latin1'));
  equal((await all(history.pages())).map((page) => page.entries), [[]]);
  await client.call('MSET', names.flatMap((name, i) => [name, i]));
  const seen = [];
  let revision;
  for await (const page of history.pages()) {
    seen.push(...page.entries.map(({ value }) => value));
    revision = page.revision;
    await client.transaction([['DEL', names[5]], ['SET', 'list:c', binary]]);
  }
  equal(seen, ['0', '1', '2', '3', '4', '5']);
  const [first, whole] = [await history.page(2, { revision }), await history.page(6, { revision })];
  equal([first.revision, first.next, whole.next], [revision, 'list:b', null]);
  const { entries } = await new History(client, 'list:', { buffers: true }).page(9, { start: 'list:b', end: 'list:d' });
  equal(entries.map(({ key, value }) => [key, value]), [['list:b', Buffer.from('2')], ['list:c', binary]]);
  await client.plain('HISTORY', 'TRIM', 'list:', await history.revision());
  equal((await throws(history.page(1, { revision }), Gone)).begin, await history.revision());
  await fails(history.page(0), /at least one/);
}

async function changes() {
  const history = await kept('{c}:');
  await client.call('MSET', '{c}:a', 1, '{c}:b', 1, '{c}:c', 1);
  await client.call('DEL', '{c}:a');
  await client.call('SET', '{c}:b', 2, 'PX', 1);
  const gone = { value: null, created: 0, version: 0, expired: false, previous: null };
  equal((await next(history.follow(3))).entries, [{ ...gone, key: '{c}:b', revision: 4, expired: true }]);
  const updates = await all(history.changes(null, { previous: true }));
  equal(updates.map(({ revision, entries }) => [revision, entries.length]), [[1, 3], [2, 1], [3, 1], [4, 1]]);
  equal(updates[1].entries, [{ ...gone, key: '{c}:a', revision: 2, previous: updates[0].entries[0] }]);
  const begun = history.changes();
  await begun.next();
  await client.plain('HISTORY', 'TRIM', '{c}:', 3);
  await throws(all(begun), Gone);
  await throws(all(history.changes(0)), Gone);
  equal((await all(history.changes())).map(({ revision }) => revision), [4]);
  equal((await all(history.follow(1, { waitMs: 10 }))).map(told), [[true, { '{c}:c': '1' }]]);
  equal(await all(history.follow(4, { waitMs: 10 })), []);

  const [stop, closed] = [new AbortController(), connect({ stringNumbers: true })];
  const loops = [history.follow(3, { signal: stop.signal }), new History(closed, '{c}:').follow(3)];
  for (const loop of loops) equal((await next(loop)).revision, 4);
  const ends = Promise.all(loops.map(all));
  stop.abort();
  closed.close();
  equal(await ends, [[], []]);
}

async function following() {
  await kept('config:');
  await client.call('MSET', 'config:db:a', 1, 'config:db:b', 1, 'config:db:c', 1, 'config:other', 1);
  // Each of its calls gives up at the first failure: the time limit comes on top of a wait of a second.
  const impatient = connect({ timeoutMs: -1000 });
  const updates = new History(impatient, 'config:db:', { pageSize: 2 }).follow();
  const copy = new Map([['old', '1']]);
  (await next(updates)).apply(copy);
  equal(Object.fromEntries(copy), { 'config:db:a': '1', 'config:db:b': '1', 'config:db:c': '1' });
  await client.call('SET', 'config:other', 2);
  await client.transaction([['SET', 'config:db:a', 2], ['DEL', 'config:db:b']]);
  (await next(updates)).apply(copy);
  equal(Object.fromEntries(copy), { 'config:db:a': '2', 'config:db:c': '1' });
  const waiting = next(updates);
  await restart();
  await client.call('SET', 'config:db:a', 3);
  equal(told(await waiting), [false, { 'config:db:a': '3' }]);
  await flushAll();
  equal(told(await next(updates)), [true, {}]);
  await client.plain('HISTORY', 'DROP', 'config:');
  await fails(updates.next(), /^ERR history is not kept/);
}

async function cache() {
  const history = await kept('price:');
  const copy = new Cache(history);
  equal(await copy.get('price:a'), null);
  for (let i = 0; i < 7; i++) await client.call('MSET', 'price:a', i, 'price:b', i);
  equal(await copy.get('price:a', { maxAgeMs: HOUR }), null);
  equal(await copy.getMany(['price:a', 'price:b']), ['6', '6']);
  await client.call('DEL', 'price:b');
  await client.plain('HISTORY', 'TRIM', 'price:', await history.revision());
  equal(await copy.getMany(['price:a', 'price:b']), ['6', null]);
  await fails(copy.get('other'), /only keys that begin/);

  // A read that begins while the answer to an earlier one is on its way.
  let release;
  const asked = new Promise((resolve) => {
    history.revision = async () => {
      delete history.revision;
      const revision = await history.revision();
      await new Promise((goOn) => resolve((release = goOn)));
      return revision;
    };
  });
  const earlier = copy.get('price:a');
  await asked;
  await client.call('SET', 'price:a', 7);
  const later = copy.get('price:a');
  release();
  equal([await earlier, await later], ['6', '7']);
}

// REVISION of it is above every cursor.
async function taggedPart() {
  await kept('user:');
  const part = new History(client, 'user:{42}:');
  const copy = new Cache(part);
  for (const name of ['ann', 'bob']) {
    await client.call('SET', 'user:{42}:name', name);
    equal([await copy.get('user:{42}:name'), await copy.get('user:{42}:name')], [name, name]);
  }
  equal((await all(part.changes())).map(({ entries }) => entries[0].value), ['ann', 'bob']);
}

async function anotherKind() {
  await kept('app:');
  await client.call('SET', 'app:{a}:k', 1);
  const part = new History(client, 'app:{a}:');
  const [copy, cursor] = [new Cache(part), await part.revision()];
  equal(await copy.get('app:{a}:k'), '1');
  await client.plain('HISTORY', 'DROP', 'app:');
  await kept('app:{a}:');
  await client.call('SET', 'app:{a}:k', 2);
  equal(await copy.get('app:{a}:k'), '2');
  await throws(all(part.changes(cursor)), Gone);
  equal(told(await next(part.follow(cursor))), [true, { 'app:{a}:k': '2' }]);
}

async function withoutPast() {
  const history = new History(client, 'order:', { pageSize: 2 });
  await history.keep(0);
  const names = Array.from({ length: 7 }, (_, i) => `order:${i}`);
  await client.call('MSET', names.flatMap((name) => [name, 1]));
  equal((await all(history.pages())).flatMap((page) => page.entries.map(({ key }) => key)), names);
  await fails(all(history.pages({ revision: await history.revision() })), /only the order of names/);
  await fails(new Cache(history).get('order:0'), /only the order of names/);
}

async function namesOfAnyBytes() {
  const history = await kept('n:');
  // In their order: halves of letters, a surrogate, U+FFFD itself, a pair that ends like an escape, bytes of no letter.
  const ends = ['80', 'c3', 'c3a4ff', 'edb280', 'efbfbd', 'f0908280', 'f0908280fe', 'fe', 'ff'];
  const names = ends.map((end) => Buffer.from(`6e3a${end}`, 'hex'));
  await client.call('MSET', names.flatMap((name, i) => [name, i]));
  const [copy, updates] = [new Map(), history.follow()];
  (await next(updates)).apply(copy);
  equal(copy.size, names.length);
  equal([...copy.keys()].map(nameBytes), names);
  equal(await new Cache(history).getMany(['n:\ufffd', 'n:\u{10080}', 'n:ä\udcff']), ['4', '5', '2']);
  equal((await history.page(1, { start: (await history.page(7)).next })).entries[0].value, '7');
  await client.call('DEL', names[7]);
  (await next(updates)).apply(copy);
  equal([copy.has('n:\udcfe'), copy.get('n:\udcff')], [false, '8']);
}

async function guards() {
  await client.call('SET', 'a', 1);
  const ifRevisions = { a: (await client.plain('GETREV', 'a'))[1], missing: 0 };
  // The repetition is answered as the first one was, though that has changed the key.
  for (let i = 0; i < 2; i++) equal(await client.transaction([['INCR', 'a']], { ifRevisions, once: 'id' }), [2]);
  for (const read of [ifRevisions, new Map(Object.entries(ifRevisions))]) {
    equal((await throws(client.transaction([['SET', 'b', 1]], { ifRevisions: read }), Changed)).message, 'CHANGED a');
  }
  equal(await client.plain('EXISTS', 'b'), 0);
}

// A node that has lost the others.
async function cutOff() {
  if (tls || username) return;
  const answer = (socket) => socket.on('error', () => {}).on('data', () => socket.write('-TRYAGAIN ask another one\r\n'));
  const mock = net.createServer(answer);
  await new Promise((resolve) => mock.listen(0, '127.0.0.1', resolve));
  const lost = `127.0.0.1:${mock.address().port}`;
  const alone = new History(connect({ timeoutMs: 50 }, lost), 'price:');
  await throws(alone.follow().next(), NotDone);
  await throws(new Cache(alone).get('price:a'), NotDone);
  // A client begins at any node.
  for (let i = 0; i < 8; i++) isTrue((await next(new History(connect({}, [lost, address]), 'price:').follow())).reset);
}

async function refusals() {
  if (!username) return;
  await fails(new History(client, '!config:').follow().next(), /^NOPERM /);
  await fails(client.plain('CONFIG', 'SET', 'timeout', 0), /^NOPERM /);
  await fails(new History(connect({ password: 'wrong' }), 'price:').follow().next(), /^WRONGPASS /);
}

run(async () => {
  const ofCopies = [cache, taggedPart, anotherKind, withoutPast, namesOfAnyBytes];
  for (const part of [pages, changes, following, ...ofCopies, guards, cutOff, refusals]) await part();
});
