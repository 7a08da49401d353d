// The console. It has no rights of its own: everything is a command of the user who has logged in, sent as
// docs/http.md describes. Whatever clients have written gets into the page as text only.
'use strict';

const REFRESH_MS = 5000;
const KEYS_A_PAGE = 100;
const SCANS_A_PAGE = 50; // many keys may have other beginnings
const SHOWN_ELEMENTS = 100;
const SHOWN_BYTES = 20000;
const KEPT_OUTPUT = 100;
const PATIENCE_MS = 10000;
const COMMAND_PATIENCE_MS = 3600000; // the server ends it by http-timeout

const $ = (selector) => document.querySelector(selector);

// An element with properties and children; strings become text.
function make(tag, properties = {}, ...children) {
  const element = Object.assign(document.createElement(tag), properties);
  element.append(...children);
  return element;
}

// --- Asking the server --------------------------------------------------------------------------

const STORE = 'holdfast-token';
let token = sessionStorage.getItem(STORE);

class Refused extends Error {}
class LoggedOut extends Error {} // nobody wants the answer any more

function makeToken(user, password) {
  const bytes = new TextEncoder().encode(`${user}\0${password}`);
  const base64 = btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
  return `hf_${base64.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')}`;
}

// Text as it is, and lines that are none as redis-cli shows them: one odd name in a long list costs no other line.
function decodeText(base64) {
  const bytes = Uint8Array.from(atob(base64), (char) => char.charCodeAt(0));
  const text = (part) => new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(part);
  // A part of a long value may end within a character.
  const ends = bytes.length < SHOWN_BYTES ? [0] : [0, 1, 2, 3];
  for (const end of ends) {
    try {
      return text(bytes.subarray(0, bytes.length - end));
    } catch {
      // The next end, or it is no text.
    }
  }
  const isPlain = (byte, i, line) => (byte > 31 && byte < 127) || (byte === 13 && i === line.length - 1);
  const lines = [];
  for (let begin = 0, end = 0; end < bytes.length; begin = end + 1) {
    end = bytes.indexOf(10, begin);
    if (end < 0) end = bytes.length;
    const line = bytes.subarray(begin, end);
    try {
      lines.push(text(line));
    } catch {
      lines.push(Array.from(line, (byte, i) => (isPlain(byte, i, line) ? String.fromCharCode(byte) : `\\x${byte.toString(16).padStart(2, '0')}`)).join(''));
    }
  }
  return lines.join('\n');
}

// Numbers that JavaScript would round stay whole.
const parseJson = (text) =>
  JSON.parse(text, (_, value, context) => (typeof value === 'number' && !Number.isSafeInteger(value) && /^-?\d+$/.test(context?.source ?? '') ? BigInt(context.source) : value));

function decode(value, top = true) {
  if (Array.isArray(value)) return value.map((each) => decode(each, false));
  if (typeof value !== 'string' || (top && value === 'OK')) return value;
  return decodeText(value);
}

// The replies to the commands; those that failed are of class Refused.
async function ask(...commands) {
  return askFor(PATIENCE_MS, commands);
}

async function askFor(ms, commands) {
  const asked = token;
  let answer;
  let text;
  try {
    answer = await fetch('/pipeline', {
      method: 'POST',
      headers: { Authorization: `Bearer ${asked}`, 'Upstash-Encoding': 'base64' },
      body: JSON.stringify(commands),
      signal: AbortSignal.timeout(ms),
    });
    text = await answer.text();
  } catch {
    throw new Error('The server doesn’t answer.');
  }
  if (asked !== token) throw new LoggedOut();
  const body = parseJson(text);
  if (answer.status === 401) {
    leave(body.error);
    throw new LoggedOut();
  }
  if (!answer.ok) throw new Refused(body.error);
  return body.map(({ result, error }) => (error === undefined ? decode(result) : new Refused(error)));
}

// Only for reads: after a SELECT that is refused, they run in database 0.
async function askIn(database, ...commands) {
  if (!commands.length) return [];
  if (!database) return ask(...commands);
  const [selected, ...replies] = await ask(['SELECT', database], ...commands);
  return selected instanceof Refused ? replies.map(() => selected) : replies;
}

async function askOne(...command) {
  const [reply] = await ask(command);
  if (reply instanceof Refused) throw reply;
  return reply;
}

// --- What it says -------------------------------------------------------------------------------

// {stats: {total_commands_processed: "5"}, …}, with a Map in place of each object.
function parseInfo(text) {
  const sections = new Map();
  let section;
  for (const line of text.split('\r\n')) {
    if (line.startsWith('# ')) {
      section = new Map();
      sections.set(line.slice(2).toLowerCase(), section);
    } else if (line) {
      const colon = line.indexOf(':');
      section.set(line.slice(0, colon), line.slice(colon + 1));
    }
  }
  return sections;
}

// "role=leader,term=4"
const parseFields = (text) => new Map(text.split(',').map((field) => field.split('=')));

function short(number, units = ['', 'k', 'M', 'G', 'T'], step = 1000) {
  let unit = 0;
  let value = Number(number);
  while (value >= step && unit < units.length - 1) {
    value /= step;
    unit++;
  }
  const digits = unit === 0 || value >= 100 ? 0 : 1;
  return `${value.toFixed(digits)}${units[unit] && ` ${units[unit]}`}`;
}
const bytes = (number) => short(number, ['B', 'KB', 'MB', 'GB', 'TB'], 1024);
const micros = (number) => short(number, ['µs', 'ms', 's']);

function seconds(total) {
  if (total < 60) return `${total.toFixed(total < 10 ? 1 : 0)} s`;
  if (total < 3600) return `${Math.round(total / 60)} min`;
  return total < 172800 ? `${Math.round(total / 3600)} h` : `${Math.round(total / 86400)} days`;
}

// `columns`: [heading, is a number].
function table(columns, rows) {
  const cell = (tag, content, [, isNumber]) => make(tag, { className: isNumber ? 'n' : '' }, content);
  const head = make('tr', {}, ...columns.map((column) => cell('th', column[0], column)));
  const body = rows.map((row) => make('tr', {}, ...row.map((content, i) => cell('td', content, columns[i]))));
  return make('table', {}, make('thead', {}, head), make('tbody', {}, ...body));
}

const faint = (text) => make('span', { className: 'faint' }, text);
const notAllowed = (reply) => make('p', { className: 'faint' }, reply.message);

// --- The last hour ------------------------------------------------------------------------------

function svg(tag, attributes, ...children) {
  const element = document.createElementNS('http://www.w3.org/2000/svg', tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.append(...children);
  return element;
}

const clock = (time) => new Date(time * 1000).toLocaleTimeString([], { hour: '2-digit', minute: '2-digit' });

// `series`: {name: field of the samples}.
function chart(title, samples, series, format) {
  const fields = Object.values(series);
  const top = Math.max(1, ...samples.flatMap((sample) => fields.map((field) => Number(sample.get(field)))));
  const first = Number(samples[0].get('time'));
  const last = Number(samples.at(-1).get('time'));
  const x = (sample) => (last === first ? 100 : (100 * (Number(sample.get('time')) - first)) / (last - first));
  const lines = fields.map((field, i) => {
    const points = samples.map((sample) => `${x(sample).toFixed(2)} ${(100 - (100 * Number(sample.get(field))) / top).toFixed(2)}`);
    return svg('path', { class: `s${i}`, d: `M${points.join('L')}` });
  });
  const grid = [0, 50, 100].map((y) => svg('line', { x1: 0, x2: 100, y1: y, y2: y }));
  const now = Object.entries(series).map(([name, field], i) => make('i', { className: `s${i}` }, `${name} ${format(samples.at(-1).get(field))}`));
  return make(
    'figure',
    {},
    make('figcaption', {}, make('b', {}, title), ...now),
    make('div', { className: 'scale' }, format(top)),
    svg('svg', { viewBox: '0 0 100 100', preserveAspectRatio: 'none', role: 'img', 'aria-label': title }, ...grid, ...lines),
    make('div', { className: 'scale' }, make('span', {}, clock(first)), make('span', {}, clock(last))),
  );
}

function showHistory(info) {
  const samples = [...(info.get('history')?.values() ?? [])].map(parseFields);
  if (samples.length < 2) {
    $('#load .charts').replaceChildren(faint('The first figures come 30 seconds after the start.'));
    return;
  }
  $('#load .charts').replaceChildren(
    chart('Commands run here a second', samples, { now: 'commands' }, short),
    chart('Slowest of a hundred', samples, { commands: 'p99_us', 'log syncs': 'sync_p99_us' }, micros),
    chart('Traffic a second', samples, { in: 'input_bytes', out: 'output_bytes' }, bytes),
    chart('Memory', samples, { now: 'memory' }, bytes),
    chart('Reads a second', samples, { hits: 'hits', misses: 'misses' }, short),
    chart('For lack of memory, a second', samples, { evictions: 'evictions', refusals: 'oom_replies' }, short),
    chart('Clients', samples, { now: 'clients' }, short),
    chart('Work of all cores', samples, { now: 'busy_percent' }, (percent) => `${percent} %`),
  );
}

// --- Slow commands, clients ---------------------------------------------------------------------

function showSlow(entries) {
  const rows = entries.map(([, at, us, words, client, name]) => [clock(at), micros(us), make('code', {}, words.join(' ')), `${client} ${name ?? ''}`]);
  const none = faint('Nothing took longer than slowlog-log-slower-than.');
  $('#slow .table').replaceChildren(rows.length ? table([['At'], ['Took', true], ['Command'], ['Client']], rows) : none);
}

function showClients(list) {
  const rows = list.trim().split('\n').map((line) => {
    // Values have no blanks.
    const client = new Map(line.split(' ').map((field) => [field.slice(0, field.indexOf('=')), field.slice(field.indexOf('=') + 1)]));
    const get = (name) => client.get(name) ?? '';
    return [get('addr'), [get('user'), get('name')].filter(Boolean).join(' · '), get('cmd'), seconds(Number(get('idle'))), bytes(get('tot-mem'))];
  });
  const columns = [['Address'], ['User and name'], ['Last command'], ['Idle', true], ['Memory', true]];
  $('#clients .table').replaceChildren(table(columns, rows.slice(0, 200)), rows.length > 200 ? faint(`${rows.length - 200} more`) : '');
}

// Puts each reply where it belongs, or why the user may not see it.
async function refresh() {
  const [ready, stats, info, history, nodes, partitions, slow, clients] = await ask(
    ['CLUSTER', 'READY', 'ALL'], ['CLUSTER', 'STATS'], ['INFO', 'raft'], ['INFO', 'history'], ['CLUSTER', 'NODES'], ['CLUSTER', 'PARTITIONS'], ['SLOWLOG', 'GET', 20], ['CLIENT', 'LIST'],
  );
  const members = nodes instanceof Refused || stats instanceof Refused ? null : joinNodes(nodes, stats);
  showState(stateOf(ready, members));
  if (!getSelection().isCollapsed) return; // somebody copies something
  const show = (selector, replies, work) => {
    const refused = replies.find((reply) => reply instanceof Refused);
    if (refused) $(selector).replaceChildren(notAllowed(refused));
    else work();
  };
  show('#now', [stats, nodes], () => showNow(members, ready === 'OK'));
  show('#load .charts', [history], () => showHistory(parseInfo(history)));
  show('#nodes .table', [info, stats, nodes], () => showNodes(parseInfo(info), members));
  show('#partitions .table', [partitions, nodes], () => showPartitions(partitions, nodes));
  show('#slow .table', [slow], () => showSlow(slow));
  show('#clients .table', [clients], () => showClients(clients));
  await showLocks();
}

// --- Keys ---------------------------------------------------------------------------------------

const search = { cursor: '0', prefix: '', query: null, database: 0, turn: 0, shown: 0 };

// These two return the names of the next page.
async function scanPage(turn) {
  const pattern = `${search.prefix.replace(/[\\*?[\]]/g, '\\$&')}*`;
  const found = new Set();
  for (let i = 0; i < SCANS_A_PAGE && found.size < KEYS_A_PAGE; i++) {
    const [reply] = await askIn(search.database, ['SCAN', search.cursor, 'MATCH', pattern, 'COUNT', 1000]);
    if (turn !== search.turn) return [];
    if (reply instanceof Refused) throw reply;
    search.cursor = reply[0];
    for (const key of reply[1]) found.add(key);
    if (search.cursor === '0') break;
  }
  return [...found].sort();
}

async function queryPage(turn) {
  const [reply] = await askIn(search.database, ['FT.SEARCH', ...search.query, 'NOCONTENT', 'LIMIT', search.cursor, KEYS_A_PAGE, 'DIALECT', 2]);
  if (turn !== search.turn) return [];
  if (reply instanceof Refused) throw reply;
  const [total, ...names] = reply;
  const next = Number(search.cursor) + names.length;
  search.cursor = String(next < total ? next : 0);
  $('#total').textContent = `${total} found`;
  return names;
}

async function listIndexes() {
  const [names] = await askIn(Number($('#database').value), ['FT._LIST']);
  $('#indexes').replaceChildren(...(names instanceof Refused ? [] : names).map((value) => make('option', { value })));
}

// `query`: an index and a condition, or null for the keys with a prefix.
function beginSearch(query) {
  Object.assign(search, { cursor: '0', prefix: $('#prefix').value, query, database: Number($('#database').value) });
  for (const selector of ['#names', '#value', '#total']) $(selector).replaceChildren();
  search.shown++;
  tell(findKeys(), '#fault');
}

async function findKeys() {
  const turn = ++search.turn; // a later search makes this one worthless
  $('#more').hidden = true;
  const names = await (search.query ? queryPage : scanPage)(turn);
  const details = names.length ? await askIn(search.database, ...names.flatMap((name) => [['TYPE', name], ['PTTL', name]])) : [];
  if (turn !== search.turn) return;
  const text = (reply) => (reply instanceof Refused ? '?' : reply);
  const items = names.map((name, i) => {
    const [type, ttl] = [text(details[2 * i]), details[2 * i + 1]];
    const button = make('button', { type: 'button' }, make('b', {}, name), make('span', {}, ttl > 0 ? seconds(ttl / 1000) : ''), make('span', {}, type));
    button.addEventListener('click', () => {
      for (const other of document.querySelectorAll('#names [aria-current]')) other.removeAttribute('aria-current');
      button.setAttribute('aria-current', 'true');
      tell(showKey(name), '#value');
    });
    return make('li', {}, button);
  });
  $('#names').append(...items);
  if (!$('#names').childElementCount) $('#names').append(make('li', { className: 'faint' }, search.cursor === '0' ? 'There is none.' : 'None yet.'));
  $('#more').hidden = search.cursor === '0';
}

// How each type is read, and its elements shown: [heading, …] and rows out of the reply.
const pairs = (list) => Array.from({ length: list.length / 2 }, (_, i) => [list[2 * i], list[2 * i + 1]]);
const facts = (list) => pairs(list).map(([name, value]) => [name, formatReply(value)]);
const TYPES = {
  string: [(key) => ['GETRANGE', key, 0, SHOWN_BYTES - 1], null, ['STRLEN']],
  hash: [(key) => ['HSCAN', key, 0, 'COUNT', SHOWN_ELEMENTS], ['Field', 'Value'], ['HLEN'], (reply) => pairs(reply[1])],
  list: [(key) => ['LRANGE', key, 0, SHOWN_ELEMENTS - 1], ['Element'], ['LLEN'], (reply) => reply.map((each) => [each])],
  set: [(key) => ['SSCAN', key, 0, 'COUNT', SHOWN_ELEMENTS], ['Member'], ['SCARD'], (reply) => reply[1].map((each) => [each])],
  zset: [(key) => ['ZRANGE', key, 0, SHOWN_ELEMENTS - 1, 'WITHSCORES'], ['Member', 'Score'], ['ZCARD'], pairs],
  stream: [(key) => ['XREVRANGE', key, '+', '-', 'COUNT', SHOWN_ELEMENTS], ['Entry', 'Fields'], ['XLEN'], (reply) => reply.map(([id, fields]) => [id, pairs(fields).map((pair) => pair.join('=')).join(' ')])],
  'ReJSON-RL': [(key) => ['JSON.GET', key, 'INDENT', '  ', 'NEWLINE', '\n', 'SPACE', ' '], null, ['JSON.DEBUG', 'MEMORY']],
  lock: [(key) => ['LOCKINFO', key], ['What', 'Value'], null, facts],
  sequence: [(key) => ['SEQINFO', key], ['What', 'Value'], null, facts],
  session: [(key) => ['SESSION', 'INFO', key], ['What', 'Value'], null, facts],
};

async function streamGroups(name) {
  const [groups] = await askIn(search.database, ['XINFO', 'GROUPS', name]);
  if (groups instanceof Refused) return notAllowed(groups);
  const fields = ['name', 'last-delivered-id', 'consumers', 'pending', 'lag'];
  const rows = groups.slice(0, SHOWN_ELEMENTS).map((group) => fields.map((field) => String(new Map(pairs(group)).get(field) ?? '?')));
  const columns = [['Group'], ['Last delivered'], ['Consumers', true], ['Pending', true], ['Not yet delivered', true]];
  return make('div', { id: 'groups' }, make('h3', {}, 'Consumer groups'), rows.length ? table(columns, rows) : faint('There is none.'));
}

async function showKey(name) {
  const turn = ++search.shown;
  $('#value').replaceChildren();
  const [type, ttl, revision] = await askIn(search.database, ['TYPE', name], ['PTTL', name], ['OBJECT', 'REVISION', name]);
  const about = { Key: name, Type: type, 'Expires in': ttl >= 0 ? seconds(ttl / 1000) : 'never', Revision: revision };
  const parts = [];
  if (type instanceof Refused) {
    parts.push(notAllowed(type));
  } else if (type === 'none') {
    parts.push(faint('It is gone, or its name isn’t text.'));
  } else if (!(type in TYPES)) {
    parts.push(faint('A value of this type can’t be shown.'));
  } else {
    const [read, columns, count, rows] = TYPES[type];
    const [value, size] = await askIn(search.database, read(name), count ? [...count, name] : ['PING']);
    if (count) about[columns ? 'Elements' : 'Bytes'] = size;
    if (value instanceof Refused) parts.push(notAllowed(value));
    else if (columns) parts.push(make('div', { className: 'table' }, table(columns.map((column) => [column]), rows(value ?? []).slice(0, SHOWN_ELEMENTS))));
    else parts.push(make('pre', {}, value?.slice(0, SHOWN_BYTES)));
    if (columns ? size > SHOWN_ELEMENTS : (type === 'string' ? size : value?.length) > SHOWN_BYTES) parts.push(faint('This is only the beginning.'));
    if (type === 'stream') parts.push(await streamGroups(name));
  }
  if (turn !== search.shown) return;
  const list = Object.entries(about).map(([term, fact]) => make('div', {}, make('dt', {}, term), make('dd', {}, fact instanceof Refused ? '?' : String(fact))));
  $('#value').replaceChildren(make('dl', {}, ...list), ...parts);
  if (type === 'string' && typeof revision === 'number') await showPast(search.database, name, revision, turn);
}

// --- Commands -----------------------------------------------------------------------------------

// What stands in double quotes. Bytes that are no text can't be sent as JSON.
function unescape(text) {
  const escapes = { n: 10, r: 13, t: 9, b: 8, a: 7 };
  const bytes = [];
  for (const [, hex, char, plain] of text.matchAll(/\\x([0-9a-fA-F]{2})|\\(.)|([^\\]+)/gsu)) {
    if (hex) bytes.push(parseInt(hex, 16));
    else if (char in escapes) bytes.push(escapes[char]);
    else bytes.push(...new TextEncoder().encode(char ?? plain));
  }
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(new Uint8Array(bytes));
  } catch {
    throw new Refused(`"${text}" has bytes that are no text: use redis-cli for them`);
  }
}

// The words of a line as redis-cli reads them.
function splitLine(line) {
  const words = [];
  const pattern = /\s*(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|([^\s"']\S*))(?=\s|$)/gy;
  while (line.slice(pattern.lastIndex).trim()) {
    const match = pattern.exec(line);
    if (!match) throw new Refused('a quote is open, or something follows it without a blank');
    const [, double, single, plain] = match;
    words.push(plain ?? (double === undefined ? single.replaceAll("\\'", "'") : unescape(double)));
  }
  return words;
}

// As redis-cli shows replies.
function formatReply(reply, indent = '') {
  if (reply instanceof Refused) return `(error) ${reply.message}`;
  if (reply === null) return '(nil)';
  if (typeof reply === 'number' || typeof reply === 'bigint') return `(integer) ${reply}`;
  if (!Array.isArray(reply)) return indent ? JSON.stringify(reply) : reply;
  if (!reply.length) return '(empty array)';
  const width = String(reply.length).length;
  const inner = indent + ' '.repeat(width + 2);
  return reply.map((each, i) => `${i ? indent : ''}${String(i + 1).padStart(width)}) ${formatReply(each, inner)}`).join('\n');
}

const past = { lines: [], at: 0, draft: '' };
const shell = { database: 0 }; // requests are for themselves, but here SELECT counts for those behind it

async function runLine(line) {
  let answer;
  try {
    const words = splitLine(line);
    // The user may have lost the right to that database.
    if (shell.database && words[0].toUpperCase() !== 'SELECT') await askOne('SELECT', shell.database);
    [, answer] = await askFor(COMMAND_PATIENCE_MS, [['SELECT', shell.database], words]);
    if (words[0].toUpperCase() === 'SELECT' && answer === 'OK') shell.database = Number(words[1]);
  } catch (error) {
    if (error instanceof LoggedOut) return;
    answer = error instanceof Refused ? error : new Refused(error.message);
  }
  const output = $('#output');
  output.append(make('p', { className: 'asked' }, `> ${line}`), make('p', { className: answer instanceof Refused ? 'bad' : '' }, formatReply(answer)));
  while (output.childElementCount > 2 * KEPT_OUTPUT) output.firstElementChild.remove();
  output.scrollTop = output.scrollHeight;
  showDatabase();
}

const showDatabase = () => ($('#line label').textContent = shell.database ? `[${shell.database}]>` : '>');

// One argument as documentation writes it.
function syntaxOf(argument) {
  const fields = new Map(pairs(argument));
  const parts = fields.get('arguments')?.map(syntaxOf) ?? [];
  const flags = fields.get('flags') ?? [];
  const kinds = { 'pure-token': '', oneof: parts.join(' | '), block: parts.join(' ') };
  let text = [fields.get('token'), kinds[fields.get('type')] ?? fields.get('name')].filter(Boolean).join(' ');
  if (flags.includes('multiple')) text += ` [${text} …]`;
  return flags.includes('optional') ? `[${text}]` : text;
}

let documents = null; // by name: summary and syntax

async function loadDocuments() {
  if (documents) return;
  documents = new Map();
  const add = ([name, list]) => {
    const fields = new Map(pairs(list));
    const syntax = (fields.get('arguments') ?? []).map(syntaxOf).join(' ');
    documents.set(name.replace('|', ' ').toUpperCase(), { summary: fields.get('summary'), syntax });
    pairs(fields.get('subcommands') ?? []).forEach(add);
  };
  try {
    pairs(await askOne('COMMAND', 'DOCS')).forEach(add);
  } catch (error) {
    if (!(error instanceof Refused)) documents = null; // the next focus asks again
  }
  showHint(); // somebody may have typed meanwhile
}

function matches(line) {
  if (!documents || !line.trim()) return [];
  const typed = line.trimStart().toUpperCase();
  const names = [...documents.keys()].sort();
  const begun = names.filter((name) => name.startsWith(typed));
  if (begun.length) return begun.slice(0, 8);
  // Behind its name, the command itself; the longest one is the subcommand.
  return names.filter((name) => typed.startsWith(`${name} `)).slice(-1);
}

function showHint() {
  const items = matches($('#command').value).map((name) => {
    const { summary, syntax } = documents.get(name);
    return make('li', {}, make('code', {}, `${name} ${syntax}`), summary ?? '');
  });
  $('#hint').replaceChildren(...items);
}

function onCommandKey(event) {
  const input = event.target;
  if (event.key === 'Tab' && !event.shiftKey) {
    const typed = input.value.trimStart().toUpperCase();
    const [name] = matches(input.value);
    if (!name || typed.startsWith(`${name} `)) return;
    event.preventDefault();
    input.value = `${name} `;
    showHint();
  } else if (event.key === 'ArrowUp' || event.key === 'ArrowDown') {
    event.preventDefault();
    if (past.at === past.lines.length) past.draft = input.value;
    past.at = Math.min(past.lines.length, Math.max(0, past.at + (event.key === 'ArrowUp' ? -1 : 1)));
    input.value = past.lines[past.at] ?? past.draft;
    showHint();
  }
}

// --- Coming and going ---------------------------------------------------------------------------

// Says at this place what went wrong, and takes it away when the same works again.
async function tell(work, selector = '#trouble') {
  let text = '';
  try {
    await work;
  } catch (error) {
    if (error instanceof LoggedOut) return;
    text = error.message;
  }
  const place = $(selector);
  if (selector === '#value') {
    if (text) place.replaceChildren(make('p', { className: 'bad' }, text));
    return;
  }
  place.textContent = text;
  place.hidden = !text;
}

let timer = null;

// Again and again, one after the other.
async function keepFresh() {
  const asked = token;
  try {
    if (document.visibilityState === 'visible') await refresh();
  } catch (error) {
    if (asked === token) showState(['down', error.message, 'The figures below are old. Open another node’s console.']);
  }
  if (asked === token) timer = setTimeout(keepFresh, REFRESH_MS);
}

async function enter() {
  const [who] = await ask(['ACL', 'WHOAMI']);
  $('#who').textContent = who instanceof Refused ? '' : who;
  $('#where').textContent = location.host;
  $('#login').hidden = true;
  $('#console').hidden = false;
  sessionStorage.setItem(STORE, token);
  clearTimeout(timer);
  keepFresh();
}

// Leaves nothing for who comes next.
function leave(why = '') {
  clearTimeout(timer);
  sessionStorage.removeItem(STORE);
  token = null;
  documents = null;
  search.turn++;
  search.shown++;
  stopFollowing();
  Object.assign(past, { lines: [], at: 0, draft: '' });
  shell.database = 0;
  showDatabase();
  for (const selector of ['#state', '#now', '#locks .table', '#load .charts', '#nodes .table', '#partitions .table', '#slow .table', '#clients .table', '#names', '#value', '#total', '#indexes', '#changes .table', '#output', '#hint', '#fault']) {
    $(selector).replaceChildren();
  }
  for (const form of document.querySelectorAll('#console form')) form.reset();
  $('#more').hidden = true;
  $('#console').hidden = true;
  $('#login').hidden = false;
  $('#refusal').textContent = why;
}

function on(selector, event, work) {
  $(selector).addEventListener(event, (happened) => {
    if (event === 'submit') happened.preventDefault();
    work(happened);
  });
}

on('#login', 'submit', async () => {
  token = makeToken($('#user').value, $('#password').value);
  $('#refusal').textContent = '';
  try {
    await enter();
    $('#password').value = '';
  } catch (error) {
    if (!(error instanceof LoggedOut)) $('#refusal').textContent = error.message;
  }
});
on('#leave', 'click', () => leave());
on('#locks-database', 'input', showLocks);
on('#search', 'submit', () => beginSearch(null));
on('#query', 'submit', () => beginSearch([$('#index').value, $('#condition').value || '*']));
on('#index', 'focus', () => tell(listIndexes()));
on('#more', 'click', () => tell(findKeys(), '#fault'));
on('#follow', 'submit', () => follow($('#followed').value, Number($('#followed-database').value)));
on('#unfollow', 'click', stopFollowing);
on('#line', 'submit', async () => {
  const line = $('#command').value;
  if (!line.trim()) return;
  past.lines.push(line);
  past.at = past.lines.length;
  $('#command').value = '';
  showHint();
  await runLine(line);
});
on('#command', 'focus', () => tell(loadDocuments()));
on('#command', 'input', showHint);
on('#command', 'keydown', onCommandKey);

if (token) enter().catch((error) => error instanceof LoggedOut || leave(error.message));
else leave();
