// Locks that know when they are lost.
'use strict';

const { randomUUID } = require('crypto');
const { performance } = require('perf_hooks');

const { GUARDED, checkedOptions } = require('./commands');
const { HoldfastError, LockLost, LockTaken, Unknown, isRefusal } = require('./errors');
const { after } = require('./node');

// For the UNLOCK after an acquisition that has ended in doubt.
const GIVE_UP = { timeoutMs: 1000, answerMs: 300, isUrgent: true };
const LONGEST_WAIT_MS = 3650 * 24 * 3600000;

// A node that hangs leaves time to ask the next one.
const renewalLimits = (client, leaseMs) => ({ answerMs: Math.min(client.answerMs, leaseMs / 3) });

// A lock that is held. It is renewed in the background until `release`.
class Held {
  #client;
  #end = new AbortController();
  #endsMs;
  #leaseMs;
  #owner;
  #renewal;
  #watch;

  // sentMs: when it was asked for. The lease can't end before its full length is over since then.
  constructor(client, name, owner, token, leaseMs, sentMs) {
    this.name = name;
    this.token = token;
    this.signal = this.#end.signal;
    this.#client = client;
    this.#owner = owner;
    this.#leaseMs = leaseMs;
    this.#extend(sentMs);
  }

  // Whether somebody else may hold the lock by now. Asks no server.
  get lost() {
    if (!this.signal.aborted && performance.now() >= this.#endsMs) this.#lose('the lease is over');
    return this.signal.aborted;
  }

  // Does a command if the lock is still held, and throws LockLost otherwise.
  async call(...command) {
    return (await this.transaction([command]))[0];
  }

  // Does the commands in one step if the lock is still held.
  async transaction(commands, options) {
    try {
      return await this.#client[GUARDED]([['HELD', this.name, this.token]], commands, options);
    } catch (error) {
      if (!isRefusal(error, /^LOCKLOST\b/)) throw error;
      this.#lose('somebody else may hold it');
      throw new LockLost(`the lock ${this.name} is lost`, { cause: error });
    }
  }

  // Gives the lock back. What was taken since by others stays theirs.
  async release() {
    this.#lose('it is given back');
    try {
      const limits = { timeoutMs: this.#leaseMs };
      await this.#client.plain('UNLOCK', this.name, this.#owner, 'TOKEN', this.token, limits);
    } catch (error) {
      // If no node answers, the lease ends by itself.
      if (!(error instanceof HoldfastError) && !isRefusal(error, /^WRONGTYPE /)) throw error;
    }
  }

  #extend(sentMs) {
    this.#endsMs = sentMs + this.#leaseMs;
    clearTimeout(this.#watch);
    this.#look();
    // After a third of the lease, so that two more tries are left.
    if (!this.lost) this.#renewal = after(this.#leaseMs / 3, () => this.#renew());
  }

  // So that the signal comes without a question. Timers may be a little early.
  #look() {
    if (!this.lost) this.#watch = after(this.#endsMs - performance.now(), () => this.#look());
  }

  #lose(why) {
    clearTimeout(this.#watch);
    clearTimeout(this.#renewal);
    this.#end.abort(new LockLost(`the lock ${this.name} is lost: ${why}`));
  }

  async #renew() {
    let sentMs;
    const request = (connection) => {
      sentMs = performance.now(); // of the attempt that is answered
      return connection.send(['LOCK', this.name, this.#owner, this.#leaseMs, 'XX']);
    };
    const limits = { ...renewalLimits(this.#client, this.#leaseMs), timeoutMs: this.#endsMs - performance.now() };
    const token = await this.#client.attempt(request, { ...limits, isUrgent: true }).catch((error) => {
      return isRefusal(error, /^WRONGTYPE /) ? null : undefined;
    });
    if (this.lost) return;
    if (token === this.token) this.#extend(sentMs);
    else if (token === undefined) this.#renewal = after(this.#leaseMs / 10, () => this.#renew());
    else this.#lose('somebody else may hold it');
  }
}

async function acquire(client, name, options) {
  checkedOptions('lock', options, ['leaseMs', 'waitMs', 'shared', 'limit', 'identity', 'signal']);
  const { leaseMs = 10000, waitMs = 3600000, shared = false, limit = 1, identity = '', signal } = options;
  // A new one each time: who holds a lock already would get it again.
  const owner = `${identity}/${randomUUID()}`;
  const form = shared ? ['SHARED'] : limit !== 1 ? ['LIMIT', limit] : [];
  const deadline = performance.now() + Math.min(waitMs, LONGEST_WAIT_MS);
  const leftMs = () => Math.max(Math.ceil(deadline - performance.now()), 0);
  let sentMs; // of the attempt that is answered
  const ask = (words, mostMs = 0) => {
    const request = (connection) => {
      sentMs = performance.now();
      return connection.send(['LOCK', name, owner, leaseMs, ...words()]);
    };
    return client.attempt(request, { waitMs: mostMs, signal });
  };
  let wasGranted = false;
  try {
    // The first request doesn't wait, so that it leaves a node that hangs.
    for (let mostMs = 0, isFirst = true; isFirst || mostMs > 0; mostMs = leftMs(), isFirst = false) {
      let token = await ask(() => [...form, 'WAIT', Math.min(mostMs, leftMs())], mostMs);
      wasGranted = token !== null;
      // It came after a wait, so that nobody knows how old the lease is. It begins anew.
      if (wasGranted && performance.now() - sentMs >= leaseMs / 3) token = await ask(() => ['XX']);
      if (token !== null) return new Held(client, name, owner, token, leaseMs, sentMs);
    }
  } catch (error) {
    if (wasGranted || error instanceof Unknown) {
      await client.attempt((connection) => connection.send(['UNLOCK', name, owner]), GIVE_UP).catch(() => {});
    }
    throw signal?.aborted ? signal.reason : error;
  }
  throw new LockTaken(`somebody else holds the lock ${name}`);
}

// The identity of who holds the lock, for longest if they are several; null when nobody does.
async function holder(client, name) {
  const info = await client.plain('LOCKINFO', name);
  return info === null ? null : info[1].slice(0, info[1].lastIndexOf('/'));
}

module.exports = { Held, acquire, holder, renewalLimits };
