// The clients that send their metrics to the nodes, and the latest values of one.

import { watch } from '../api.js';
import { h } from '../dom.js';
import { clock, integer } from '../format.js';
import { link, parameter } from '../location.js';
import { searchBox, table } from '../table.js';
import { command, empty, facts, heading, loaded, missingNodes, name, noMatch, panel, status } from '../widgets.js';

/** @typedef {Schemas['ReportingClient']} Client */

const SUBSCRIBE = "klamm config set --client-metrics all 'metrics=*' interval.ms=15s";

/** @returns {Page} */
export function clientsPage() {
  const [instance, principal] = [parameter('instance'), parameter('principal')];
  const body = loaded(watch('/clients', { instance }), ({ clients, missing }) => {
    const selected = clients.find((it) => it.instance === instance && it.principal === principal);
    return [missingNodes(missing), selected ? [about(selected), values(selected)] : list(clients)];
  });
  return { title: ['Clients'], section: 'clients', content: [heading('Clients'), body] };
}

/** @param {string} text */
function matches(text) {
  return text.toLowerCase().includes(parameter('search').toLowerCase());
}

/** @param {Client[]} clients */
function list(clients) {
  if (clients.length === 0) {
    const reason = 'Clients send the metrics that you subscribe to. Running ones notice a subscription within five minutes.';
    return h('div.panel', null, empty('No client metrics yet', reason, command(SUBSCRIBE)));
  }
  const rows = clients.filter((it) => matches(`${it.client_id} ${it.principal} ${it.software} ${it.instance}`));
  return panel('Reporting clients', searchBox('Search clients'), rows.length === 0 ? noMatch() : table('Clients', rows, [
    { title: 'Client', cell: (it) => name(it.client_id || it.instance), kind: 'wide' },
    { title: 'Instance', cell: (it) => h('span.mono', null, it.instance), kind: 'extra' },
    { title: 'User', cell: (it) => name(it.principal), kind: 'extra' },
    { title: 'Library', cell: (it) => name(it.software), kind: 'extra' },
    { title: 'Node', cell: (it) => it.node, kind: 'number extra' },
    { title: 'Last report', cell: (it) => clock(it.time), kind: 'number' },
  ], { key: (it) => it.instance + it.principal, href: ({ instance, principal }) => link('clients', { instance, principal }) }));
}

/** @param {Client} client */
function about({ client_id: id, instance, principal, software, node }) {
  return facts([['Client', name(id)], ['Instance', instance], ['User', name(principal)], ['Library', name(software)], ['Reports to', `node ${node}`]]);
}

/** @param {Schemas['ClientValue']} value */
function labels(value) {
  return Object.entries(value.labels).map((it) => it.join('=')).join(', ');
}

/** @param {Client} client */
function values(client) {
  const key = (/** @type {Schemas['ClientValue']} */ it) => `${it.name} ${labels(it)}`;
  const rows = client.values.filter((it) => matches(key(it)));
  const actions = [client.dropped > 0 && status('warning', `${integer(client.dropped)} dropped`), searchBox('Search metrics')];
  return panel(`Metrics at ${clock(client.time)}`, actions, rows.length === 0 ? noMatch() : table('Metrics', rows, [
    { title: 'Metric', cell: (it) => name(it.name.replace('kafka_client_', '')), kind: 'wide' },
    { title: 'Labels', cell: (it) => name(labels(it)), kind: 'wide' },
    { title: 'Value', cell: (it) => it.value.toLocaleString('en'), kind: 'number' },
  ], { key }));
}
