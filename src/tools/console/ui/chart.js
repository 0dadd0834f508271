// Line charts over time. All charts of a page share one cursor.

import { h, redraw } from './dom.js';
import { clock, UNKNOWN } from './format.js';

const [WIDTH, HEIGHT] = [1000, 100];
/** Points that are this many usual steps apart aren't joined. */
const GAP_STEPS = 3;
const SPARKLINE_SLOTS_MIN = 10;

/** The time under the pointer. @type {number | null} */
let cursor = null;

/**
 * @param {{ title: string, times: number[], series: Series[], seconds: number, format: (value: number) => string,
 *   marks?: { time: number, text: string }[], base?: number }} chart `base` is that of its units, such as 1024.
 */
export function chart({ title, times, series, seconds, format, marks = [], base = 1000 }) {
  const end = times.at(-1) ?? Date.now();
  // A node that has just started would have its line squeezed into a corner.
  const start = Math.max(end - 1000 * seconds, Math.min(times[0] ?? end, end - 60_000));
  const top = roundUp(Math.max(0, ...series.flatMap((it) => it.values.map((value) => value ?? 0))), base);
  const x = (/** @type {number} */ time) => (WIDTH * (time - start)) / (end - start);
  const y = (/** @type {number} */ value) => HEIGHT * (1 - value / top);
  const at = cursor === null ? times.length - 1 : nearest(times, cursor);
  const inRange = marks.filter((it) => it.time >= start && it.time <= end);
  const mark = inRange.filter((it) => cursor !== null && Math.abs(x(it.time) - x(cursor)) < WIDTH / 60);

  const legend = series.map((it, index) => {
    const value = it.values[at] ?? null;
    return h('span', { class: `series-${index % 5}` }, series.length > 1 && h('span.key', null, it.name), h('b', null, value === null ? UNKNOWN : format(value)));
  });
  const onpointermove = (/** @type {PointerEvent} */ event) => {
    const box = /** @type {Element} */ (event.currentTarget).getBoundingClientRect();
    moveCursor(start + ((event.clientX - box.left) / box.width) * (end - start));
  };
  const vertical = (/** @type {string} */ selector, /** @type {number} */ time) => h(selector, { x1: x(time), x2: x(time), y1: 0, y2: HEIGHT });
  const plot = h('svg', { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': title, onpointermove, onpointerleave: () => moveCursor(null) },
    [0, HEIGHT / 2, HEIGHT].map((level) => h('line.grid', { x1: 0, x2: WIDTH, y1: level, y2: level })),
    inRange.map((it) => vertical('line.mark', it.time)),
    series.map((it, index) => h('g', { class: `series-${index % 5}` }, runs(times, it.values).map((run) => {
      const points = run.map(([time, value]) => `${x(time).toFixed(1)},${y(value).toFixed(1)}`).join(' ');
      const [left, right] = [x(run[0][0]), x(run[run.length - 1][0])];
      return [series.length < 3 && h('polygon', { points: `${left},${HEIGHT} ${points} ${right},${HEIGHT}` }), h('polyline', { points })];
    }))),
    cursor !== null && at >= 0 && vertical('line.cursor', times[at]));
  const middle = mark.length ? mark.map((it) => it.text).join(' ') : cursor !== null && at >= 0 && clock(times[at]);
  return h('figure.chart', { key: title },
    h('figcaption', null, h('span.muted', null, title), h('span.legend', null, legend)),
    h('div.plot', null, h('span.scale', null, format(top)), plot),
    h('div.axis', null, h('span', null, clock(start)), h('span.reading', null, middle), h('span', null, clock(end))));
}

/** @param {number | null} time */
function moveCursor(time) {
  cursor = time;
  redraw();
}

/** @param {number[]} times @param {number} time */
function nearest(times, time) {
  const distances = times.map((it) => Math.abs(it - time));
  return distances.indexOf(Math.min(...distances));
}

/** A round number with some room above the value. @param {number} value @param {number} base */
function roundUp(value, base) {
  if (value === 0) return 1;
  const unit = base ** Math.max(0, Math.floor(Math.log(value) / Math.log(base)));
  const power = 10 ** Math.floor(Math.log10(value / unit));
  return unit * power * ([1.5, 2, 3, 4, 6, 8, 10].find((it) => it * power * unit >= 1.1 * value) ?? 12);
}

/** The stretches without gaps. @param {number[]} times @param {(number | null)[]} values */
function runs(times, values) {
  const step = (times[times.length - 1] - times[0]) / times.length;
  /** @type {[number, number][][]} */
  const all = [[]];
  values.forEach((value, index) => {
    if (value === null || times[index] - times[index - 1] > GAP_STEPS * step) all.push([]);
    if (value !== null) all[all.length - 1].push([times[index], value]);
  });
  return all.filter((run) => run.length > 0);
}

/** A tiny chart of the last values, the newest at the right. @param {number[]} values */
export function sparkline(values) {
  const slots = Math.max(values.length, SPARKLINE_SLOTS_MIN);
  const top = Math.max(1, ...values);
  const points = values.map((value, index) => `${slots - values.length + index},${(19 - (17 * value) / top).toFixed(1)}`);
  return h('svg.sparkline.series-0', { viewBox: `0 0 ${slots - 1} 20`, preserveAspectRatio: 'none', 'aria-hidden': 'true' },
    h('polyline', { points: points.join(' ') }));
}
