// The picture of partitions: a band for each node, in which each partition that the node has is a box as wide as its slots.
// Uses what script.js has, when it is called.
'use strict';

const ALL_SLOTS = 16384;
const HOT_PERCENT = 30;

// What the node is to the partition: the class of its box, and the words for it.
function partIn(partition, node) {
  const has = (name) => partition.get(name).includes(node);
  if (has('planned') && !has('voters')) return ['comes', 'is being copied to this node'];
  if (has('voters') && !has('planned')) return ['goes', 'leaves this node'];
  if (partition.get('leader') === node) return ['leads', 'is led by this node'];
  if (has('voters')) return ['follows', 'has a copy at this node'];
  return has('learners') ? ['comes', 'is borrowed by this node'] : null;
}

function partitionBox(partition, [kind, words]) {
  const [first, last] = partition.get('slots');
  const id = partition.get('id');
  const box = make('span', { className: kind, title: `Partition ${id} ${words}: slots ${first} to ${last}, ${bytes(partition.get('bytes'))}` }, String(id));
  box.style.left = `${(100 * first) / ALL_SLOTS}%`;
  box.style.width = `${(100 * (last - first + 1)) / ALL_SLOTS}%`;
  return box;
}

function hotSpot(partition) {
  const [key, percent] = [partition.get('hot-key'), partition.get('hot-key-percent')];
  if (percent === null) return '–';
  return make('span', { className: percent >= HOT_PERCENT ? 'bad' : '' }, key === null ? 'one key' : make('code', {}, key), ` ${percent} %`);
}

function showPartitions(reply, nodes) {
  const partitions = reply.map((row) => new Map(pairs(row)));
  const bands = nodes.trim().split('\n').flatMap((line) => {
    const [id, address] = line.split(' ');
    const boxes = partitions.filter((partition) => partIn(partition, id)).map((partition) => partitionBox(partition, partIn(partition, id)));
    return [make('span', {}, address.split('@')[0]), make('div', { className: 'band' }, ...boxes)];
  });
  const legend = [['leads', 'leads'], ['follows', 'has a copy'], ['comes', 'gets one'], ['goes', 'gives it away']];
  const known = (value, show) => (value === null ? '–' : show(value));
  const rows = partitions.map((partition) => [
    String(partition.get('id')),
    partition.get('slots').join(' – '),
    known(partition.get('keys'), short),
    bytes(partition.get('bytes')),
    known(partition.get('core'), String),
    known(partition.get('load'), (percent) => `${percent} %`),
    hotSpot(partition),
  ]);
  $('#partitions .table').replaceChildren(
    make('div', { className: 'bands' }, ...bands),
    make('p', { className: 'legend faint' }, ...legend.flatMap(([kind, words]) => [make('i', { className: kind }), words])),
    table([['Partition'], ['Slots'], ['Keys', true], ['Size', true], ['Core', true], ['Load', true], ['Hottest key']], rows),
    partitions.some((partition) => partition.get('load') === null) ? faint('Load and hottest key are known to a partition’s leader.') : '',
  );
}
