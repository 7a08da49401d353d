// Prints the keys of a history and then their changes, a line of JSON for each revision.
//
//     node follow.js PREFIX [REVISION]     with the last revision that it has printed, it goes on from there
'use strict';

const { Client, History } = require('holdfast');

async function main(prefix, after) {
  const history = new History(new Client(), prefix);
  for await (const { revision, reset, entries } of history.follow(after && Number(after))) {
    const keys = Object.fromEntries(entries.map(({ key, value }) => [key, value]));
    console.log(JSON.stringify({ revision, reset, keys }));
  }
}

main(...process.argv.slice(2));
