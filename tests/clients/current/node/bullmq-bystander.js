// BullMQ for failovers.py: node bullmq-bystander.js <module>. A producer and a worker.
'use strict';

const { setTimeout: sleep } = require('timers/promises');

const { Queue, Worker } = require(process.argv[2]);

const [host, port] = process.env.NODES.split(':');
const connection = { host, port: Number(port) };

async function main() {
  const queue = new Queue('jobs', { connection });
  const worker = new Worker('jobs', async (job) => console.log(`ran ${job.data.number}`), { connection });
  queue.on('error', console.error);
  worker.on('error', console.error);
  worker.on('failed', (job, error) => console.error(error));
  worker.on('stalled', (id) => console.error(`job ${id} has stalled`));

  let stops = false;
  process.stdin.once('data', () => (stops = true));
  for (let number = 1; !stops; number++) {
    await queue.add('numbered', { number });
    console.log(`sent ${number}`);
    await sleep(5);
  }
  console.log('stopped');
}

main();
