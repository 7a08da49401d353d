// Takes the orders of own_libraries.py, for the Node.js library.
'use strict';

const readline = require('readline');

const { Client, History, Unknown } = require('../../../../utils/clients/node');

const client = new Client(undefined, { timeoutMs: Number(process.env.TIMEOUT_MS), answerMs: 2000 });
let held;

const orders = {
  call: (words) => client.call(...words),
  once: ([once, ...words]) => client.call(...words, { once }),
  transaction: async (words) => (await client.transaction(words.map((command) => command.split(',')))).join(' '),
  sequence: ([name]) => client.sequence(name),
  async lock([name, leaseMs, waitMs]) {
    held = await client.lock(name, { leaseMs: Number(leaseMs), waitMs: Number(waitMs) });
    return held.token;
  },
  held: (words) => held.call(...words),
  lost: () => held.signal.aborted,
  release: () => held.release().then(() => 'released'),
  async follow([prefix]) {
    const values = new Map();
    for await (const update of new History(client, prefix).follow()) {
      update.apply(values);
      console.log(`${update.reset ? 'reset' : 'update'} ${update.entries.length} ${values.size}`);
      if (values.has(`${prefix}end`)) break;
    }
    return 'ended';
  },
};

async function main() {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [order, ...words] = line.split(' ');
    try {
      console.log(String(await orders[order](words)));
    } catch (error) {
      if (error instanceof Unknown) console.log(`Unknown ${error.once ?? ''}`);
      else console.log(error.name === 'ReplyError' ? `error ${error.message}` : error.name);
    }
  }
  client.close();
}
main();
