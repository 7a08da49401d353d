// HttpHistory of the library utils/clients/node: node holdfast-node-http.js <module> <port> http=<port>. following.py has
// what needs a cluster.
'use strict';

const http = require('http');
const path = require('path');
const { binary, equal, fails, flushAll, ioredisOptions, isTrue, port, restart, run, withAcl } = require('./common');
const { baseUrl: url, makeToken } = require('./rest');

const { Client, History, HttpHistory, NotDone } = require(path.join(__dirname, '../../utils/clients/node'));

const { username, password, tls } = ioredisOptions();
const connect = (more) => new Client(`127.0.0.1:${port}`, { username, password, tls, timeoutMs: 60000, ...more });
const client = connect();
const PREFIX = '{a/b ü?}+%:';

const told = ({ reset, entries }) => [reset, Object.fromEntries(entries.map(({ key, value }) => [key, value]))];
const next = async (updates) => (await updates.next()).value;

async function following(token) {
  const [a, b, c] = ['a', 'b', 'c'].map((name) => PREFIX + name);
  await new History(client, PREFIX).keep(3600000);
  await client.call('MSET', a, 1, b, 'two\n\nlines', c, 'OK');
  const stop = new AbortController();
  const updates = new HttpHistory(url, PREFIX, { token, pageSize: 2 }).follow(null, { previous: true, signal: stop.signal });
  equal(told(await next(updates)), [true, { [a]: '1', [b]: 'two\n\nlines', [c]: 'OK' }]);
  await new Promise((resolve) => setTimeout(resolve, 2));
  const since = new Date();
  const large = 'ü'.repeat(500000);
  await client.transaction([['SET', a, large], ['DEL', b]]);
  const update = await next(updates);
  equal(told(update), [false, { [a]: large, [b]: null }]);
  equal([update.revision, update.entries[0].previous.value], [2, '1']);
  equal((await next(new HttpHistory(url, PREFIX, { token }).follow(null, { since }))).revision, 2);
  const waiting = next(updates);
  await restart();
  await client.call('SET', c, 3);
  equal(told(await waiting), [false, { [c]: '3' }]);
  await client.call('SET', c, binary);
  equal((await next(updates)).revision, 4);
  const bytes = new HttpHistory(url, PREFIX, { token, buffers: true }).follow(3);
  equal(told(await next(bytes)), [false, { [c]: binary }]);
  await flushAll();
  equal(told(await next(updates)), [true, {}]);
  equal(told(await next(bytes)), [true, {}]);
  equal(told(await next(new HttpHistory(url, PREFIX, { token }).follow(1))), [true, {}]);
  const ended = updates.next();
  stop.abort();
  isTrue((await ended).done);
  await client.plain('HISTORY', 'DROP', PREFIX);
  await fails(bytes.next(), /^ERR history is not kept/);
}

async function otherDatabase(token) {
  const other = connect({ db: 3 });
  await new History(other, '').keep(3600000);
  await other.call('SET', 'a', 1);
  const history = new HttpHistory(url, '', { token, db: 3, pageSize: 1 });
  const updates = history.follow();
  equal(told(await next(updates)), [true, { a: '1' }]);
  await other.call('SET', Buffer.from([0xff]), 2);
  equal((await next(updates)).entries[0].value, '2');
  await fails(history.follow().next(), /isn't UTF-8/);
}

async function refusals(token) {
  for (const after of [null, 1]) {
    await fails(new HttpHistory(url, 'nothing:', { token }).follow(after).next(), /^ERR history is not kept/);
    await fails(new HttpHistory(url, 'nothing:', { token: 'wrong' }).follow(after).next(), /^(WRONGPASS|NOAUTH) /);
  }
  if (!withAcl) return;
  await fails(new HttpHistory(url, '!config:', { token }).follow(1).next(), /^NOPERM /);
  await fails(client.plain('CONFIG', 'SET', 'timeout', 0), /^NOPERM /);
  await fails(connect({ password: 'wrong' }).plain('PING'), /^WRONGPASS /);
}

// What a node, or a proxy in front of it, does at a bad moment.
async function breaks() {
  const event = (id) => `id: ${id}\ndata: ${JSON.stringify({ result: [id, [[btoa('set'), btoa('k'), btoa(id), id, 1, id]]] })}\n\n`;
  const answers = [
    (response) => response.end(event(6) + event(7).slice(0, -1)),
    (response) => response.writeHead(502).end('<html>'),
    (response) => response.write(`:\n\nid: 8\ndata: {"result":[8,[]]}\n\n`), // and hangs
    (response) => response.end('event: error\ndata: {"error":"TRYAGAIN later"}\n\n'),
    (response) => response.write(event(9)),
  ];
  const cursors = [];
  const mock = http.createServer((request, response) => {
    cursors.push(request.headers['last-event-id']);
    (answers.shift() ?? (() => response.writeHead(503).end('{"error":"TRYAGAIN later"}')))(response);
  });
  await new Promise((resolve) => mock.listen(0, '127.0.0.1', resolve));
  const history = (options) => new HttpHistory(`http://127.0.0.1:${mock.address().port}`, 'k', { token: 't', ...options });
  const updates = history({ silentMs: 1500 }).follow(5);
  equal([told(await next(updates)), told(await next(updates))], [[false, { k: '6' }], [false, { k: '9' }]]);
  equal(cursors, ['5', '6', '6', '8', '8']);
  await updates.return();
  const error = await history({ timeoutMs: 50 }).follow(5).next().catch((reason) => reason);
  isTrue(error instanceof NotDone);
  isTrue(/TRYAGAIN/.test(error.message));
}

run(async () => {
  const token = await makeToken();
  for (const part of [following, refusals, breaks, ...(withAcl ? [] : [otherDatabase])]) await part(token);
});
