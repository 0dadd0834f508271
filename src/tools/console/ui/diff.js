// The differences between two texts, by their longest common subsequence of lines.

/** Beyond this many pairs of lines, all that lies between the common ends counts as replaced. */
const PAIRS_MAX = 4_000_000;

/** @typedef {{ mark: ' ' | '+' | '-', text: string }} DiffLine */

/** @param {string} before @param {string} after @returns {DiffLine[]} */
export function diff(before, after) {
  const [old, now] = [before.split('\n'), after.split('\n')];
  let [head, tail] = [0, 0];
  while (head < old.length && old[head] === now[head]) head += 1;
  while (tail < Math.min(old.length, now.length) - head && old.at(-1 - tail) === now.at(-1 - tail)) tail += 1;
  const middle = compare(old.slice(head, old.length - tail), now.slice(head, now.length - tail));
  return [...marked(' ', now.slice(0, head)), ...middle, ...marked(' ', now.slice(now.length - tail))];
}

/** @param {DiffLine['mark']} mark @param {string[]} lines */
function marked(mark, lines) {
  return lines.map((text) => ({ mark, text }));
}

/** @param {string[]} old @param {string[]} now */
function compare(old, now) {
  if (old.length * now.length > PAIRS_MAX) return [...marked('-', old), ...marked('+', now)];
  // common[i][j] is the number of lines that old from i on and now from j on have in common.
  const common = Array.from({ length: old.length + 1 }, () => new Uint16Array(now.length + 1));
  for (let i = old.length - 1; i >= 0; i -= 1) {
    for (let j = now.length - 1; j >= 0; j -= 1) {
      common[i][j] = old[i] === now[j] ? common[i + 1][j + 1] + 1 : Math.max(common[i + 1][j], common[i][j + 1]);
    }
  }
  /** @type {DiffLine[]} */
  const lines = [];
  let [i, j] = [0, 0];
  while (i < old.length && j < now.length) {
    const mark = old[i] === now[j] ? ' ' : common[i + 1][j] >= common[i][j + 1] ? '-' : '+';
    lines.push({ mark, text: mark === '-' ? old[i] : now[j] });
    if (mark !== '+') i += 1;
    if (mark !== '-') j += 1;
  }
  return [...lines, ...marked('-', old.slice(i)), ...marked('+', now.slice(j))];
}
