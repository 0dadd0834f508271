// Tables whose rows are links, with sorting, searching and paging through the address.

import { h, valueOf } from './dom.js';
import { integer } from './format.js';
import { changed, count, go, parameter, replace } from './location.js';
import { loaded, missingNodes, noMatch } from './widgets.js';

const PAGE_ROWS = 100;

/** The table under the pointer, and the keys of its rows when the pointer entered. @type {{ label: string, keys: string[] } | null} */
let held = null;

/** Whether the pointer is over this table. @param {string} label */
export function isHeld(label) {
  return held?.label === label;
}

/**
 * Its rows keep their order while the pointer is over them, unless they are a tree. With `href`, a row leads there.
 * @template Row
 * @param {string} label @param {Row[]} rows @param {Column<Row>[]} columns
 * @param {{ key: (row: Row) => string, href?: (row: Row) => string, isSelected?: (row: Row) => boolean, isTree?: boolean }} options
 */
export function table(label, rows, columns, { key, href, isSelected, isTree }) {
  const keys = held?.label === label && !isTree ? held.keys : [];
  const place = (/** @type {Row} */ row) => keys.indexOf(key(row)) + 1 || keys.length + 1;
  const ordered = keys.length ? rows.toSorted((a, b) => place(a) - place(b)) : rows;
  const row = (/** @type {Row} */ it) => {
    const cells = columns.map(({ cell, kind }, index) => {
      const content = index === 0 && href ? h('a', { href: href(it), 'data-row': true }, cell(it)) : cell(it);
      return h('td', { class: kind }, content);
    });
    const onclick = href && ((/** @type {Event} */ event) => open(event, href(it)));
    return h('tr', { key: key(it), onclick, class: [href && 'link', isSelected?.(it) && 'selected'].filter(Boolean).join(' ') }, cells);
  };
  const body = {
    onpointerenter: () => (held = { label, keys: rows.map(key) }),
    onpointerleave: () => (held = null),
  };
  return h('div.scroll', null,
    h('table', { 'aria-label': label }, h('thead', null, h('tr', null, columns.map(heading))), h('tbody', body, ordered.map(row))));
}

/** A click opens the row, unless it is on a control or has selected text. @param {Event} event @param {string} address */
function open(event, address) {
  if (/** @type {Element} */ (event.target).closest('a, button') || !getSelection()?.isCollapsed) return;
  held = null;
  go(address);
}

/** @param {{ title: string, kind?: string, sort?: string }} column */
function heading({ title, kind, sort }) {
  if (sort === undefined) return h('th', { class: kind }, title || h('span.hidden', null, 'Actions'));
  const direction = parameter('sort') === sort && (sort ? 'descending' : 'ascending');
  return h('th', { class: kind, 'aria-sort': direction }, h('a', { href: changed({ sort, offset: null }) }, title));
}

/** The parameters of the address that select a page of a list. */
export function listing() {
  return { search: parameter('search'), offset: count('offset') };
}

/** @param {string} label */
export function searchBox(label) {
  const oninput = (/** @type {Event} */ event) => replace({ search: valueOf(event), offset: null });
  return h('input.search', { type: 'search', 'aria-label': label, placeholder: label, value: parameter('search'), oninput, 'data-filter': true });
}

/** @param {{ total: number, items: unknown[] }} page */
export function pager({ total, items }) {
  const offset = count('offset');
  if (offset === 0 && total <= items.length) return null;
  const step = (/** @type {string} */ label, /** @type {number} */ to, /** @type {boolean} */ exists) =>
    exists && h('a.button', { href: changed({ offset: to || null }) }, label);
  return h('div.pager', null,
    h('span.muted', null, `${integer(Math.min(offset + 1, total))} to ${integer(Math.min(offset + items.length, total))} of ${integer(total)}`),
    step('Previous', Math.max(0, offset - PAGE_ROWS), offset > 0),
    step('Next', offset + PAGE_ROWS, offset + PAGE_ROWS < total));
}

/**
 * A search box, and a page of a list. `none` says why the list is empty.
 * @template Row
 * @param {string} label @param {Child} actions @param {Watched<{ items: Row[], total: number, missing: Schemas['MissingNode'][] }>} watched
 * @param {(rows: Row[]) => Child} list @param {Child} none
 */
export function searchableList(label, actions, watched, list, none) {
  return [
    h('div.toolbar', null, searchBox(label), h('div.actions', null, actions)),
    loaded(watched, (page) => [missingNodes(page.missing), h('div.panel', null, page.total ? list(page.items) : parameter('search') ? noMatch() : none), pager(page)]),
  ];
}
