// The address holds the page, its tab, its filters and what is selected, so that each view can be bookmarked.

import { redraw } from './dom.js';

/** @typedef {Record<string, string | number | string[] | null | undefined>} Parameters */

export function pageName() {
  return location.pathname.slice(location.pathname.lastIndexOf('/') + 1);
}

/** @param {string} name */
export function parameter(name) {
  return new URLSearchParams(location.search).get(name) ?? '';
}

/** @param {string} name */
export function parameters(name) {
  return new URLSearchParams(location.search).getAll(name);
}

/** A parameter that is a count, or 0. @param {string} name */
export function count(name) {
  return /^\d{1,9}$/.test(parameter(name)) ? Number(parameter(name)) : 0;
}

/** The address of a page. Empty parameters are left out. @param {string} page @param {Parameters} [given] */
export function link(page, given = {}, query = new URLSearchParams()) {
  for (const [name, value] of Object.entries(given)) {
    query.delete(name);
    for (const it of [value ?? ''].flat()) if (it !== '') query.append(name, String(it));
  }
  return `./${page}${query.size ? `?${query}` : ''}`;
}

/** The current address, with some parameters changed. @param {Parameters} changes */
export function changed(changes) {
  return link(pageName(), changes, new URLSearchParams(location.search));
}

/** @param {string} address */
export function go(address) {
  const before = pageName();
  history.pushState(null, '', address);
  if (pageName() !== before) scrollTo(0, 0);
  redraw();
}

/** Like `go`, but the Back button skips it. @param {Parameters} changes */
export function replace(changes) {
  history.replaceState(null, '', changed(changes));
  redraw();
}

/** Follows links to the console's pages without loading the page again. */
export function followLinks() {
  addEventListener('popstate', redraw);
  addEventListener('click', (event) => {
    const address = /** @type {Element} */ (event.target).closest('a')?.getAttribute('href');
    if (!address?.startsWith('./') || event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    go(address);
  });
}
