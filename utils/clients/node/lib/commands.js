// Checks of what callers give, before anything is sent.
'use strict';

// These would change a connection that other calls share.
const CHANGES_CONNECTION = new RegExp(
  '^(AUTH|DISCARD|EXEC|FEED|MONITOR|MULTI|P?SYNC|[PS]?(UN)?SUBSCRIBE|QUIT|READ(ONLY|WRITE)|RESET|SELECT|(UN)?WATCH|' +
    'HELLO \\S+|CLIENT (CACHING|NO-EVICT|NO-TOUCH|REPLY|SETINFO|SETNAME|TRACKING))( |$)',
  'i',
);

// The method of Client that runs a transaction behind guards of this library.
const GUARDED = Symbol('guarded');

const isPlainObject = (value) =>
  value !== null && typeof value === 'object' && Object.getPrototypeOf(Object.getPrototypeOf(value) ?? value) === null;

function checkedWord(word, name) {
  if (['string', 'number', 'bigint'].includes(typeof word) || Buffer.isBuffer(word)) return word;
  if (word instanceof Uint8Array) return Buffer.from(word.buffer, word.byteOffset, word.length);
  throw new TypeError(`${name}: ${word} is neither a text, a number, a Buffer nor a Uint8Array`);
}

function checked(command) {
  const words = command.flat().map((word) => checkedWord(word, command[0]));
  if (words.length === 0) throw new TypeError('a command needs a name');
  const start = words.slice(0, 2).map((word) => (Buffer.isBuffer(word) ? word.toString('latin1', 0, 32) : word));
  const changing = CHANGES_CONNECTION.exec(start.join(' '));
  if (changing) throw new TypeError(`${changing[1]} needs a connection of your own`);
  return words;
}

// `known`: the names of the options of the function `what`.
function checkedOptions(what, options, known, hint = '') {
  const unknown = Object.keys(options).find((name) => !known.includes(name) && options[name] !== undefined);
  if (unknown === undefined) return options;
  throw new TypeError(`${what} has no option '${unknown}', only ${known.join(', ')}${hint}`);
}

// A command, and the options that may follow it.
function split(what, request, known) {
  if (!isPlainObject(request.at(-1))) return [checked(request), {}];
  return [checked(request.slice(0, -1)), checkedOptions(what, request.at(-1), known, "; a command's own options are words")];
}

module.exports = { GUARDED, checked, checkedOptions, split };
