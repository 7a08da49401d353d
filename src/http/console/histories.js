// The console's part on histories: a key's past, and the changes of a prefix as they come. It stands in front of
// script.js, whose helpers its functions use.
'use strict';

const PAST_A_PAGE = 20;
const KEPT_CHANGES = 200;
const SHOWN_IN_A_CELL = 200;
const RETRY_MS = 1000;
const SILENCE_MS = 30000; // the server sends something every few seconds

const brief = (value) => make('code', {}, value.length > SHOWN_IN_A_CELL ? `${value.slice(0, SHOWN_IN_A_CELL)}…` : value);

// --- A key's past -------------------------------------------------------------------------------

// Up to a page of the values before this revision, the latest first, and why there are no more; null: there may be.
async function readPast(database, name, revision) {
  const values = [];
  while (values.length < PAST_A_PAGE) {
    const [reply] = await askIn(database, ['GETREV', name, 'REV', (values.at(-1)?.[1] ?? revision) - 1]);
    if (reply === null) return [values, 'Before that there was no such key.'];
    if (reply instanceof Refused) return [values, reply.message.startsWith('GONE') ? 'The history reaches no further back.' : reply.message];
    values.push(reply);
  }
  return [values, null];
}

// Puts what the key was before this revision under its value, if it has a history and is still shown.
async function showPast(database, name, revision, turn) {
  const rows = [];
  const place = make('div', { id: 'past' });
  async function readOn(before) {
    const [values, end] = await readPast(database, name, before);
    if (turn !== search.shown || (!rows.length && end?.startsWith('ERR history is not kept'))) return;
    rows.push(...values.map(([value, since, version]) => [String(since), String(version), brief(value)]));
    const more = make('button', { type: 'button' }, 'Earlier values');
    more.addEventListener('click', () => {
      more.disabled = true;
      readOn(values.at(-1)[1]).catch((error) => more.replaceWith(notAllowed(error)));
    });
    const list = rows.length ? make('div', { className: 'table' }, table([['Revision', true], ['Version', true], ['Value']], rows)) : '';
    place.replaceChildren(make('h3', {}, 'Its past'), list, end ? make('p', { className: 'faint' }, end) : more);
    if (!place.isConnected) $('#value').append(place);
  }
  await readOn(revision);
}

// --- Changes as they come -----------------------------------------------------------------------

let following = null; // an AbortController, while a prefix is followed

// The events of a stream as Maps of their fields, in lists of those that have arrived together; also empty ones.
async function* eventsOf(body) {
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  const field = (line) => [line.slice(0, line.indexOf(':')), line.slice(line.indexOf(':') + 2)];
  let event = new Map();
  let begun = '';
  for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
    const lines = piece.value.split('\n');
    lines[0] = begun + lines[0];
    begun = lines.pop();
    const events = [];
    for (const line of lines) {
      if (line) {
        event.set(...field(line));
        continue;
      }
      if (event.has('data')) events.push(event);
      event = new Map();
    }
    yield events;
  }
}

// The latest first.
function showChanges(changes) {
  // Only the beginning of a value is shown, so only that is decoded.
  const value = (base64) => (typeof base64 === 'string' ? brief(decodeText(base64.slice(0, 4 * Math.ceil(SHOWN_BYTES / 3)))) : faint('–'));
  const rows = changes.slice(-KEPT_CHANGES).reverse().map(([kind, name, now, revision, , , before]) => [String(revision), decodeText(kind), value(name), value(now), value(before?.[0])]);
  const fresh = table([['Revision', true], ['What'], ['Key'], ['Value'], ['Before']], rows);
  const body = $('#changes tbody');
  if (!body) return $('#changes .table').append(fresh);
  body.prepend(...fresh.tBodies[0].rows);
  while (body.childElementCount > KEPT_CHANGES) body.lastElementChild.remove();
}

function showFollowing(text, isBad = false) {
  Object.assign($('#following'), { textContent: text, className: isBad ? 'bad' : 'faint' });
}

// Shows one stream until it ends, and moves `place.cursor`. Returns the server's error; nothing when it broke.
async function readChanges(address, place, stopped) {
  const silent = new AbortController();
  let timeout = setTimeout(() => silent.abort(), SILENCE_MS);
  try {
    const headers = { Authorization: `Bearer ${token}`, 'Upstash-Encoding': 'base64', ...(place.cursor && { 'Last-Event-ID': place.cursor }) };
    const answer = await fetch(address, { headers, signal: AbortSignal.any([stopped, silent.signal]) });
    if (answer.status === 503) return `Not now: ${(await answer.json()).error}.`;
    if (!answer.ok) return (await answer.json()).error;
    for await (const events of eventsOf(answer.body)) {
      if (stopped.aborted) break;
      clearTimeout(timeout);
      timeout = setTimeout(() => silent.abort(), SILENCE_MS);
      const whole = events.filter((event) => event.has('id'));
      const changes = whole.flatMap((event) => parseJson(event.get('data')).result[1]);
      if (changes.length) showChanges(changes);
      place.cursor = whole.at(-1)?.get('id') ?? place.cursor;
      if (place.cursor) showFollowing(`Following, up to revision ${place.cursor}.`);
      if (whole.length < events.length) return JSON.parse(events.at(-1).get('data')).error;
    }
  } catch {
    // The connection is broken, or was given up.
  } finally {
    clearTimeout(timeout);
  }
  return undefined;
}

function stopFollowing() {
  following?.abort();
  following = null;
  $('#unfollow').hidden = true;
  showFollowing('');
}

// From now on, and after each break from where it was, until it is stopped or refused.
async function follow(prefix, database) {
  stopFollowing();
  following = new AbortController();
  const stopped = following.signal;
  $('#changes .table').replaceChildren();
  $('#unfollow').hidden = false;
  const address = `/changes/${encodeURIComponent(prefix)}?prev${database ? `&db=${database}` : ''}`;
  const place = { cursor: '' };
  while (!stopped.aborted) {
    const error = (await readChanges(address, place, stopped)) ?? 'The server doesn’t answer.';
    if (stopped.aborted) return;
    if (/^(WRONGPASS|NOAUTH) /.test(error)) return leave(error);
    if (/^(ERR|NOPERM|GONE) /.test(error)) {
      stopFollowing();
      return showFollowing(error.startsWith('ERR history is not kept') ? 'These keys have no history: HISTORY KEEP gives them one.' : error, true);
    }
    showFollowing(`${error} Asking again…`, true);
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}
