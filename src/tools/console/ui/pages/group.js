// A consumer group: why it lags, its lag over time, its offsets and its members.

import { watch } from '../api.js';
import { chart } from '../chart.js';
import { openChange, optionalCount } from '../dialog.js';
import { h } from '../dom.js';
import { duration, integer, rate, rounded, UNKNOWN, withTimeZone } from '../format.js';
import { count, go, link, parameter } from '../location.js';
import { pager, table } from '../table.js';
import { action, empty, figures, heading, loaded, name, panel, rangeSeconds, rangeSwitch, sentence, status } from '../widgets.js';
import { groupState, lagBar } from './groups.js';

const ALL_TOPICS = 'All its topics';

/** @returns {Page} */
export function groupPage() {
  const group = parameter('name');
  const content = loaded(watch('/group', { name: group, offset: count('offset') }, 3000), (it) => [
    heading(group, groupState(it.state), [rangeSwitch(), resetButton(it), deleteButton(it)]),
    figures([['Lag', integer(it.lag)], ['Oldest unread record', duration(it.behind_seconds)], ['Members', it.members.length], ['Partitions', integer(it.partitions.total)]]),
    diagnosis(it.diagnosis),
    loaded(watch('/group/history', { name: group, seconds: rangeSeconds() }, 5000), charts),
    offsets(it),
    members(it),
  ]);
  return { title: ['Groups', group], section: 'groups', content };
}

/** @param {Schemas['Diagnosis']} diagnosis */
function diagnosis({ cause, summary, evidence, remedy }) {
  if (cause === 'keeping_up') return h('div.callout.good', null, status('good', 'Healthy'), h('p', null, summary));
  if (cause === 'no_commits') return h('div.callout', null, status('idle', 'Unknown'), h('p', null, [summary, ...evidence, remedy].join(' ')));
  return h('section.callout.diagnosis.warning', null,
    h('h2', null, status('warning', 'Why is this group lagging?')),
    h('p.verdict', null, summary),
    h('ul', null, evidence.map((it) => h('li', null, it))),
    remedy && h('p.muted', null, sentence(remedy)));
}

/** @param {Schemas['LagPoint'][]} points */
function charts(points) {
  if (points.length < 2) return h('p.note', null, 'There is no history yet. Each coordinator samples its 200 most lagging groups every five seconds.');
  const marks = points.filter((it) => it.has_rebalanced).map(({ time }) => ({ time, text: 'Rebalance' }));
  const common = { times: points.map((it) => it.time), seconds: rangeSeconds(), marks };
  const rates = [{ name: 'Written', values: points.map((it) => it.produced) }, { name: 'Read', values: points.map((it) => it.consumed) }];
  return h('div.charts', null,
    chart({ ...common, title: 'Lag in records', format: rounded, series: [{ name: 'Lag', values: points.map((it) => Number(it.lag)) }] }),
    chart({ ...common, title: 'Lag in time', format: duration, base: 60, series: [{ name: 'Lag', values: points.map((it) => it.behind_seconds) }] }),
    chart({ ...common, title: 'Records', format: rate, series: rates }));
}

/** Each row leads to the next record that the group will read. @param {Schemas['GroupDetails']} group */
function offsets({ partitions, members: all }) {
  if (partitions.total === 0) return null;
  const most = Math.max(1, ...partitions.items.map((it) => Number(it.lag)));
  const reader = (/** @type {Schemas['Progress']} */ it) => all.find((member) => member.id === it.member)?.instance_id ?? it.member ?? UNKNOWN;
  return [panel('Offsets', null, table('Offsets', partitions.items, [
    { title: 'Partition', cell: (it) => name(`${it.topic}-${it.partition}`), kind: 'wide' },
    { title: 'Member', cell: (it) => name(reader(it)), kind: 'wide extra' },
    { title: 'Committed', cell: (it) => integer(it.committed), kind: 'number extra' },
    { title: 'End', cell: (it) => integer(it.end), kind: 'number extra' },
    { title: 'Behind', cell: (it) => duration(it.behind_seconds), kind: 'number' },
    { title: 'Lag', cell: (it) => lagBar(it.lag, most), kind: 'number' },
  ], { key: (it) => `${it.topic}-${it.partition}`, href: (it) => link('topic', { name: it.topic, partition: it.partition, from: it.committed }) })), pager(partitions)];
}

/** @param {{ members: Schemas['Member'][], assignor?: string }} group */
export function members({ members: all, assignor }) {
  const rows = table('Members', all.toSorted((a, b) => a.client_id.localeCompare(b.client_id)), [
    { title: 'Client', cell: (it) => name(it.client_id), kind: 'wide' },
    { title: 'Member', cell: (it) => h('span.mono.muted', null, name(it.instance_id ?? it.id)), kind: 'wide extra' },
    { title: 'Host', cell: (it) => h('span.mono', null, it.host) },
    { title: 'Partitions', cell: (it) => it.partitions, kind: 'number' },
  ], { key: (it) => it.id });
  return panel('Members', assignor && h('span.muted', null, `Assigned by ${assignor}`), all.length ? rows : empty('No members', 'No consumer is in this group now.'));
}

/** @param {Schemas['GroupDetails' | 'QueueDetails']} group */
export function resetButton({ name: group, topics, rights, members: all }) {
  const reset = () => openChange({
    title: `Reset the offsets of ${group}`,
    path: '/group/reset',
    warning: all.length ? 'The group has members. You can preview a reset, but must stop them to apply it.' : undefined,
    fields: [
      { name: 'to', label: 'To', value: 'beginning', required: true, isWide: true, hint: '`beginning`, `end`, an offset, `+10`, `-10`, an age such as `1h`, or a time.' },
      { name: 'topic', label: 'Topic', options: [ALL_TOPICS, ...topics] },
      { name: 'partition', label: 'Partition', placeholder: 'All' },
    ],
    input: (it) => ({ name: group, to: withTimeZone(it.to), topic: it.topic === ALL_TOPICS ? null : it.topic, partition: optionalCount(it.partition) }),
    preview: (answer) => h('div.panel.preview', null, table('Preview', answer.offsets.slice(0, 1000), [
      { title: 'Partition', cell: (it) => name(`${it.topic}-${it.partition}`), kind: 'wide' },
      { title: 'From', cell: (it) => integer(it.from), kind: 'number' },
      { title: 'To', cell: (it) => integer(it.to), kind: 'number' },
      { title: 'Effect', cell: effect, kind: 'number' },
    ], { key: (it) => `${it.topic}-${it.partition}` })),
    submit: 'Reset',
  });
  return action('Reset offsets', reset, { needs: 'read', on: 'this group', rights });
}

/** @param {Schemas['OffsetChange']} change */
function effect({ from, to }) {
  const distance = BigInt(to) - BigInt(from ?? to);
  if (distance === 0n) return UNKNOWN;
  return distance > 0n ? `skips ${integer(String(distance))}` : `reads ${integer(String(-distance))} again`;
}

/** @param {Schemas['GroupDetails' | 'QueueDetails']} group */
export function deleteButton({ name: group, rights }) {
  const remove = () => openChange({
    title: `Delete ${group}`,
    path: '/group/delete',
    warning: 'This deletes the group’s offsets. It can’t be undone.',
    input: () => ({ name: group }),
    confirm: group,
    submit: 'Delete',
    done: () => go(link('groups')),
  });
  return action('Delete', remove, { needs: 'delete', on: 'this group', rights });
}
