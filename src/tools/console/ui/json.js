// Indents and colours JSON by its tokens. It is never turned into values, which would round large numbers.

import { h } from './dom.js';

const TOKEN = /"(?:[^"\\]|\\.)*"?(?:\s*:)?|[{[]\s*[}\]]|[{}[\],]|[^\s"{}[\],]+/g;
/** Larger texts are shown as they are. */
const LENGTH_MAX = 200_000;
const DEPTH_MAX = 20;

/** @param {string} text */
function isJson(text) {
  try {
    return text.length <= LENGTH_MAX && typeof JSON.parse(text) === 'object';
  } catch {
    return false;
  }
}

/** One field or element per line. Other text stays as it is. @param {string} text */
export function indented(text) {
  if (!isJson(text)) return text;
  let depth = 0;
  const newline = () => `\n${'  '.repeat(Math.min(depth, DEPTH_MAX))}`;
  const pieces = (text.match(TOKEN) ?? []).map((token) => {
    if (token === '{' || token === '[') {
      depth += 1;
      return token + newline();
    }
    if (token === '}' || token === ']') {
      depth -= 1;
      return newline() + token;
    }
    if (token === ',') return token + newline();
    return token.endsWith(':') ? `${token.replace(/\s*:$/, '')}: ` : token;
  });
  return pieces.join('');
}

/** The same characters, with colours if the text begins like JSON. @param {string} text @returns {Child} */
export function coloured(text) {
  if (!/^\s*[{[]/.test(text) || text.length > LENGTH_MAX) return text;
  return text.split(new RegExp(`(${TOKEN.source})`)).map((token) => {
    if (token.startsWith('"')) return h(token.endsWith(':') ? 'span.json-name' : 'span.json-string', null, token);
    return /^(-?\d|true$|false$|null$)/.test(token) ? h('span.json-literal', null, token) : token;
  });
}
