// Holdfast from Node.js: requests that are done once, locks, job queues, sequences, histories and change logs.
'use strict';

const { ChangeLog } = require('./lib/changes');
const { Client } = require('./lib/client');
const {
  Changed,
  ChangesLost,
  CommandFailed,
  Gone,
  HoldfastError,
  JobLost,
  LockLost,
  LockTaken,
  NotDone,
  Unknown,
} = require('./lib/errors');
const { HttpHistory } = require('./lib/events');
const { Cache, History } = require('./lib/history');
const { nameBytes } = require('./lib/names');
const { Queue } = require('./lib/queue');

module.exports = {
  Cache,
  ChangeLog,
  Changed,
  ChangesLost,
  Client,
  CommandFailed,
  Gone,
  History,
  HoldfastError,
  HttpHistory,
  JobLost,
  LockLost,
  LockTaken,
  NotDone,
  Queue,
  Unknown,
  nameBytes,
};
