// The package etcd3 of npm. etcd_clients.py runs it with the addresses of two nodes.
'use strict';

const assert = require('assert');
const { once } = require('events');
const { Etcd3, EtcdLeaseInvalidError, EtcdLockFailedError } = require('etcd3');

const TTL = 120;
const [a, b] = process.argv.slice(2, 4).map((hosts) => new Etcd3({ hosts }));
let checks = 0;

function equal(actual, expected) {
  assert.deepStrictEqual(actual, expected);
  checks++;
}

async function waitFor(what, condition) {
  const deadline = Date.now() + 60000;
  while (!(await condition())) {
    assert.ok(Date.now() < deadline, `waited in vain for: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
}

async function keys() {
  const bytes = Buffer.from([0, 255, 13, 10]);
  const { header } = await a.put('fruit/pear').value('green');
  await a.put('fruit/apple').value('red');
  await a.put(bytes).value(bytes);
  equal(await b.get(bytes).buffer(), bytes);
  equal(String((await a.put('fruit/pear').value('yellow').getPrevious()).value), 'green');
  equal(await b.get('fruit/pear').revision(header.revision).string(), 'green');
  equal(await b.getAll().prefix('fruit/').strings(), { 'fruit/apple': 'red', 'fruit/pear': 'yellow' });
  equal(await b.getAll().prefix('fruit/').sort('Create', 'Ascend').limit(1).keys(), ['fruit/pear']);
  equal(await b.namespace('fruit/').getAll().count(), 2);
  const ripen = () => a.if('fruit/apple', 'Value', '==', 'red').then(a.put('fruit/apple').value('brown')).else(a.get('fruit/apple')).commit();
  equal((await ripen()).succeeded, true);
  equal(String((await ripen()).responses[0].response_range.kvs[0].value), 'brown');
  equal((await b.delete().prefix('fruit/')).deleted, '2');
  equal(await a.get('fruit/apple').string(), null);
}

async function watches() {
  const seen = [];
  const watcher = await b.watch().prefix('seen/').withPreviousKV().create();
  watcher.on('put', (now, before) => seen.push(`${now.key}: ${before ? before.value : 'new'} to ${now.value}`));
  watcher.on('delete', (now, before) => seen.push(`${now.key}: ${before.value} is gone`));
  await a.put('seen/x').value(1);
  await a.put('unseen').value(1);
  await a.put('seen/x').value(2);
  await a.delete().key('seen/x');
  await waitFor('three events', () => seen.length >= 3);
  equal(seen, ['seen/x: new to 1', 'seen/x: 1 to 2', 'seen/x: 2 is gone']);
  await watcher.cancel();
}

async function leases() {
  const lease = a.lease(TTL, { autoKeepAlive: false });
  await lease.put('leased').value('yes');
  const id = await lease.grant();
  equal((await b.get('leased').exec()).kvs[0].lease, id);
  equal((await lease.keepaliveOnce()).TTL, String(TTL));
  await lease.revoke();
  equal(await b.get('leased').exists(), false);
  await assert.rejects(b.put('leased').value('no').lease(id).exec(), EtcdLeaseInvalidError);
}

async function locks() {
  const lock = await a.lock('door').ttl(TTL).acquire();
  await assert.rejects(b.lock('door').ttl(TTL).acquire(), EtcdLockFailedError);
  await lock.release();
  equal(await b.lock('door').ttl(TTL).do(() => a.get('door').exists()), true);
  equal(await a.get('door').exists(), false);
}

async function transactions() {
  await a.put('count').value(0);
  const add = (client) => client.stm({ retries: 100 }).transact(async (tx) => tx.put('count').value((await tx.get('count').number()) + 1));
  await Promise.all([a, b, a, b, a, b, a, b].map(add));
  equal(await b.get('count').number(), 8);
}

async function elections() {
  const ann = a.election('chair', TTL).campaign('ann');
  await once(ann, 'elected');
  const observer = await b.election('chair', TTL).observe();
  equal(observer.leader(), 'ann');
  let isBobElected = false;
  const bob = b.election('chair', TTL).campaign('bob').on('elected', () => (isBobElected = true));
  await waitFor('bob stands', async () => (await a.getAll().prefix('election/chair/').count()) === 2);
  await ann.proclaim('still ann');
  await waitFor('that is observed', () => observer.leader() === 'still ann');
  equal(isBobElected, false);
  await ann.resign();
  await waitFor('bob is elected', () => isBobElected && observer.leader() === 'bob');
  await observer.cancel();
  await bob.resign();
  equal(await a.getAll().prefix('election/chair/').count(), 0);
}

(async () => {
  for (const part of [keys, watches, leases, locks, transactions, elections]) await part();
  a.close();
  b.close();
  console.log(`${checks} checks`);
})().catch((error) => {
  console.error(error);
  process.exit(1);
});
