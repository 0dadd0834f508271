// A topic: its records, traffic, partitions, groups and settings.

import { watch } from '../api.js';
import { openChange, optionalCount } from '../dialog.js';
import { h } from '../dom.js';
import { counted, integer, rate, size, sizeRate, UNKNOWN, withUnit } from '../format.js';
import { count, go, link, parameter } from '../location.js';
import { listing, pager, table } from '../table.js';
import { action, command, empty, figures, heading, loaded, missingNodes, rangeSeconds, rangeSwitch, status, tabs } from '../widgets.js';
import { bucketPanel, bucketProblems, watchBucket } from './bucket.js';
import { groupTable } from './groups.js';
import { trafficCharts } from './overview.js';
import { produceButton, recordDrawer } from './record.js';
import { reloadRecords } from './record_list.js';
import { recordsTab } from './records.js';
import { recordCount, topicState } from './topics.js';

/** @type {[string, string, (topic: Schemas['TopicDetails']) => Child][]} */
const TABS = [
  ['', 'Records', recordsTab],
  ['traffic', 'Traffic', trafficTab],
  ['partitions', 'Partitions', partitionsTab],
  ['groups', 'Groups', groupsTab],
  ['settings', 'Settings', settingsTab],
];

/** @returns {Page} */
export function topicPage() {
  const name = parameter('name');
  const [tab, , view] = TABS.find(([it]) => it === parameter('tab')) ?? TABS[0];
  const topic = watch('/topic', { name, offset: tab === 'partitions' ? count('offset') : 0 });
  const bucket = watchBucket(name);
  const content = loaded(topic, (it) => [
    heading(name, topicState(it.summary), [produceButton(it), emptyButton(it), deleteButton(it, bucket)]),
    summary(it.summary),
    bucketProblems(bucket),
    bucketPanel(bucket),
    tabs('tab', TABS.map(([value, label]) => [value, label]), (value) => link('topic', { name, tab: value })),
    view(it),
  ]);
  return { title: ['Topics', name], section: 'topics', content, drawer: topic.data && recordDrawer(topic.data) };
}

/** @param {Schemas['TopicSummary']} topic */
function summary(topic) {
  return figures([
    ['Records', recordCount(topic)],
    [topic.is_tiered ? 'Size on disk' : 'Size', size(topic.size_bytes)],
    ['Written', rate(topic.traffic.records_in)],
    ['Read', sizeRate(topic.traffic.bytes_out)],
    ['Partitions', integer(topic.partitions)],
    ['Replicas', topic.replication_factor],
  ]);
}

/** @param {Schemas['TopicDetails']} topic */
function emptyButton({ summary: { name }, rights }) {
  const open = () => openChange({
    title: `Empty ${name}`,
    path: '/topic/empty',
    warning: 'This deletes all its records, and can’t be undone. The topic and its settings stay.',
    input: () => ({ name }),
    confirm: name,
    submit: 'Empty',
    done: reloadRecords,
  });
  return action('Empty topic', open, { needs: 'delete', on: 'this topic', rights });
}

/** @param {Schemas['TopicDetails']} topic @param {Watched<Schemas['Bucket']> | null} bucket */
function deleteButton({ summary: { name }, rights }, bucket) {
  const undoing = bucket ? 'Only the uploaded ones can be restored, and only for a while.' : 'It can’t be undone.';
  const remove = () => openChange({
    title: `Delete ${name}`,
    path: '/topic/delete',
    warning: `This deletes the topic and all its records. ${undoing}`,
    input: () => ({ name }),
    confirm: name,
    submit: 'Delete',
    done: () => go(link('topics')),
  });
  return action('Delete topic', remove, { needs: 'delete', on: 'this topic', rights });
}

/** @param {Schemas['TopicDetails']} topic */
function trafficTab(topic) {
  const history = watch('/history', { topic: topic.summary.name, seconds: rangeSeconds() });
  return [h('div.toolbar', null, rangeSwitch()), loaded(history, (it) => trafficCharts(it, false))];
}

/** @param {Schemas['TopicDetails']} topic */
function partitionsTab({ summary: { name, partitions: total }, partitions, rights }) {
  const add = () => openChange({
    title: `Add partitions to ${name}`,
    path: '/topic/alter',
    warning: `It has ${counted(total, 'partition')}. With more, many keys go to other partitions than before.`,
    fields: [{ name: 'partitions', label: 'New total', value: String(total + 1), required: true }],
    input: (it) => ({ name, partitions: optionalCount(it.partitions) }),
    submit: 'Add',
  });
  const state = (/** @type {Schemas['PartitionDetails']} */ it) => {
    const behind = it.replicas.filter((node) => !it.in_sync.includes(node));
    if (it.leader === null) return status('bad', 'no leader');
    return behind.length ? status('warning', `not in sync on ${behind.join(', ')}`) : status('good', 'in sync');
  };
  return [
    h('div.toolbar', null, action('Add partitions', add, { needs: 'alter', on: 'this topic', rights })),
    missingNodes(partitions.missing),
    h('div.panel', null, table('Partitions', partitions.items, [
      { title: 'Partition', cell: (it) => it.partition },
      { title: 'State', cell: state, kind: 'wide' },
      { title: 'Leader', cell: (it) => it.leader ?? UNKNOWN, kind: 'number' },
      { title: 'Replicas', cell: (it) => it.replicas.join(', '), kind: 'number extra' },
      { title: 'Start', cell: (it) => integer(it.start), kind: 'number extra' },
      { title: 'End', cell: (it) => integer(it.end), kind: 'number' },
      { title: 'Size', cell: (it) => size(it.size_bytes), kind: 'number extra' },
    ], { key: (it) => String(it.partition), href: (it) => link('topic', { name, partition: it.partition }) })),
    pager(partitions),
  ];
}

/** @param {Schemas['TopicDetails']} topic */
function groupsTab({ summary: { name } }) {
  const none = empty('No group reads this topic', 'A group appears here once it has committed an offset.', command(`klamm consume ${name} --group readers`));
  return loaded(watch('/groups', { ...listing(), topic: name, by_lag: parameter('sort') === 'lag' }, 3000), (page) =>
    [missingNodes(page.missing), h('div.panel', null, page.total ? groupTable(page.items) : none), pager(page)]);
}

/** @param {Schemas['TopicDetails']} topic */
function settingsTab({ summary: { name }, settings, rights }) {
  if (!settings) return empty('You don’t have access to this', 'This needs the right to describe-configs this topic.');
  const shown = (/** @type {Schemas['Setting']} */ it) => withUnit(it.name, it.value ?? '');
  const edit = (/** @type {Schemas['Setting']} */ setting) => openChange({
    title: `Change ${setting.name}`,
    path: '/topic/alter',
    warning: setting.documentation ?? undefined,
    fields: [{ name: 'value', label: 'Value', value: shown(setting) }, { name: 'reset', label: 'Use the broker’s default', kind: 'check' }],
    input: (it) => (it.reset ? { name, defaults: [setting.name] } : { name, settings: { [setting.name]: it.value } }),
    submit: 'Save',
  });
  return h('div.panel', null, table('Settings', settings.toSorted((a, b) => Number(b.is_own) - Number(a.is_own)), [
    { title: 'Setting', cell: (it) => h('span.mono', { title: it.documentation }, it.name) },
    { title: 'Value', cell: (it) => h('span.mono.name', { title: it.value, class: !it.is_own && 'muted' }, shown(it)), kind: 'wide' },
    { title: 'From', cell: (it) => (it.is_own ? 'this topic' : h('span.muted', null, 'default')), kind: 'extra' },
    { title: '', cell: (it) => action('Change', () => edit(it), { needs: 'alter-configs', on: 'this topic', rights, kind: 'quiet' }), kind: 'number' },
  ], { key: (it) => it.name }));
}
