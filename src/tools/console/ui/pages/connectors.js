// What runs continuously: connectors, and the queries of `klamm sql`.

import { watch } from '../api.js';
import { openChange } from '../dialog.js';
import { h } from '../dom.js';
import { integer } from '../format.js';
import { changed, link, parameter } from '../location.js';
import { table } from '../table.js';
import { action, command, drawer, empty, facts, heading, loaded, name, panel, status } from '../widgets.js';
import { createConnectorButton, editConnectorButton } from './connector_form.js';

/** @returns {Page} */
export function connectorsPage() {
  const [connectors, queries] = [watch('/connectors'), watch('/queries', undefined, 3000)];
  const connector = connectors.data?.find((it) => connectorKey(it) === parameter('open'));
  const query = queries.data?.find((it) => queryKey(it) === parameter('open'));
  return {
    title: ['Connectors & queries'],
    section: 'connectors',
    content: [
      heading('Connectors & queries', null, createConnectorButton()),
      panel('Connectors', null, loaded(connectors, connectorTable)),
      panel('Continuous queries', null, loaded(queries, queryTable)),
    ],
    drawer: (connector && connectorDrawer(connector)) ?? (query && queryDrawer(query)),
  };
}

/** @param {Schemas['Connector']} connector */
function connectorKey(connector) {
  return `connector:${connector.name}`;
}

/** @param {Schemas['Query']} query */
function queryKey(query) {
  return `query:${query.owner}:${query.name}`;
}

/** @param {string} word */
function state(word) {
  const lower = word.toLowerCase();
  if (lower === 'running') return status('good', lower);
  return status(lower === 'failed' ? 'bad' : ['paused', 'stopped'].includes(lower) ? 'idle' : 'warning', lower);
}

/** A connector whose task has failed, is restarting or is degraded is shown as that. @param {Schemas['Connector']} connector */
function worst({ status: own, tasks }) {
  const all = [own, ...tasks];
  return all.find((it) => it.state === 'FAILED') ?? all.find((it) => it.state === 'RESTARTING') ?? all.find((part) => part.degraded) ?? own;
}

/** @param {Schemas['ConnectorStatus']} part */
function stateOf(part) {
  return state(part.degraded ? 'degraded' : part.state);
}

/** @param {Schemas['ConnectorStatus']} part */
function problemOf(part) {
  return part.trace ?? (part.degraded ? part.warning?.message : null);
}

/** @param {string | null | undefined} error */
function firstLine(error) {
  return h('span.muted', null, name(error?.split('\n')[0] ?? ''));
}

/** @param {Schemas['Connector'][]} connectors */
function connectorTable(connectors) {
  if (connectors.length === 0) {
    return empty('No connectors yet', 'They move records between topics and files, syslog, HTTP, PostgreSQL or S3.', command('klamm connect apply connector.json'));
  }
  return table('Connectors', connectors, [
    { title: 'Name', cell: (it) => name(it.name), kind: 'wide' },
    { title: 'State', cell: (it) => stateOf(worst(it)) },
    { title: 'Class', cell: (it) => it.config['connector.class']?.split('.').at(-1), kind: 'extra' },
    { title: 'Direction', cell: (it) => it.direction, kind: 'extra' },
    { title: 'Tasks running', cell: (it) => `${it.tasks.filter((task) => task.state === 'RUNNING').length} of ${it.tasks.length}`, kind: 'number' },
    { title: 'Problem', cell: (it) => firstLine(problemOf(worst(it))), kind: 'wide extra' },
  ], { key: connectorKey, href: (it) => changed({ open: connectorKey(it) }), isSelected: (it) => connectorKey(it) === parameter('open') });
}

/** @param {Schemas['Connector']} connector */
function connectorDrawer(connector) {
  const control = (/** @type {string} */ label, /** @type {Schemas['ConnectorAction']} */ verb) => action(label, () => openChange({
    title: `${label} ${connector.name}`,
    path: '/connector/control',
    input: () => ({ name: connector.name, action: verb }),
    submit: label,
  }), { needs: 'alter' });
  const isRunning = !['PAUSED', 'STOPPED'].includes(connector.status.state);
  const described = (/** @type {string} */ title, /** @type {Schemas['ConnectorStatus']} */ it) =>
    [h('h3', null, title, stateOf(it), h('small', null, it.worker_id)), problemOf(it) && h('pre.trace', null, problemOf(it))];
  const remove = action('Delete', () => openChange({
    title: `Delete ${connector.name}`,
    path: '/connector/delete',
    warning: 'Its topics and offsets stay, and so does the replication slot of a PostgreSQL source, which then fills its database’s disk.',
    input: () => ({ name: connector.name }),
    confirm: connector.name,
    submit: 'Delete',
  }), { needs: 'alter' });
  const topics = watch('/connector/topics', { name: connector.name }, 5000).data ?? [];
  return drawer(connector.name,
    h('div.toolbar', null, editConnectorButton(connector), control('Restart', 'restart'), isRunning ? control('Pause', 'pause') : control('Resume', 'resume'), remove),
    described('Connector', connector.status),
    connector.tasks.map((it, index) => described(`Task ${index}`, it)),
    topics.length > 0 && [h('h3', null, 'Topics'), h('p', null, topics.map((topic, index) => [index ? ', ' : '', h('a', { href: link('topic', { name: topic }) }, topic)]))],
    h('h3', null, 'Config'),
    facts(Object.entries(connector.config).map(([key, value]) => [key, h('span.mono', null, value)])));
}

/** @param {Schemas['Query'][]} queries */
function queryTable(queries) {
  if (queries.length === 0) {
    return empty('No continuous queries yet', 'Each keeps a topic up to date with the result of a SELECT.', command('klamm sql "CREATE TABLE totals AS SELECT count(*) AS orders FROM orders"'));
  }
  return table('Queries', queries, [
    { title: 'Name', cell: (it) => name(it.name), kind: 'wide' },
    { title: 'State', cell: (it) => state(it.state) },
    { title: 'Owner', cell: (it) => it.owner, kind: 'extra' },
    { title: 'Workers', cell: (it) => it.workers, kind: 'number extra' },
    { title: 'Lag', cell: (it) => integer(it.lag), kind: 'number' },
    { title: 'Error', cell: (it) => firstLine(it.error), kind: 'wide extra' },
  ], { key: queryKey, href: (it) => changed({ open: queryKey(it) }), isSelected: (it) => queryKey(it) === parameter('open') });
}

/** @param {Schemas['Query']} query */
function queryDrawer(query) {
  const label = { paused: 'Resume', failed: 'Restart' }[query.state] ?? 'Pause';
  const control = () => openChange({
    title: `${label} ${query.name}`,
    path: '/query/control',
    input: () => ({ name: query.name, action: /** @type {Schemas['QueryAction']} */ (label === 'Pause' ? 'pause' : 'resume') }),
    submit: label,
  });
  return drawer(query.name,
    h('div.toolbar', null, query.is_own ? action(label, control) : h('span.muted', null, 'Only its owner can pause or resume it.')),
    facts([
      ['State', state(query.state)],
      ['Result', h('a', { href: link('topic', { name: query.topic }) }, `${query.topic} (${query.kind})`)],
      ['Workers', query.workers],
      ['Lag', integer(query.lag)],
      ['Late records', integer(query.late)],
      ['Dead letters', integer(query.dead_letters)],
    ]),
    query.state === 'no worker' && [h('h3', null, 'Start a worker'), command('klamm sql serve')],
    query.error && [h('h3', null, 'Error'), h('pre.trace', null, query.error)],
    h('h3', null, 'Query'),
    h('pre', null, query.select));
}
