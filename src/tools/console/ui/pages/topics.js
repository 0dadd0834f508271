// The list of topics.

import { watch } from '../api.js';
import { assignments, openChange, optionalCount } from '../dialog.js';
import { h } from '../dom.js';
import { integer, rounded, size, sizeRate } from '../format.js';
import { go, link, parameter } from '../location.js';
import { listing, searchableList, table } from '../table.js';
import { action, command, empty, heading, name, status, toggle } from '../widgets.js';

/** @type {Schemas['TopicOrder'][]} */
const ORDERS = ['partitions', 'records', 'size', 'traffic'];

/** @returns {Page} */
export function topicsPage() {
  const sort = ORDERS.find((it) => it === parameter('sort'));
  const topics = watch('/topics', { ...listing(), sort, internal: Boolean(parameter('internal')) });
  const content = [
    heading('Topics', topics.data && h('span.count', null, integer(topics.data.total)), createTopicButton()),
    searchableList('Search topics', toggle('internal', 'Internal topics'), topics, list, none()),
  ];
  return { title: ['Topics'], section: 'topics', content };
}

function none() {
  return empty('No topics yet', 'A topic is a named log of records. You see those that you may describe.', createTopicButton(), command('klamm topic create orders --partitions 6'));
}

/** @param {Schemas['TopicSummary'][]} topics */
function list(topics) {
  return table('Topics', topics, [
    { title: 'Name', cell: (it) => name(it.name), kind: 'wide', sort: '' },
    { title: 'State', cell: topicState, kind: 'extra' },
    { title: 'Partitions', cell: (it) => integer(it.partitions), kind: 'number extra', sort: 'partitions' },
    { title: 'Replicas', cell: (it) => it.replication_factor, kind: 'number extra' },
    { title: 'Records', cell: recordCount, kind: 'number', sort: 'records' },
    { title: 'Size', cell: topicSize, kind: 'number', sort: 'size' },
    { title: 'Records/s', cell: (it) => rounded(it.traffic.records_in), kind: 'number extra' },
    { title: 'In', cell: (it) => sizeRate(it.traffic.bytes_in), kind: 'number extra', sort: 'traffic' },
    { title: 'Out', cell: (it) => sizeRate(it.traffic.bytes_out), kind: 'number extra' },
  ], { key: (it) => it.name, href: (it) => link('topic', { name: it.name }) });
}

/** @param {Schemas['TopicSummary']} topic */
function topicSize(topic) {
  const local = size(topic.size_bytes);
  return topic.is_tiered ? `${local} local, ${size(topic.remote_bytes)} remote` : local;
}

/** @param {Schemas['TopicSummary']} topic */
export function recordCount({ records }) {
  return h('span', { title: 'Counted by offsets, so including compacted records and the markers of transactions' }, integer(records));
}

/** @param {Schemas['TopicSummary']} topic */
export function topicState({ leaderless, under_replicated: underReplicated }) {
  if (leaderless) return status('bad', `${leaderless} without a leader`);
  return underReplicated ? status('warning', `${underReplicated} not in sync`) : status('good', 'in sync');
}

/** Whether the user may create a topic depends on its name, so the button is always enabled. */
export function createTopicButton() {
  const create = () => openChange({
    title: 'Create a topic',
    path: '/topic/create',
    fields: [
      { name: 'name', label: 'Name', required: true },
      { name: 'partitions', label: 'Partitions', placeholder: 'default' },
      { name: 'replicas', label: 'Replicas', placeholder: 'default' },
      { name: 'settings', label: 'Settings', kind: 'area', placeholder: 'retention.ms=7d', hint: 'One per line. Durations and sizes may have units.' },
    ],
    input: (it) => ({
      name: it.name.trim(),
      partitions: optionalCount(it.partitions),
      replication_factor: optionalCount(it.replicas),
      settings: Object.fromEntries(assignments(it.settings)),
    }),
    submit: 'Create',
    done: (it) => go(link('topic', { name: it.name.trim() })),
  });
  return action('Create a topic', create, { kind: 'primary' });
}
