// Names are bytes, and programs get them as texts. A byte that is no part of UTF-8 becomes a lone surrogate, U+DC80 to
// U+DCFF, which no UTF-8 has. So different names are different texts.
'use strict';

const ESCAPES = 0xdc00;
const ESCAPED = /([\udc80-\udcff])/u; // with `u`, not the half of a pair

const isUtf8 = (bytes) => bytes.equals(Buffer.from(String(bytes)));

function nameText(bytes) {
  const plain = String(bytes);
  if (!plain.includes('\ufffd')) return plain;
  let text = '';
  for (let at = 0; at < bytes.length; ) {
    const length = bytes[at] < 0xc0 ? 1 : bytes[at] < 0xe0 ? 2 : bytes[at] < 0xf0 ? 3 : 4;
    const letter = bytes.subarray(at, at + length);
    const isWhole = isUtf8(letter);
    text += isWhole ? String(letter) : String.fromCharCode(ESCAPES + bytes[at]);
    at += isWhole ? length : 1;
  }
  return text;
}

function nameBytes(text) {
  const bytesOf = (part, i) => (i % 2 === 0 ? Buffer.from(part) : Buffer.of(part.charCodeAt(0) - ESCAPES));
  return Buffer.concat(text.split(ESCAPED).map(bytesOf));
}

module.exports = { isUtf8, nameBytes, nameText };
