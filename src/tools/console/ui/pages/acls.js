// ACLs, the requests that they have denied, and the explanation of a decision.

import { watch } from '../api.js';
import { closeDialog, control, openChange, openDialog } from '../dialog.js';
import { h, redraw } from '../dom.js';
import { integer, line } from '../format.js';
import { changed, go, parameters } from '../location.js';
import { listing, searchableList, table } from '../table.js';
import { action, button, command, drawer, empty, facts, loaded, name, session, status } from '../widgets.js';

const OPERATIONS = ['read', 'write', 'create', 'delete', 'alter', 'describe', 'describe-configs', 'alter-configs', 'idempotent-write', 'cluster-action'];
const RESOURCE_TYPES = ['topic', 'group', 'transactional-id', 'cluster'];

function withoutAcls() {
  return empty('This cluster has no ACLs', 'Everybody who can connect may do everything. To change that, set `security.authorization` to `"acls"`, or start with a secure config.', command('klamm security init'));
}

/** A name without a type is a user's. @param {string} text */
function principalOf(text) {
  return /^(User|Role):/.test(text) ? text : `User:${text}`;
}

/** @param {{ resource_type: string, resource_name: string, is_prefix?: boolean }} it */
function resource(it) {
  return it.resource_type === 'cluster' ? 'cluster' : `${it.resource_type} ${it.resource_name}${it.is_prefix ? '*' : ''}`;
}

export function aclsTab() {
  if (!session().has_acls) return h('div.panel', null, withoutAcls());
  const add = action('Add an ACL', () => openChange({
    title: 'Add an ACL',
    path: '/acl/add',
    fields: [
      { name: 'principal', label: 'User', placeholder: 'ana, or Role:ops', required: true },
      { name: 'permission', label: 'Permission', options: ['allow', 'deny'] },
      { name: 'operation', label: 'Operation', options: [...OPERATIONS, 'all'] },
      { name: 'type', label: 'Resource', options: RESOURCE_TYPES },
      { name: 'name', label: 'Name', placeholder: 'orders, orders-* or *' },
      { name: 'host', label: 'From address', value: '*' },
    ],
    input: (it) => ({
      principal: principalOf(it.principal),
      allows: it.permission === 'allow',
      operation: it.operation,
      resource_type: it.type,
      resource_name: it.name.replace(/(?<=.)\*$/, ''),
      is_prefix: /.\*$/.test(it.name),
      host: it.host,
    }),
    submit: 'Add',
  }), { needs: 'alter', kind: 'primary' });
  const remove = (/** @type {Schemas['Acl']} */ acl) => openChange({ title: 'Remove this ACL', path: '/acl/remove', input: () => acl, submit: 'Remove' });
  const list = (/** @type {Schemas['Acl'][]} */ acls) => table('ACLs', acls, [
    { title: 'Principal', cell: (it) => name(it.principal), kind: 'wide' },
    { title: 'Permission', cell: (it) => (it.allows ? status('good', 'allow') : status('bad', 'deny')) },
    { title: 'Operation', cell: (it) => it.operation },
    { title: 'Resource', cell: (it) => name(resource(it)), kind: 'wide' },
    { title: 'From', cell: (it) => h('span.mono', null, it.host), kind: 'extra' },
    { title: '', cell: (it) => action('Remove', () => remove(it), { needs: 'alter', kind: 'quiet' }), kind: 'number' },
  ], { key: (it) => JSON.stringify(it) });
  const none = empty('No ACLs yet', 'An ACL allows or denies one operation on a resource.', add, command('klamm acl add --user ana read topic orders'));
  return searchableList('Search ACLs', [button('Check access', openQuestion), add], watch('/acls', listing(), 5000), list, none);
}

export function denialsTab() {
  if (!session().has_acls) return h('div.panel', null, withoutAcls());
  const question = (/** @type {Schemas['Denial']} */ it) => [it.principal, it.operation, it.resource_type, it.resource_name];
  const list = (/** @type {Schemas['Denial'][]} */ denials) => table('Denials', denials, [
    { title: 'Principal', cell: (it) => name(it.principal), kind: 'wide' },
    { title: 'Operation', cell: (it) => it.operation },
    { title: 'Resource', cell: (it) => name(resource(it)), kind: 'wide' },
    { title: 'Times', cell: (it) => integer(it.count), kind: 'number' },
  ], { key: (it) => JSON.stringify(question(it)), href: (it) => changed({ open: question(it) }) });
  const none = empty('Nothing was denied', 'The nodes count each denied request from their start.');
  return searchableList('Search denials', button('Check access', openQuestion), watch('/denials', listing(), 3000), list, none);
}

function openQuestion() {
  /** @type {Field[]} */
  const fields = [
    { name: 'principal', label: 'User', required: true },
    { name: 'operation', label: 'Operation', options: OPERATIONS },
    { name: 'type', label: 'Resource', options: RESOURCE_TYPES },
    { name: 'name', label: 'Name' },
  ];
  const values = { principal: session().principal ?? '', operation: OPERATIONS[0], type: RESOURCE_TYPES[0], name: '' };
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    closeDialog();
    go(changed({ open: [principalOf(values.principal), values.operation, values.type, values.name] }));
  };
  openDialog('Check access', () => h('form', { onsubmit },
    h('div.fields', null, fields.map((it) => control(it, values, redraw))),
    h('div.buttons', null, button('Cancel', closeDialog), h('button.primary', null, 'Check'))));
}

export function explanationDrawer() {
  const [principal, operation, type, resourceName = ''] = parameters('open');
  if (!type) return null;
  const question = { principal, operation, resource_type: type, resource_name: resourceName };
  const allow = (/** @type {Schemas['Acl']} */ acl) => openChange({ title: 'Add the missing ACL', path: '/acl/add', input: () => acl, submit: 'Add' });
  return drawer(`May ${principal} ${operation} ${resource(question)}?`, loaded(watch('/explanation', question, 3000), (it) => [
    h('div.callout', { class: it.is_allowed ? 'good' : 'bad' }, it.is_allowed ? status('good', 'Allowed') : status('bad', 'Denied'), h('p', null, line(it.reason))),
    !it.is_enforced && h('p.note', null, 'This cluster doesn’t enforce its ACLs, so the request would succeed either way.'),
    facts([it.acl !== null && ['Decided by', line(it.acl)], it.nearest !== null && ['Nearest ACL', line(it.nearest)], ['Asked from', 'your address']]),
    it.remedy && h('div.buttons', null, action('Allow it', allow.bind(null, it.remedy), { needs: 'alter', kind: 'primary' })),
  ]));
}
