// Keyboard shortcuts, their help, and the dialog that jumps to anything.

import { watch } from './api.js';
import { closeDialog, hasDialog, openDialog } from './dialog.js';
import { h, redraw, valueOf } from './dom.js';
import { go, link, parameter, replace } from './location.js';
import { SECTIONS } from './pages.js';
import { pageOfGroup } from './pages/groups.js';
import { facts, name } from './widgets.js';

const MATCHES_OF_KIND = 5;

export function listenToKeys() {
  addEventListener('keydown', (event) => {
    const handler = handlerOf(event);
    if (!handler) return;
    event.preventDefault();
    handler();
  });
}

/** @param {KeyboardEvent} event @returns {(() => void) | undefined} */
function handlerOf(event) {
  if (hasDialog()) return undefined;
  if (event.ctrlKey || event.metaKey || event.altKey) return event.key === 'k' && !event.altKey ? openJump : undefined;
  const typingIn = /** @type {Element} */ (event.target).closest('input:not([type=checkbox]), textarea, select');
  if (typingIn instanceof HTMLElement) return event.key === 'Escape' ? () => typingIn.blur() : undefined;
  return {
    '/': () => focusable('[data-filter]')[0]?.focus(),
    j: () => moveRow(1),
    k: () => moveRow(-1),
    '?': openHelp,
    Escape: () => parameter('open') && replace({ open: null }),
  }[event.key];
}

/** @param {string} selector */
function focusable(selector) {
  return /** @type {HTMLElement[]} */ ([...document.querySelectorAll(selector)]);
}

/** @param {number} step */
function moveRow(step) {
  const rows = focusable('main [data-row]');
  const at = rows.findIndex((it) => it === document.activeElement);
  rows[Math.max(0, Math.min(rows.length - 1, at + step))]?.focus();
}

export function openHelp() {
  const keys = [
    ['Ctrl K', 'Jump to a page, topic or group'],
    ['/', 'Search or filter'],
    ['j  k', 'Next and previous row'],
    ['Enter', 'Open the row'],
    ['Esc', 'Close a dialog or the details'],
    ['?', 'This help'],
  ];
  openDialog('Keyboard shortcuts', () => [
    facts(keys.map(([key, effect]) => [effect, h('kbd', null, key)])),
    h('div.buttons', null, h('button', { onclick: closeDialog }, 'Close')),
  ]);
}

export function openJump() {
  const state = { search: '', chosen: 0 };
  openDialog('Jump to', () => {
    const query = { search: state.search, limit: MATCHES_OF_KIND };
    const isFound = (/** @type {{ label: string }} */ it) => it.label.toLowerCase().includes(state.search.trim().toLowerCase());
    const named = (/** @type {string} */ page, /** @type {string} */ label) => ({ kind: page, label, address: link(page, { name: label }) });
    const targets = [
      ...SECTIONS.map((it) => ({ kind: 'page', label: it.label, address: link(it.page) })),
      ...(watch('/topics', query, 60_000).data?.items ?? []).map((it) => named('topic', it.name)),
      ...(watch('/groups', query, 60_000).data?.items ?? []).map((it) => named(pageOfGroup(it), it.name)),
    ].filter(isFound);
    const oninput = (/** @type {Event} */ event) => {
      Object.assign(state, { search: valueOf(event), chosen: 0 });
      redraw();
    };
    const onkeydown = (/** @type {KeyboardEvent} */ event) => {
      const step = { ArrowDown: 1, ArrowUp: -1, Enter: 0 }[event.key];
      if (step === undefined || targets.length === 0) return;
      event.preventDefault();
      state.chosen = (state.chosen + step + targets.length) % targets.length;
      if (step !== 0) return redraw();
      closeDialog();
      go(targets[state.chosen].address);
    };
    return [
      h('input.jump', { 'aria-label': 'Name', placeholder: 'A page, topic or group', value: state.search, oninput, onkeydown }),
      h('div.targets', { onclick: closeDialog }, targets.map((it, index) =>
        h('a', { href: it.address, 'aria-current': index === state.chosen && 'true' }, name(it.label), h('span.muted', null, it.kind)))),
    ];
  });
}
