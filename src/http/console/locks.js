// The locks that are held. Uses what script.js has, when it is called.
'use strict';

let locksTurn = 0;

// One row for each holder.
function lockRows(name, reply) {
  const withoutHolders = (why) => [[make('code', {}, name), faint(why), '', '', '']];
  if (reply instanceof Refused) return withoutHolders(reply.message);
  // Such a name is escaped by decodeText, and JSON can't carry its bytes back.
  if (reply === null && /\\x[89a-f][0-9a-f]/.test(name)) return withoutHolders("The name isn't UTF-8: use LOCKINFO in redis-cli.");
  if (reply === null) return []; // released meanwhile
  const lock = new Map(pairs(reply));
  const holders = lock.get('holders') ?? [[lock.get('owner'), lock.get('token'), lock.get('remaining-ms')]];
  return holders.slice(0, SHOWN_ELEMENTS).map(([owner, token, ms], i) => [
    i ? '' : make('code', {}, name),
    make('code', {}, owner),
    String(token),
    seconds(ms / 1000),
    i ? '' : String(lock.get('waiters')),
  ]);
}

async function readLocks(database) {
  const [all] = await askIn(database, ['LOCKLIST', 'COUNT', SHOWN_ELEMENTS + 1]);
  if (all instanceof Refused) throw all;
  const names = all.sort().slice(0, SHOWN_ELEMENTS);
  const replies = await askIn(database, ...names.map((name) => ['LOCKINFO', name]));
  const rows = names.flatMap((name, i) => lockRows(name, replies[i]));
  if (!rows.length) return [faint('No lock is held in this database.')];
  const columns = [['Lock'], ['Owner'], ['Token', true], ['Ends in', true], ['Waiters', true]];
  return [table(columns, rows), all.length > names.length ? faint('There are more: look for them under Keys.') : ''];
}

// Apart from the rest of the page, since it waits for leaders.
async function showLocks() {
  const [turn, asked] = [++locksTurn, token];
  const parts = await readLocks(Number($('#locks-database').value)).catch((error) => [notAllowed(error)]);
  if (turn === locksTurn && asked === token) $('#locks .table').replaceChildren(...parts);
}
