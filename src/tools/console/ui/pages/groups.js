// The list of consumer groups and share groups.

import { watch } from '../api.js';
import { h } from '../dom.js';
import { duration, integer } from '../format.js';
import { link, parameter } from '../location.js';
import { listing, searchableList, table } from '../table.js';
import { command, empty, heading, name, status } from '../widgets.js';

/** A group stands out when it is this far behind. */
const LATE_SECONDS = 30;

/** @returns {Page} */
export function groupsPage() {
  const groups = watch('/groups', { ...listing(), by_lag: parameter('sort') === 'lag' });
  const none = empty('No groups yet', 'A group appears when a consumer joins it. You see those that you may describe.', command('klamm consume orders --group billing'));
  const content = [
    heading('Groups', groups.data && h('span.count', null, integer(groups.data.total))),
    searchableList('Search groups', null, groups, groupTable, none),
  ];
  return { title: ['Groups'], section: 'groups', content };
}

/** @param {Schemas['GroupSummary'][]} groups */
export function groupTable(groups) {
  const most = Math.max(1, ...groups.map((it) => Number(it.lag)));
  return table('Groups', groups, [
    { title: 'Name', cell: (it) => name(it.name), kind: 'wide', sort: '' },
    { title: 'State', cell: (it) => groupState(it.state), kind: 'extra' },
    { title: 'Topics', cell: (it) => h('span.muted', null, name(it.topics.join(', '))), kind: 'wide extra' },
    { title: 'Protocol', cell: (it) => it.protocol, kind: 'extra' },
    { title: 'Behind', cell: (it) => h('span', { class: Number(it.behind_seconds) >= LATE_SECONDS && 'attention' }, duration(it.behind_seconds)), kind: 'number' },
    { title: 'Lag', cell: (it) => lagBar(it.lag, most), kind: 'number', sort: 'lag' },
  ], { key: (it) => it.name, href: (it) => link(pageOfGroup(it), { name: it.name }) });
}

/** @param {Schemas['GroupSummary']} group */
export function pageOfGroup({ protocol }) {
  return protocol === 'share' ? 'queue' : 'group';
}

/** @param {string | null} lag @param {number} most */
export function lagBar(lag, most) {
  return h('span.lag', null, integer(lag), h('span.meter.extra', null, h('i', { style: { width: `${(100 * Number(lag)) / most}%` } })));
}

/** @param {string} state */
export function groupState(state) {
  const words = state.replace(/(?<=[a-z])(?=[A-Z])/g, ' ').toLowerCase();
  return status(state === 'Stable' ? 'good' : state === 'Empty' || state === 'Dead' ? 'idle' : 'warning', words);
}
