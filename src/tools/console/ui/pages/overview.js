// The overview: problems first, then traffic, nodes, where the partitions are, and what has happened.

import { watch } from '../api.js';
import { chart } from '../chart.js';
import { openChange } from '../dialog.js';
import { h } from '../dom.js';
import { clock, counted, duration, integer, rate, sizeRate, UNKNOWN } from '../format.js';
import { link } from '../location.js';
import { table } from '../table.js';
import { action, command, empty, heading, loaded, missingNodes, panel, rangeSeconds, rangeSwitch, sentence, session, status } from '../widgets.js';
import { bucketPanel, bucketProblems, watchBucket } from './bucket.js';
import { createTopicButton } from './topics.js';

const EVENTS_SHOWN = 8;

/** @returns {Page} */
export function overviewPage() {
  const cluster = watch('/cluster', undefined, 1000);
  const history = session().rights.includes('describe') ? watch('/history', { seconds: rangeSeconds() }) : null;
  const bucket = watchBucket();
  const content = [
    heading('Overview', null, history && rangeSwitch()),
    loaded(cluster, (it) => [
      (it.problems.length > 0 || !bucket?.data?.problem_count) && health(it),
      bucketProblems(bucket),
      history && loaded(history, (data) => trafficCharts(data, true)),
      nodes(it),
      bucketPanel(bucket),
      h('div.columns', null, placements(it), history?.data && events(history.data.events)),
    ]),
  ];
  return { title: ['Overview'], section: '', content };
}

/** @param {Schemas['Cluster']} cluster */
function health({ problems, nodes, topics, partitions }) {
  if (problems.length === 0) {
    const totals = `${counted(nodes.length, 'node')}, ${counted(topics, 'topic')} and ${counted(partitions, 'partition')}, including internal ones. All replicas are in sync.`;
    return h('div.callout.good', null, status('good', 'Healthy'), h('p', null, totals));
  }
  return problems.map(({ is_outage: isOutage, text, remedy, topics: names }) =>
    h('div.callout', { class: isOutage ? 'bad' : 'warning' },
      status(isOutage ? 'bad' : 'warning', isOutage ? 'Outage' : 'At risk'),
      h('p', null, h('b', null, text), ' ', h('span.muted', null, sentence(remedy)),
        names.map((name, index) => [index ? ', ' : ' See ', h('a', { href: link('topic', { name, tab: 'partitions' }) }, name)]))));
}

/** @param {Schemas['TrafficHistory']} history @param {boolean} hasCpu */
export function trafficCharts({ points, events: marks, missing, partial_nodes: partial }, hasCpu) {
  const common = { times: points.map((it) => it.time), seconds: rangeSeconds(), marks };
  const ids = [...new Set(points.flatMap((it) => Object.keys(it.cores)))].sort((a, b) => Number(a) - Number(b));
  const cores = ids.map((id) => ({ name: `Node ${id}`, values: points.map((it) => it.cores[id] ?? null) }));
  const bytes = [{ name: 'In', values: points.map((it) => it.bytes_in) }, { name: 'Out', values: points.map((it) => it.bytes_out) }];
  return [
    missingNodes(missing),
    h('div.charts', null,
      chart({ ...common, title: 'Records written', format: rate, series: [{ name: 'In', values: points.map((it) => it.records_in) }] }),
      chart({ ...common, title: 'Bytes', format: sizeRate, base: 1024, series: bytes }),
      hasCpu && chart({ ...common, title: 'CPU', format: (it) => `${Math.round(100 * it)} %`, series: cores.slice(0, 5) })),
    partial.length > 0 && h('p.muted', null, `The charts lack any earlier traffic of node${partial.length > 1 ? 's' : ''} ${partial.join(', ')}: a node keeps its history only while it runs.`),
  ];
}

/** @param {Schemas['Cluster']} cluster */
function nodes(cluster) {
  const { quorum, misplaced_leaders: misplaced } = cluster;
  const role = (/** @type {Schemas['Node']} */ node) => {
    const voter = quorum?.voters.find((it) => it.id === node.id);
    if (node.is_controller) return quorum ? `Controller, term ${quorum.term}` : 'Controller';
    if (!quorum) return UNKNOWN;
    return voter ? `Voter${voter.lag ? `, ${integer(voter.lag)} behind` : ''}` : 'Observer';
  };
  const elect = () => openChange({
    title: 'Elect the preferred leaders',
    path: '/cluster/elect',
    warning: `Another node than the preferred one leads ${counted(misplaced, 'partition')}. Clients follow the change by themselves.`,
    input: () => ({}),
    submit: 'Elect',
  });
  return panel('Nodes', misplaced > 0 && action('Elect preferred leaders', elect, { needs: 'alter' }), table('Nodes', cluster.nodes, [
    { title: 'Node', cell: (it) => `Node ${it.id}` },
    { title: 'State', cell: (it) => status(it.state === 'up' ? 'good' : 'bad', it.state) },
    { title: 'Quorum', cell: role, kind: 'extra' },
    { title: 'Address', cell: (it) => h('span.mono.muted', null, it.addresses.kafka ?? Object.values(it.addresses)[0], it.rack && ` in ${it.rack}`), kind: 'wide extra' },
    { title: 'Leaders', cell: (it) => integer(it.leaders), kind: 'number' },
    { title: 'Replicas', cell: (it) => integer(it.replicas), kind: 'number' },
    { title: 'In', cell: (it) => sizeRate(it.traffic?.bytes_in), kind: 'number extra' },
    { title: 'Out', cell: (it) => sizeRate(it.traffic?.bytes_out), kind: 'number extra' },
    { title: 'Disk', cell: (it) => (it.disk_percent === null ? UNKNOWN : `${it.disk_percent} %`), kind: 'number extra' },
    { title: 'Scrubbed', cell: scrubbed, kind: 'number extra' },
  ], { key: (it) => String(it.id), href: (it) => link('actors', { node: it.id }) }));
}

/** @param {Schemas['Node']} node */
function scrubbed({ scrub }) {
  if (!scrub) return UNKNOWN;
  const when = scrub.completed === null ? 'Not yet' : `${duration(Math.max(1, (Date.now() - scrub.completed) / 1000))} ago`;
  return scrub.repaired > 0 ? `${when}, ${counted(scrub.repaired, 'repair')}` : when;
}

/** A grid for each topic, with a row for each node and a column for each partition. @param {Schemas['Cluster']} cluster */
function placements({ placements: all, nodes: brokers }) {
  if (all.length === 0) {
    return panel('Partitions', null, empty('No topics yet', 'Their partitions will appear here, on the nodes that have them.', createTopicButton(), command('klamm topic create orders')));
  }
  const grids = [...new Set(all.map((it) => it.topic))].map((topic) => {
    const partitions = all.filter((it) => it.topic === topic);
    const used = brokers.filter((node) => brokers.length <= 6 || partitions.some((it) => it.replicas.includes(node.id)));
    return h('a.placement', { key: topic, href: link('topic', { name: topic, tab: 'partitions' }) },
      h('span.name', null, topic),
      used.map(({ id }) => h('div', null, h('small', null, id), partitions.map((it) => replica(it, id)))));
  });
  const legend = [['leader', 'Leader'], ['follower', 'In sync'], ['lagging', 'Not in sync']].map(([kind, label]) => h('span', null, h('i.replica', { class: kind }), label));
  return panel('Partitions by node', h('div.keys', null, legend), h('div.placements', null, grids));
}

/** @param {Schemas['Placement']} placement @param {number} node */
function replica({ topic, partition, leader, replicas, in_sync: inSync }, node) {
  if (!replicas.includes(node)) return h('i.replica');
  const [kind, role] = leader === node ? ['leader', 'leads'] : inSync.includes(node) && leader !== null ? ['follower', 'follows'] : ['lagging', 'isn’t in sync in'];
  return h('i.replica', { class: kind, title: `Node ${node} ${role} ${topic}-${partition}` });
}

/** @param {Schemas['Event'][]} all */
function events(all) {
  const tone = (/** @type {string} */ kind) => (kind === 'node_down' || kind === 'failure' ? 'bad' : kind === 'node_up' ? 'good' : 'idle');
  const rows = all.slice(-EVENTS_SHOWN).reverse().map((it) => h('li', null, h('time', null, clock(it.time)), status(tone(it.kind), it.text)));
  return panel('Events', null, rows.length ? h('ul.events', null, rows) : empty('All quiet', 'No node has come or gone, no leader has changed, and no actor has failed in this time.'));
}
