// A queue of jobs that survive their workers (docs/jobs.md).
'use strict';

const { performance } = require('perf_hooks');
const { setTimeout: pause } = require('timers/promises');

const { GUARDED, checkedOptions } = require('./commands');
const { Changed, HoldfastError, JobLost, Unknown } = require('./errors');
const { renewalLimits } = require('./locks');
const { nameText } = require('./names');
const { after } = require('./node');

// A node that is cut off says so only when a wait is over, so each one is short.
const LONGEST_WAIT_MS = 1000;
const PAUSE_MS = 100; // after a call that no node has answered
const IS_OVER = Symbol('is over');

function dueMs(delayMs = 0) {
  if (!Number.isFinite(delayMs)) throw new TypeError(`a delay is a number of milliseconds, not '${delayMs}'`);
  return delayMs > 0 ? Math.ceil(Date.now() + delayMs + 1) : Date.now();
}

// A job that this worker has leased. The lease is renewed in the background until `done` or `retry`.
class Job {
  [IS_OVER] = false;
  #client;
  #end = new AbortController();
  #leaseMs;
  #mayBeFinished = false; // by a `done` or `retry` in doubt
  #member;
  #pendingMs = 0; // what a renewal in doubt may have added to the ticket
  #queue;
  #renewal = null; // the last one, which changes the ticket
  #sinceMs = performance.now(); // the ticket is one lease after this
  #ticket;
  #timer;

  constructor(client, queue, leaseMs, [member, ticket]) {
    this.name = nameText(member);
    this.signal = this.#end.signal;
    this.#client = client;
    this.#queue = queue;
    this.#leaseMs = leaseMs;
    this.#member = member;
    this.#ticket = Number(ticket);
    this.#renewIn(leaseMs / 3);
  }

  // Whether a node has said that the job is no longer this worker's.
  get lost() {
    return this.signal.aborted;
  }

  // Removes the job and does these commands, in one step; or throws JobLost.
  async done(results = []) {
    return this.#finish(['ZREM', this.#queue, this.#member], results);
  }

  // Gives the job back, to be due after this time; or throws JobLost.
  async retry(delayMs = 0) {
    await this.#finish(['ZADD', this.#queue, dueMs(delayMs), this.#member], []);
  }

  async #finish(change, results) {
    this[IS_OVER] = true;
    clearTimeout(this.#timer);
    await this.#renewal;
    try {
      return await this.#commit(change, results);
    } catch (error) {
      this.#mayBeFinished ||= error instanceof Unknown;
      if (!this.#mayBeFinished || !(error instanceof JobLost)) throw error;
      throw new Unknown(`the job ${this.name} is gone, perhaps by an earlier call that got no answer`, { cause: error });
    }
  }

  async #commit(change, results) {
    const ticket = this.#ticket;
    try {
      return await this.#client[GUARDED]([this.#guard(), change], results);
    } catch (error) {
      if (!(error instanceof Changed)) throw error;
      // The results may have guards of their own, so the job's guard is tried alone.
      await this.#guarded((guard) => this.#client[GUARDED]([guard], []));
      if (this.#ticket === ticket) throw error;
      return this.#commit(change, results);
    }
  }

  #guard() {
    return ['IFSCORE', this.#queue, this.#member, this.#ticket];
  }

  // Runs a transaction that has no other guard than the job's.
  async #guarded(transact) {
    try {
      return await transact(this.#guard());
    } catch (error) {
      if (!(error instanceof Changed)) throw error;
      if (this.#pendingMs > 0) {
        this.#advance(this.#pendingMs);
        return this.#guarded(transact);
      }
      const lost = new JobLost(`the job ${this.name} is no longer this worker's`, { cause: error });
      this.#end.abort(lost);
      throw lost;
    }
  }

  #advance(passedMs) {
    this.#ticket += passedMs;
    this.#sinceMs += passedMs;
    this.#pendingMs = 0;
  }

  #renewIn(ms) {
    if (this[IS_OVER] || this.lost || this.#client.isClosed) return;
    this.#timer = after(ms, () => (this.#renewal = this.#renew()));
  }

  // Adds the time that has passed to the lease.
  async #renew() {
    let passedMs;
    const extend = (guard) => {
      passedMs = this.#pendingMs || Math.max(Math.round(performance.now() - this.#sinceMs), 1);
      const extension = ['ZINCRBY', this.#queue, passedMs, this.#member];
      return this.#client[GUARDED]([guard], [extension], renewalLimits(this.#client, this.#leaseMs), true);
    };
    try {
      await this.#guarded(extend);
      this.#advance(passedMs);
      this.#renewIn(this.#leaseMs / 3);
    } catch (error) {
      if (error instanceof Unknown) this.#pendingMs = passedMs;
      this.#renewIn(this.#leaseMs / 10);
    }
  }
}

// Jobs in a sorted set, by when they are due.
class Queue {
  #client;
  #leaseMs;

  constructor(client, name, options = {}) {
    this.name = name;
    this.#client = client;
    this.#leaseMs = checkedOptions('Queue', options, ['leaseMs']).leaseMs ?? 30000;
  }

  // Adds a job, due now or later. False: the queue has a job of this name, which stays as it is.
  async add(job, options = {}) {
    const { delayMs, at } = checkedOptions('add', options, ['delayMs', 'at']);
    if (delayMs !== undefined && at !== undefined) throw new TypeError('give either delayMs or at');
    const due = at === undefined ? dueMs(delayMs) : Math.ceil(Number(at));
    return Number(await this.#client.call('ZADD', this.name, 'NX', due, job, {})) === 1;
  }

  // Leases the job that is due first. Null: none has become due within `waitMs`.
  async take(options = {}) {
    const { waitMs = 0, signal } = checkedOptions('take', options, ['waitMs', 'signal']);
    const deadline = performance.now() + waitMs;
    do {
      const leftMs = Math.max(Math.ceil(Math.min(deadline - performance.now(), LONGEST_WAIT_MS)), 0);
      const start = leftMs > 0 ? ['BZMPOP', leftMs / 1000] : ['ZMPOP'];
      const words = [...start, 1, this.name, 'MIN', 'DUE', 'LEASE', this.#leaseMs];
      // A job whose reply is lost is due again after its lease, so this needs no ONCE.
      const reply = await this.#client.plain(...words, { waitMs: leftMs, buffers: true, signal }).catch((error) => {
        throw signal?.aborted ? signal.reason : error;
      });
      if (reply !== null) return new Job(this.#client, this.name, this.#leaseMs, reply[1][0]);
    } while (performance.now() < deadline);
    return null;
  }

  // Calls `handler` for one job after the other, until the signal is aborted or the client is closed.
  async work(handler, options = {}) {
    const { retryMs = 10000, signal, onError = report } = checkedOptions('work', options, ['retryMs', 'signal', 'onError']);
    const isOver = () => signal?.aborted || this.#client.isClosed;
    let waitMs = 0; // until a node has answered
    while (!isOver()) {
      let job;
      try {
        job = await this.take({ waitMs, signal });
      } catch (error) {
        if (isOver()) return;
        if (waitMs === 0 || !(error instanceof HoldfastError)) throw error;
        await pause(PAUSE_MS);
        continue;
      }
      waitMs = LONGEST_WAIT_MS;
      if (job === null) continue;
      try {
        await handler(job);
        if (!job[IS_OVER]) await job.done();
      } catch (error) {
        // If this fails, the job is due when its lease ends.
        await job.retry(retryMs).catch(() => {});
        onError(error, job);
      }
    }
  }
}

function report(error, job) {
  console.error(`holdfast: the job ${job.name} has failed:`, error);
}

module.exports = { Queue };
