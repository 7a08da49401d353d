import type { RedisOptions } from 'ioredis';

export type Argument = string | number | bigint | Uint8Array;
export type Command = readonly [name: string, ...args: Argument[]];

/** ioredis's options go to its connections: username, password, tls, db, stringNumbers … */
export interface ClientOptions
  extends Omit<
    RedisOptions,
    | 'autoResendUnfulfilledCommands'
    | 'enableOfflineQueue'
    | 'enableReadyCheck'
    | 'host'
    | 'keyPrefix'
    | 'lazyConnect'
    | 'maxRetriesPerRequest'
    | 'path'
    | 'port'
    | 'protocol'
    | 'reconnectOnError'
    | 'replyMapping'
    | 'retryStrategy'
  > {
  /** How long a call goes on trying: 20000. */
  timeoutMs?: number;
  /** How long one node may take to answer: 5000. */
  answerMs?: number;
}

export interface PlainOptions {
  /** For how long the command itself may wait, as BLPOP does. It gets a connection of its own. */
  waitMs?: number;
  /** Texts in the reply are Buffers. */
  buffers?: boolean;
  /** Ends the call with NotDone, or with Unknown if it was sent. */
  signal?: AbortSignal;
  /** In the place of the client's. */
  timeoutMs?: number;
  /** In the place of the client's. */
  answerMs?: number;
}

export interface OnceOptions extends PlainOptions {
  /** An id of your own, such as the number of an order; a call with the same one later gets the same reply. */
  once?: string;
  /** For how long the server keeps that reply: ten minutes, or longer if the call may take that long. */
  keepMs?: number;
}

export interface TransactionOptions extends OnceOptions {
  /** Throws Changed unless each of these keys has its revision; 0: it doesn't exist. */
  ifRevisions?: Readonly<Record<string, number>> | Map<string | Buffer, number>;
}

export interface LockOptions {
  /** How soon others get the lock after this process has died: 10000. */
  leaseMs?: number;
  /** How long to wait for it, in line: an hour. LockTaken afterwards. */
  waitMs?: number;
  /** With all others who share it, as readers do. */
  shared?: boolean;
  /** With at most so many together. */
  limit?: number;
  /** What `holder` answers. */
  identity?: string;
  /** Ends the wait, which throws the signal's reason. */
  signal?: AbortSignal;
}

/** Calls on any node, and on the next one when a node doesn't answer. */
export class Client {
  /** nodes: '10.0.0.1:6379', or several, in one text with commas or as a list; else $HOLDFAST_NODES, or localhost. */
  constructor(nodes?: string | readonly string[], options?: ClientOptions);

  /** Does a command on keys once, and returns its reply. An integer beyond 2^53 is a bigint. */
  call<Reply = any>(...command: Command): Promise<Reply>;
  call<Reply = any>(...command: [...command: Command, options: OnceOptions]): Promise<Reply>;

  /** The same without ONCE: for what may be done twice, such as reads and LOCK. */
  plain<Reply = any>(...command: Command): Promise<Reply>;
  plain<Reply = any>(...command: [...command: Command, options: PlainOptions]): Promise<Reply>;

  /** Does the commands in one step, once, and returns their replies; or throws CommandFailed with them. */
  transaction<Replies extends any[] = any[]>(commands: readonly Command[], options?: TransactionOptions): Promise<Replies>;

  /** The next number of a sequence, or the first of `count` that follow each other. Beyond 2^53 it is a bigint. */
  sequence<Integer extends number | bigint = number>(name: string, count?: number): Promise<Integer>;

  /** Holds a lock while `work` runs, and returns what that returns. */
  withLock<Result>(name: string, options: LockOptions, work: (held: Held) => Result | Promise<Result>): Promise<Result>;

  /** Takes a lock that is held until its `release`. */
  lock(name: string, options?: LockOptions): Promise<Held>;

  /** The identity of who holds the lock, for longest if they are several; null when nobody does. */
  holder(name: string): Promise<string | null>;

  /** Ends all connections. Requests that are under way end with an error. */
  close(): void;

  readonly isClosed: boolean;
}

/** A lock that is held. It is renewed in the background. */
export interface Held {
  readonly name: string;
  /** Higher at each grant. */
  readonly token: number;
  /** Whether somebody else may hold the lock by now. Asks no server. */
  readonly lost: boolean;
  /** Aborted when the lock is lost or given back. */
  readonly signal: AbortSignal;

  /** Does a command if the lock is still held, and throws LockLost otherwise. */
  call<Reply = any>(...command: Command): Promise<Reply>;

  /** Does the commands in one step if the lock is still held. */
  transaction<Replies extends any[] = any[]>(commands: readonly Command[], options?: OnceOptions): Promise<Replies>;

  /** Gives the lock back. */
  release(): Promise<void>;
}

/** A job that this worker has leased. The lease is renewed in the background until `done` or `retry`. */
export interface Job {
  /** As `Entry.key`. */
  readonly name: string;
  /** Whether a node has said that the job is no longer this worker's. */
  readonly lost: boolean;
  /** Aborted at that moment. */
  readonly signal: AbortSignal;

  /** Removes the job and does these commands, in one step; or throws JobLost. Returns their replies. */
  done<Replies extends any[] = any[]>(results?: readonly Command[]): Promise<Replies>;

  /** Gives the job back, to be due after this time; or throws JobLost. */
  retry(delayMs?: number): Promise<void>;
}

export interface WorkOptions {
  /** After how long a job is due again whose handler has thrown: 10000. */
  retryMs?: number;
  /** The worker ends when this is aborted, after the job that it has. */
  signal?: AbortSignal;
  /** Gets what a handler throws. Without it, that goes to console.error. */
  onError?: (error: any, job: Job) => void;
}

/** Jobs in a sorted set, by when they are due. */
export class Queue {
  /** leaseMs: how soon another worker gets a job after this process has died, 30000. */
  constructor(client: Client, name: string, options?: { leaseMs?: number });

  readonly name: string;

  /** Adds a job, due now or later; `at` may be a Unix time in milliseconds. False: a job of this name is there, and stays. */
  add(job: string | Uint8Array, options?: { delayMs?: number; at?: Date | number }): Promise<boolean>;

  /** Leases the job that is due first. Null: none has become due within `waitMs` (0). An abort throws its reason. */
  take(options?: { waitMs?: number; signal?: AbortSignal }): Promise<Job | null>;

  /**
   * Calls `handler` for one job after the other, until the client is closed. A job is done when the handler returns, unless
   * that has called `done` or `retry` itself. Once a node has answered, this goes on trying for as long as none does.
   */
  work(handler: (job: Job) => unknown, options?: WorkOptions): Promise<void>;
}

export interface Change {
  /** Where to go on from. */
  id: string;
  key: string;
  /** null: the key was deleted. */
  value: string | null;
}

export interface ChangeOptions {
  /** The change is made only while this lock is held. */
  held?: Held;
  /** As for `Client.call`. */
  once?: string;
}

/**
 * A stream with every change that is made through it. A change and its entry are written in one step, so that a reader
 * misses none. `name` and the keys have to be in one partition, which is so by default.
 */
export class ChangeLog {
  /** keep: about how many changes stay there, 100000. */
  constructor(client: Client, name: string, options?: { keep?: number });

  readonly name: string;

  /** Sets a key. Returns the change's id. */
  set(key: string, value: Argument, options?: ChangeOptions): Promise<string>;

  delete(key: string, options?: ChangeOptions): Promise<string>;

  /** The last change so far. Read the keys after this, and then the changes since. */
  lastId(): Promise<string>;

  /**
   * The changes behind an id, then those that come; ends after `waitMs` without one. Throws ChangesLost when the log
   * doesn't go back that far.
   */
  read(since?: string, options?: { waitMs?: number }): AsyncGenerator<Change, void, void>;
}

/** What a key is from one revision on. */
export interface Entry<Value = string> {
  /** A byte that is no part of UTF-8 is a lone surrogate, U+DC80 to U+DCFF; see `nameBytes`. */
  key: string;
  /** null: it was deleted, or has expired. */
  value: Value | null;
  revision: number;
  /** The revision of its creation. */
  created: number;
  version: number;
  expired: boolean;
  /** If that was asked for, and there was such a key. */
  previous: Entry<Value> | null;
}

/** The bytes of an entry's `key`, for commands on a name that may not be UTF-8. */
export function nameBytes(key: string): Buffer;

export interface Page<Value = string> {
  revision: number;
  entries: Entry<Value>[];
  /** The first name of the next page; null: this is the last one. */
  next: string | null;
}

/** The changes of one revision, so never a part of a transaction. */
export interface Update<Value = string> {
  /** Where to go on from. */
  revision: number;
  entries: Entry<Value>[];
  /** These are all keys that there are: forget the others. */
  reset: boolean;

  /** Brings a copy of the keys up to this revision. */
  apply(values: Map<string, Value>): void;
}

export interface RangeOptions {
  /** From this name on. */
  start?: string | Buffer | null;
  /** Before this name. */
  end?: string | Buffer | null;
  /** As of this revision; Gone when the history doesn't go back that far. */
  revision?: number | null;
}

export interface FollowOptions {
  /** It begins at this time, which may be a Unix time in milliseconds, instead of after a revision. */
  since?: Date | number;
  /** Each change has the entry that was there before it. */
  previous?: boolean;
  /** It ends after so long without a change, and throws when no node answers. */
  waitMs?: number;
  /** It ends when this is aborted, as it does when the client is closed. */
  signal?: AbortSignal;
}

/** The keys with this prefix, which is that of a history or begins with it. */
export class History<Value extends string | Buffer = string> {
  /** pageSize: how many keys or changes one request asks for, 1000. buffers: values are Buffers. */
  constructor(client: Client, prefix: string, options?: { pageSize?: number; buffers?: boolean });

  readonly prefix: string;

  /** Makes the history, or changes for how long it remembers. Needs the right to HISTORY KEEP. */
  keep(ms: number, options?: { mostBytes?: number }): Promise<void>;

  /** The newest revision of the whole history. */
  revision(): Promise<number>;

  /** For the next page give `next` of this one as `start`, and its `revision`. */
  page(limit: number, options?: RangeOptions): Promise<Page<Value>>;

  /** All pages, as of one moment; at least one. Of a history without a past, each is as of its own moment. */
  pages(options?: RangeOptions): AsyncGenerator<Page<Value>, void, void>;

  /** What has changed behind a revision until now, or Gone. Without one: all that is kept. */
  changes(after?: number | null, options?: { previous?: boolean }): AsyncGenerator<Update<Value>, void, void>;

  /**
   * All keys as a `reset`, then each change once and in order. With `after` it begins behind that revision, or with
   * 'now' behind the newest one. Whenever the history has lost that place, another `reset`
   * comes. Once a node has answered, it goes on trying for as long as none does.
   */
  follow(after?: number | 'now' | null, options?: FollowOptions): AsyncGenerator<Update<Value>, void, void>;
}

export interface HttpHistoryOptions {
  /** From ACL RESTTOKEN. */
  token: string;
  db?: number;
  /** How many keys one request asks for: 1000. */
  pageSize?: number;
  /** Values are Buffers. */
  buffers?: boolean;
  /** How long it tries until a node has answered for the first time: 20000. NotDone afterwards. */
  timeoutMs?: number;
  /** A node that says nothing for so long is left: 15000. One that is well says something every 5 s. */
  silentMs?: number;
}

/** Follows a history by `fetch`, for programs that reach only the HTTP port. */
export class HttpHistory<Value extends string | Buffer = string> {
  /** urls: 'https://10.0.0.1:7380', or several, in one text with commas or as a list. */
  constructor(urls: string | readonly string[], prefix: string, options: HttpHistoryOptions);

  readonly prefix: string;

  /** As `History.follow`. */
  follow(after?: number | 'now' | null, options?: Omit<FollowOptions, 'waitMs'>): AsyncGenerator<Update<Value>, void, void>;
}

/**
 * A copy of all keys of a History that is brought up to date by each read. A read shows every write that was
 * acknowledged more than `maxAgeMs` (0) before it began. When no node can vouch for that, it throws.
 */
export class Cache<Value extends string | Buffer = string> {
  constructor(history: History<Value>);

  get(key: string, options?: { maxAgeMs?: number }): Promise<Value | null>;

  /** The values at one moment. */
  getMany(keys: readonly string[], options?: { maxAgeMs?: number }): Promise<(Value | null)[]>;
}

/** Errors of this library. Those that the server answers are ioredis's ReplyError. */
export class HoldfastError extends Error {}

/** No node could do it in time, and nothing was done. */
export class NotDone extends HoldfastError {}

/** It was sent and may have been done. To settle it, call again with `{ once: error.once }`. */
export class Unknown extends HoldfastError {
  /** None if nothing can settle it: in a database in memory, or when its reply is no longer kept. */
  readonly once?: string;
}

/** Others held the lock for as long as the caller would wait. */
export class LockTaken extends HoldfastError {}

/** The lock is lost, and nothing was written. */
export class LockLost extends HoldfastError {}

/** The log doesn't go back that far any more. Read the keys anew, and then the changes since. */
export class ChangesLost extends HoldfastError {}

/** A key isn't as a transaction has asked for, and nothing was written. */
export class Changed extends HoldfastError {}

/** Another worker has the job or has finished it, and nothing was written. */
export class JobLost extends Changed {}

/** A transaction has run, and one of its commands has failed. The others were done. It is also a ReplyError. */
export class CommandFailed extends Error {
  /** The reply or the error of each command. */
  readonly replies: any[];
}

/** The history doesn't go back that far any more. It has everything from `begin` on. */
export class Gone extends HoldfastError {
  readonly begin: number;
}
