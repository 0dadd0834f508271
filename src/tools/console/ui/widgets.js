// The small parts that all pages are made of.

import { watch } from './api.js';
import { h, redraw, valueOf } from './dom.js';
import { duration, line } from './format.js';
import { changed, count, parameter, replace } from './location.js';

const TOAST_MS = 6000;

/** @type {{ text: string }[]} */
let toasts = [];

/** The caller. A page is shown only once it is known. */
export function session() {
  return /** @type {Schemas['Session']} */ (watch('/session', undefined, 3000).data);
}

/** @param {string} text */
export function toast(text) {
  const added = { text };
  toasts.push(added);
  setTimeout(() => {
    toasts = toasts.filter((it) => it !== added);
    redraw();
  }, TOAST_MS);
  redraw();
}

export function toastList() {
  return h('div.toasts', { role: 'status' }, toasts.map(({ text }) => h('div.toast', null, text)));
}

/** A user's name for something, in one line. @param {string} text */
export function name(text) {
  return h('span.name', { title: text.length > 40 && line(text) }, line(text));
}

/** A sentence in which backticks enclose commands. Only for Klamm's own text. @param {string} text */
export function sentence(text) {
  return text.split('`').map((part, index) => (index % 2 ? h('code', null, part) : part));
}

/** @param {'good' | 'warning' | 'bad' | 'idle'} tone @param {string} word */
export function status(tone, word) {
  return h('span.status', { class: tone }, word);
}

/** @param {string} title @param {Child} actions @param {Child[]} content */
export function panel(title, actions, ...content) {
  return h('section.panel', { key: title }, h('div.panel-head', null, h('h2', null, title), actions), content);
}

/** @param {string} title @param {Child} [beside] @param {Child} [actions] */
export function heading(title, beside, actions) {
  return h('div.heading', null, h('h1', null, line(title)), beside, h('div.actions', null, actions));
}

/** @param {[string, Child][]} pairs */
export function figures(pairs) {
  return h('dl.figures', null, pairs.map(([label, value]) => h('div', null, h('dt', null, label), h('dd', null, value))));
}

/** @param {([string, Child] | false)[]} pairs */
export function facts(pairs) {
  return h('dl.facts', null, pairs.map((it) => it && [h('dt', null, line(it[0])), h('dd', null, it[1])]));
}

/** @param {string} label @param {() => void} onclick */
export function button(label, onclick, kind = '') {
  return h('button', { type: 'button', class: kind, onclick }, label);
}

/**
 * A button for a change. If the user may not make it, the button says which right is missing.
 * @param {string} label @param {() => void} onclick
 * @param {{ needs?: string, on?: string, rights?: string[], kind?: string }} [options]
 */
export function action(label, onclick, { needs, on = 'the cluster', rights = session().rights, kind = '' } = {}) {
  const missing = needs && !rights.includes(needs) && `This needs the right to ${needs} ${on}.`;
  const obstacle = session().is_read_only ? 'This node’s console is read-only.' : missing;
  if (!obstacle) return button(label, onclick, kind);
  return h('button', { type: 'button', 'aria-disabled': 'true', title: obstacle, onclick: () => toast(obstacle) }, label);
}

/** @param {string} text */
export function command(text) {
  const copy = () => navigator.clipboard.writeText(text).then(() => toast('Copied.'), () => toast('The browser didn’t allow copying.'));
  return h('div.command', null, h('code', null, text), navigator.clipboard && button('Copy', copy, 'quiet'));
}

/** @param {string} title @param {string} reason @param {Child[]} offers */
export function empty(title, reason, ...offers) {
  return h('div.empty', null, h('h3', null, title), h('p', null, sentence(reason)), offers);
}

export function noMatch() {
  return empty('Nothing matches', 'Try another search.', button('Clear the search', () => replace({ search: null, offset: null })));
}

/** @param {import('./api.js').ApiError} error */
export function failure(error) {
  const title = { 403: 'You don’t have access to this', 404: 'Not found' }[error.status] ?? 'This can’t be shown';
  return h('div.empty', { role: 'alert' }, h('h3', null, title), h('p', null, error.message), error.remedy && h('p', null, sentence(error.remedy)));
}

/** What `view` makes of the data, or why there is none. @template T @param {Watched<T>} watched @param {(data: T) => Child} view */
export function loaded({ data, error, isStale, updated }, view) {
  if (data === undefined) return error ? failure(error) : h('div.loading', { role: 'status' }, 'Loading…');
  const age = isStale && h('p.note', null, `As of ${duration(Math.round((Date.now() - updated) / 1000))} ago. ${error?.message ?? ''}`);
  return [age, h('div.loaded', { class: isStale && 'stale' }, view(data))];
}

/** @param {Schemas['MissingNode'][]} missing */
export function missingNodes(missing) {
  return missing.map(({ node, reason }) => h('p.note', null, `Node ${node} is left out: ${reason}`));
}

/**
 * Links that set a parameter. The first choice should be the empty string.
 * @param {string} name @param {[string, string][]} choices Values and labels.
 * @param {(value: string) => string} address
 */
export function tabs(name, choices, address, kind = 'tabs') {
  const current = choices.find(([value]) => value === parameter(name)) ?? choices[0];
  return h('nav', { class: kind, 'aria-label': name },
    choices.map((it) => h('a', { href: address(it[0]), 'aria-current': it === current && 'page' }, it[1])));
}

export function rangeSeconds() {
  return count('range') === 3600 ? 3600 : 300;
}

export function rangeSwitch() {
  return tabs('range', [['', '5 min'], ['3600', '1 h']], (range) => changed({ range }), 'switch');
}

/** A checkbox for a parameter. @param {string} name @param {string} label */
export function toggle(name, label) {
  const onchange = (/** @type {Event} */ event) => replace({ [name]: valueOf(event), offset: null });
  return h('label.check', null, h('input', { type: 'checkbox', checked: Boolean(parameter(name)), onchange }), label);
}

/** Details beside the page. Removing the parameter `open` closes it. @param {string} title @param {Child[]} content */
export function drawer(title, ...content) {
  const close = h('a.button.quiet', { href: changed({ open: null }) }, 'Close');
  return h('aside.drawer', { 'aria-label': 'Details' }, h('div.panel-head', null, h('h2', null, line(title)), close), h('div.drawer-body', { tabindex: 0 }, content));
}
