// The state of the cluster, its sums and its nodes. Uses what script.js has, when it is called.
'use strict';

const NEARLY_FULL = 0.9;
const FAR_BEHIND = 10000; // entries

// CLUSTER NODES and CLUSTER STATS as one list. A node that hasn't answered has no figures but its lag.
function joinNodes(text, stats) {
  const figures = new Map(stats.map((row) => [row[1], Object.fromEntries(pairs(row))]));
  const nodes = text.trim().split('\n').map((line) => {
    const [id, address, flags, , , , , link] = line.split(' ');
    const own = flags.includes('myself');
    const gone = !own && (link !== 'connected' || flags.includes('fail'));
    const name = address.split('@')[0];
    return { ...figures.get(id), id, name: name.endsWith(':0') ? id : name, own, gone, joins: flags.includes('handshake') };
  });
  return nodes.sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
}

// A cache is as full as it should be.
const keptMemory = (node) => node.memory - node['evictable-memory'];
const isNearlyFull = (node) => node.maxmemory > 0 && keptMemory(node) >= NEARLY_FULL * node.maxmemory;
const refusesWrites = (node) => node['memory-full'];

// The worst first: [class, which nodes have it, state, what to do].
const NODE_FAULTS = [
  ['down', (node) => node['damaged-stores'], 'Stored data is damaged at', 'Read that node’s log, and check its disk.'],
  ['down', (node) => node['differing-partitions'], 'Copies differ, says', 'Find the odd one with CLUSTER CHECK, and replace it with CLUSTER REPAIR.'],
  ['down', (node) => node['disk-full'], 'The disk is full at', 'Free some space, or delete keys.'],
  ['down', refusesWrites, 'Memory is full at', 'Writes are refused. Raise maxmemory, or delete keys.'],
  ['warn', (node) => node.gone, 'Serving without', 'Start or replace what is missing, before another node fails.'],
  ['warn', isNearlyFull, 'Memory is nearly full at', 'Little of it can be evicted. Raise maxmemory, or delete keys.'],
  ['warn', (node) => node.joins, 'Data is being copied to', 'Wait with further changes.'],
  ['warn', (node) => node.lag >= FAR_BEHIND, 'Replication is far behind at', 'Check its disk and network.'],
  ['warn', (node) => node['backup-failed'], 'The last backup failed at', 'BACKUP STATUS there says why.'],
  ['warn', (node) => !node.version, 'No figures from', 'Such a node is very busy, or needs an upgrade.'],
];

// `ready`: the reply to CLUSTER READY ALL. `nodes`: null if the user may not see them.
function stateOf(ready, nodes) {
  const names = (test) => (nodes ?? []).filter(test).map((node) => node.name).join(', ');
  if (ready instanceof Refused) {
    const gone = names((node) => node.gone);
    if (!gone) return ['down', 'Not serving all keys.', `${ready.message}. If this lasts, read the nodes’ logs.`];
    const isMinority = 2 * nodes.filter((node) => node.gone).length >= nodes.length;
    return ['down', isMinority ? 'No majority.' : 'Not serving all keys.', `Start ${gone}, or repair the network. If their data is lost, use holdfast --recover.`];
  }
  if (!nodes) return ['unknown', 'Serving.', 'For more, this user needs CLUSTER NODES and CLUSTER STATS.'];
  const [kind, test, state, remedy] = NODE_FAULTS.find((fault) => nodes.some(fault[1])) ?? [];
  if (kind) return [kind, `${state} ${names(test)}.`, remedy];
  return ['good', 'Healthy.', nodes.length > 1 ? `All ${nodes.length} nodes are up, and every partition has a leader.` : 'This node has the only copy of its data.'];
}

function showState([kind, state, remedy]) {
  $('#state').className = kind;
  $('#state').replaceChildren(make('b', {}, state), ` ${remedy}`);
}

const since = (time) => seconds(Math.max(0, Date.now() / 1000 - time));
const ago = (time) => (time ? `${since(time)} ago` : 'unknown');

const hitRate = (hits, misses) => (hits + misses > 0 ? `${((100 * hits) / (hits + misses)).toFixed(1)} %` : '–');

function showNow(nodes, isServing) {
  const heard = nodes.filter((node) => node.version);
  const all = (field) => heard.map((node) => Number(node[field] ?? 0));
  const sum = (field) => all(field).reduce((total, each) => total + each, 0);
  const knowsKeys = isServing && nodes.every((node) => node.version || node.gone);
  const tiles = {
    'commands a second': short(sum('commands-per-second')),
    clients: short(sum('clients')),
    keys: knowsKeys ? short(sum('led-keys')) : '?',
    [nodes.length > 1 ? `memory, ${heard.length} of ${nodes.length} nodes` : 'of memory']: bytes(sum('memory')),
    'hit rate': hitRate(sum('hits-per-second'), sum('misses-per-second')),
    'evictions a second': short(sum('evictions-per-second')),
    'last backup': ago(Math.max(...all('backup-time'))),
    'last scrub': ago(Math.min(...all('scrub-time'))),
  };
  $('#now').replaceChildren(...Object.entries(tiles).map(([name, value]) => make('div', {}, make('b', {}, value), name)));
}

function memoryOf(node) {
  const limit = Number(node.maxmemory || node['resident-memory']);
  if (!limit) return bytes(node.memory);
  const text = ` ${bytes(node.memory)} of ${bytes(limit)}${node.maxmemory ? '' : ' resident'}`;
  const isTight = isNearlyFull(node) || refusesWrites(node);
  return make('span', { className: isTight ? 'bad' : '' }, make('meter', { max: limit, value: node.memory, high: isTight ? NEARLY_FULL * limit : limit }), text);
}

function showNodes(info, nodes) {
  const groups = [...(info.get('raft') ?? [])].filter(([name]) => /^(partition_\d+|meta)$/.test(name));
  const ledBy = (id) => groups.filter(([, line]) => parseFields(line).get('leader') === id).map(([name]) => name.replace('partition_', '')).join(', ');
  const rows = nodes.map((node) => {
    const known = (field, show = String) => (node[field] === undefined || node[field] === '' ? '–' : show(node[field]));
    const state = node.gone ? make('span', { className: 'bad' }, 'can’t be reached') : node.own ? 'this one' : node.joins ? 'joining' : 'connected';
    const load = [known('commands-per-second', short), known('clients', short), known('memory', () => memoryOf(node)), known('disk-free', bytes)];
    return [node.name, state, known('version'), known('zone'), ledBy(node.id) || '–', ...load, known('lag', short), known('start-time', since)];
  });
  const numbers = ['Commands/s', 'Clients', 'Memory', 'Free disk', 'Lag in entries', 'Up for'].map((heading) => [heading, true]);
  const leaderless = ledBy('0'.repeat(16));
  $('#nodes .table').replaceChildren(
    leaderless && make('p', { className: 'bad' }, `Without a leader: ${leaderless}`),
    table([['Node'], ['State'], ['Version'], ['Zone'], ['Leads'], ...numbers], rows),
  );
}
