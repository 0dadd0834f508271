// The broker settings that can be changed at run time, for all nodes or for one.

import { watch } from '../api.js';
import { openChange } from '../dialog.js';
import { h, valueOf } from '../dom.js';
import { withUnit } from '../format.js';
import { changed, count, parameter, replace } from '../location.js';
import { searchBox, table } from '../table.js';
import { action, heading, loaded, noMatch } from '../widgets.js';

/** @typedef {Schemas['BrokerSetting']} Setting */

/** @returns {Page} */
export function settingsPage() {
  const node = parameter('node') ? count('node') : null;
  const nodes = watch('/cluster', undefined, 10_000).data?.nodes ?? [];
  const oninput = (/** @type {Event} */ event) => replace({ node: valueOf(event) });
  const content = [
    heading('Broker settings'),
    h('div.toolbar', null, searchBox('Search settings'), h('select', { 'aria-label': 'Node', value: parameter('node'), oninput },
      h('option', { value: '' }, 'All nodes'), nodes.map(({ id }) => h('option', { value: String(id) }, `Node ${id}`)))),
    loaded(watch('/settings', { node }), (it) => h('div.panel', null, list(it, node))),
  ];
  return { title: ['Broker settings'], section: 'settings', content };
}

/** @param {Setting} setting */
function shown({ name, value }) {
  return withUnit(name, value ?? '');
}

/** @param {Setting[]} settings @param {number | null} node */
function list(settings, node) {
  const isOwn = (/** @type {Setting} */ it) => it.source === (node === null ? 'cluster' : 'node');
  const overrides = (/** @type {Setting} */ it) => node === null &&
    it.overridden_on.map((id, index) => [index ? ', ' : ', except on ', h('a', { href: changed({ node: id }) }, `node ${id}`)]);
  const change = (/** @type {'Change' | 'Revert'} */ verb, /** @type {Setting} */ it) =>
    action(verb, () => openSetting(verb, it, node), { needs: 'alter-configs', kind: 'quiet' });
  const rows = settings.filter((it) => it.name.includes(parameter('search').trim().toLowerCase()));
  return rows.length === 0 ? noMatch() : table('Settings', rows.toSorted((a, b) => Number(isOwn(b)) - Number(isOwn(a))), [
    { title: 'Setting', cell: (it) => h('span.mono', { title: it.documentation }, it.name) },
    { title: 'Value', cell: (it) => h('span.mono.name', { title: it.value, class: !isOwn(it) && 'muted' }, shown(it)), kind: 'wide' },
    { title: 'From', cell: (it) => [it.source, overrides(it)], kind: 'extra' },
    { title: '', cell: (it) => [isOwn(it) && change('Revert', it), change('Change', it)], kind: 'number' },
  ], { key: (it) => it.name });
}

/** @param {'Change' | 'Revert'} verb @param {Setting} setting @param {number | null} node */
function openSetting(verb, setting, node) {
  const { name, documentation, may_delete_records: mayDelete } = setting;
  const fallback = node === null ? 'Each node’s config file applies again, or the default.' : 'The value for all nodes applies again.';
  openChange({
    title: `${verb} ${name} on ${node === null ? 'all nodes' : `node ${node}`}`,
    path: '/settings/alter',
    warning: [verb === 'Revert' ? fallback : documentation, mayDelete ? 'This may delete records in all topics that have no value of their own.' : ''].join(' '),
    fields: verb === 'Revert' ? [] : [{ name: 'value', label: 'Value', value: shown(setting) }],
    input: (it) => (verb === 'Revert' ? { node, defaults: [name] } : { node, settings: { [name]: it.value } }),
    confirm: mayDelete ? name : undefined,
    submit: verb,
  });
}
