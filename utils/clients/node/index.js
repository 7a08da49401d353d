// Holdfast from Node.js: requests that are done once, locks, sequences, histories and change logs.
'use strict';

const { ChangeLog } = require('./lib/changes');
const { Client } = require('./lib/client');
const { Changed, ChangesLost, Gone, HoldfastError, LockLost, LockTaken, NotDone, Unknown } = require('./lib/errors');
const { HttpHistory } = require('./lib/events');
const { Cache, History } = require('./lib/history');
const { nameBytes } = require('./lib/names');

module.exports = {
  Cache,
  ChangeLog,
  Changed,
  ChangesLost,
  Client,
  Gone,
  History,
  HoldfastError,
  HttpHistory,
  LockLost,
  LockTaken,
  NotDone,
  Unknown,
  nameBytes,
};
