// Users, ACLs, quotas and denials.

import { watch } from '../api.js';
import { openChange } from '../dialog.js';
import { link, parameter } from '../location.js';
import { listing, searchableList, table } from '../table.js';
import { action, command, empty, heading, name, tabs } from '../widgets.js';
import { aclsTab, denialsTab, explanationDrawer } from './acls.js';

const QUOTA_KINDS = ['produce', 'consume', 'request-time', 'partition-changes', 'connections'];

/** @type {[string, string, () => Child][]} */
const TABS = [['', 'Users', usersTab], ['acls', 'ACLs', aclsTab], ['quotas', 'Quotas', quotasTab], ['denials', 'Denials', denialsTab]];

/** @returns {Page} */
export function accessPage() {
  const [, , view] = TABS.find(([it]) => it === parameter('tab')) ?? TABS[0];
  const content = [heading('Access'), tabs('tab', TABS.map(([value, label]) => [value, label]), (tab) => link('access', { tab })), view()];
  return { title: ['Access'], section: 'access', content, drawer: explanationDrawer() };
}

function usersTab() {
  const create = action('Create a user', () => openChange({
    title: 'Create a user',
    path: '/user/create',
    fields: [{ name: 'name', label: 'Name', required: true }, { name: 'password', label: 'Password', kind: 'password', required: true }],
    input: (it) => ({ name: it.name, password: it.password }),
    submit: 'Create',
  }), { needs: 'alter', kind: 'primary' });
  const remove = (/** @type {string} */ user) => openChange({
    title: `Delete ${user}`,
    path: '/user/delete',
    warning: 'This ends the user’s logins, and removes its role memberships and the ACLs that allow it something.',
    input: () => ({ name: user }),
    confirm: user,
    submit: 'Delete',
  });
  const list = (/** @type {Schemas['User'][]} */ users) => table('Users', users, [
    { title: 'Name', cell: (it) => name(it.name), kind: 'wide' },
    { title: 'Logs in with', cell: (it) => (it.has_password ? 'a password' : 'a certificate or token'), kind: 'extra' },
    { title: 'Roles', cell: (it) => name(it.roles.join(', ')), kind: 'wide' },
    { title: '', cell: (it) => it.has_password && action('Delete', () => remove(it.name), { needs: 'alter', kind: 'quiet' }), kind: 'number' },
  ], { key: (it) => it.name, href: (it) => link('access', { tab: 'acls', search: `User:${it.name}` }) });
  const none = empty('No users yet', 'A user logs in with a password, on the listeners that accept one.', create, command('klamm user create ana --consume orders --group billing'));
  return searchableList('Search users', create, watch('/users', listing(), 5000), list, none);
}

function quotasTab() {
  const set = action('Set a quota', () => openChange({
    title: 'Set a quota',
    path: '/quota/set',
    fields: [
      { name: 'of', label: 'For a', options: ['user', 'client-id', 'ip'] },
      { name: 'name', label: 'Name', placeholder: 'the default for all' },
      { name: 'kind', label: 'On', options: QUOTA_KINDS },
      { name: 'limit', label: 'Limit', placeholder: '10MiB', required: true, hint: 'Per second and node.' },
    ],
    input: (it) => ({ whom: { [it.of]: it.name || null }, kind: it.kind, limit: it.limit }),
    submit: 'Set',
  }), { needs: 'alter-configs', kind: 'primary' });
  const whom = (/** @type {Schemas['Quota']} */ quota) =>
    Object.entries(quota.whom).map(([part, it]) => (it === null ? `default ${part}` : `${part} ${it}`)).join(', ');
  const remove = (/** @type {Schemas['Quota']} */ quota) => openChange({
    title: `Remove a quota of ${whom(quota)}`,
    path: '/quota/set',
    input: () => ({ whom: quota.whom, kind: quota.kind, limit: null }),
    submit: 'Remove',
  });
  const list = (/** @type {Schemas['Quota'][]} */ quotas) => table('Quotas', quotas, [
    { title: 'For', cell: (it) => name(whom(it)), kind: 'wide' },
    { title: 'On', cell: (it) => it.kind },
    { title: 'Limit', cell: (it) => it.limit, kind: 'number' },
    { title: '', cell: (it) => action('Remove', () => remove(it), { needs: 'alter-configs', kind: 'quiet' }), kind: 'number' },
  ], { key: (it) => `${whom(it)} ${it.kind}` });
  const none = empty('No quotas yet', 'A quota keeps one user or client from slowing down the others.', set, command('klamm quota set --default-user --produce 10MiB'));
  return searchableList('Search quotas', set, watch('/quotas', listing(), 5000), list, none);
}
