// A share group: its waiting, locked and delayed records, its dead letters and its members.

import { watch } from '../api.js';
import { h } from '../dom.js';
import { counted, integer, UNKNOWN } from '../format.js';
import { count, link, parameter } from '../location.js';
import { pager, table } from '../table.js';
import { command, figures, heading, loaded, name, panel, sentence, status } from '../widgets.js';
import { deleteButton, members, resetButton } from './group.js';
import { groupState } from './groups.js';

/** @returns {Page} */
export function queuePage() {
  const group = parameter('name');
  const content = loaded(watch('/queue', { name: group, offset: count('offset') }, 3000), (it) => {
    // Counting them reads their topic, and needs further rights.
    const { data: dead, error } = watch('/queue/dead', { name: group }, 10_000);
    return [
      heading(group, groupState(it.members.length ? 'Stable' : 'Empty'), [resetButton(it), deleteButton(it)]),
      figures([
        ['Waiting', integer(it.backlog?.waiting)],
        ['Locked', integer(it.backlog?.locked)],
        ['Delayed', integer(it.backlog?.delayed)],
        ['Dead letters', dead?.topic && !error ? integer(dead.count) + (dead.is_partial ? '+' : '') : UNKNOWN],
        ['Done', integer(it.done)],
      ]),
      it.lost && it.lost !== '0' ? losses(it.lost) : null,
      error ? h('p.note', null, `The dead letters can’t be counted: ${error.message}`) : dead && deadLetters(group, dead),
      partitions(it),
      members(it),
    ];
  });
  return { title: ['Groups', group], section: 'groups', content };
}

/** @param {string} lost */
function losses(lost) {
  return h('section.callout.diagnosis.warning', null,
    h('h2', null, status('warning', `${counted(lost, 'record')} lost`)),
    h('p', null, sentence('They were deleted before the group had finished them. `klamm.share.hold.ms` keeps retention from doing that.')));
}

/** @param {string} group @param {Schemas['DeadLetterCount']} dead */
function deadLetters(group, dead) {
  if (!dead.topic) return h('p.note', null, sentence('Records that keep failing are skipped, since the group has no `errors.deadletterqueue.topic.name`.'));
  if (dead.count === '0') return null;
  // Filters have no escapes for quotes, but regular expressions do.
  const pattern = group.replace(/[^\w-]/gu, (it) => `\\x{${it.codePointAt(0)?.toString(16)}}`);
  const href = link('topic', { name: dead.topic, filter: `header.__dlq.errors.group=~^${pattern}$` });
  return h('section.callout.diagnosis.warning', null,
    h('h2', null, status('warning', `${dead.is_partial ? 'At least ' : ''}${counted(dead.count, 'dead letter')}`)),
    h('p', null, 'Failed records are in ', h('a', { href }, dead.topic), '. When the cause is fixed, retry them:'),
    command(dead.command));
}

/** Each row leads to the oldest unfinished record. @param {Schemas['QueueDetails']} queue */
function partitions({ partitions: page, members: all }) {
  if (page.total === 0) return null;
  const holder = (/** @type {Schemas['QueueProgress']} */ { oldest_holder: id }) => {
    const member = all.find((it) => it.id === id);
    return member ? `${member.client_id} at ${member.host} (${id})` : id ?? UNKNOWN;
  };
  return [panel('Partitions', null, table('Partitions', page.items, [
    { title: 'Partition', cell: (it) => name(`${it.topic}-${it.partition}`), kind: 'wide' },
    { title: 'Oldest lock held by', cell: (it) => name(holder(it)), kind: 'wide extra' },
    { title: 'Start', cell: (it) => integer(it.start), kind: 'number extra' },
    { title: 'Waiting', cell: (it) => integer(it.backlog?.waiting), kind: 'number' },
    { title: 'Locked', cell: (it) => integer(it.backlog?.locked), kind: 'number' },
    { title: 'Delayed', cell: (it) => integer(it.backlog?.delayed), kind: 'number' },
  ], { key: (it) => `${it.topic}-${it.partition}`, href: (it) => link('topic', { name: it.topic, partition: it.partition, from: it.start }) })), pager(page)];
}
