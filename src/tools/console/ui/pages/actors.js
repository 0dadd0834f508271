// The live actors of all nodes: as a map, as the supervision tree of one node, or as a list with the busiest first.

import { watch } from '../api.js';
import { sparkline } from '../chart.js';
import { h, redraw } from '../dom.js';
import { clock, counted, duration, integer, line, rate, rounded } from '../format.js';
import { changed, count, link, parameter } from '../location.js';
import { searchBox, table } from '../table.js';
import { drawer, facts, heading, loaded, name, noMatch, status, tabs } from '../widgets.js';
import { actorsOf, kindName, leavesOf, sum, treeOf } from './actor_tree.js';
import { tracesTab } from './traces.js';

/** @typedef {import('./actor_tree.js').Actor} Actor @typedef {import('./actor_tree.js').Branch} Branch */

const HISTORY_SLOTS = 40;
const DOTS_OF_NODE_MAX = 400;
const DOTS_OF_ROW_MAX = 24;
const BUSIEST_MAX = 100;

/** The rates of each actor and folder since the page was opened. @type {Map<string, number[]>} */
let rates = new Map();
/** The answer that they include. @type {Schemas['Actors'] | undefined} */
let recorded;
/** The branches that the user has opened or closed. @type {Map<string, boolean>} */
const toggled = new Map();

/** @returns {Page} */
export function actorsPage() {
  const tab = parameter('tab');
  const head = [
    heading('Actors', h('span.muted.extra', null, 'Each replica, coordinator and connection has a mailbox, and handles one message at a time.')),
    tabs('tab', [['', 'Supervision tree'], ['busiest', 'Busiest'], ['requests', 'Produce requests']], (it) => link('actors', { tab: it })),
  ];
  if (tab === 'requests') return { title: ['Actors'], section: 'actors', content: [head, tracesTab()] };
  const actors = watch('/actors', { search: parameter('search') }, 1000);
  if (actors.data !== recorded) record(actors.data);
  const open = actors.data?.nodes.flatMap(actorsOf).find((it) => it.id === parameter('open'));
  const content = [head, loaded(actors, tab === 'busiest' ? busiest : supervision)];
  return { title: ['Actors'], section: 'actors', content, drawer: open && details(open) };
}

/** @param {Schemas['Actors'] | undefined} actors */
function record(actors) {
  const before = rates;
  [rates, recorded] = [new Map(), actors];
  const add = (/** @type {Branch} */ it) => {
    rates.set(it.id, [...(before.get(it.id) ?? []), it.rate].slice(-HISTORY_SLOTS));
    it.children.forEach(add);
  };
  actors?.nodes.flatMap(treeOf).forEach(add);
}

/** @param {Schemas['Actors']} actors */
function supervision({ nodes, missing }) {
  const chosen = nodes.find((it) => it.node === count('node')) ?? nodes[0];
  const cards = [...nodes.map((it) => ({ id: it.node, card: nodeCard(it, it === chosen) })), ...missing.map((it) => ({ id: it.node, card: missingCard(it) }))];
  const rows = (chosen ? treeOf(chosen) : []).flatMap((it) => visibleRows(it, 0));
  const tree = table('Supervision tree', rows, [
    { title: `Node ${chosen?.node}`, cell: treeCell, kind: 'wide' },
    { title: 'State', cell: ({ branch }) => (branch.children.length ? dots(leavesOf(branch), DOTS_OF_ROW_MAX, branch.hidden) : branch.actor && state(branch.actor)), kind: 'extra' },
    ...numberColumns((/** @type {{ branch: Branch }} */ it) => it.branch),
  ], { key: (it) => it.branch.id, isSelected: (it) => it.branch.id === parameter('open'), isTree: true });
  return [
    h('div.nodes', null, cards.sort((a, b) => a.id - b.id).map((it) => it.card)),
    h('div.toolbar', null, searchBox('Search actors'), legend()),
    h('div.panel', null, rows.length ? tree : noMatch()),
  ];
}

/** @template Row @param {(row: Row) => { id: string, rate: number, mailbox: number, restarts: number }} of @returns {Column<Row>[]} */
function numberColumns(of) {
  const dimmedZero = (/** @type {number} */ value, /** @type {string} */ tone) => h('span', { class: value ? tone : 'muted' }, rounded(value));
  return [
    { title: 'Activity', cell: (it) => sparkline(rates.get(of(it).id) ?? []), kind: 'extra' },
    { title: 'Messages/s', cell: (it) => dimmedZero(of(it).rate, ''), kind: 'number' },
    { title: 'Mailbox', cell: (it) => dimmedZero(of(it).mailbox, 'attention'), kind: 'number' },
    { title: 'Restarts', cell: (it) => dimmedZero(of(it).restarts, 'alarm'), kind: 'number extra' },
  ];
}

/** @param {Schemas['NodeActors']} node @param {boolean} isChosen */
function nodeCard(node, isChosen) {
  const total = sum(node.kinds, (it) => it.count);
  const actors = treeOf(node).flatMap(leavesOf);
  return h('a.node', { key: node.node, href: changed({ node: node.node }), 'aria-current': isChosen && 'true' },
    h('div.node-head', null, h('b', null, `Node ${node.node}`), h('span.muted', null, `${counted(total, 'actor')}, ${rounded(sum(node.kinds, (it) => it.rate))} messages/s`)),
    dots(actors, DOTS_OF_NODE_MAX, total - actors.length));
}

/** @param {Schemas['MissingNode']} missing */
function missingCard({ node, reason }) {
  return h('div.node.missing', { key: node }, h('div.node-head', null, h('b', null, `Node ${node}`), status('bad', 'no answer')), h('p.muted', null, reason));
}

/** A dot for each actor, which is brighter the more messages it handles. @param {Actor[]} actors @param {number} most @param {number} hidden */
function dots(actors, most, hidden) {
  const more = hidden + Math.max(0, actors.length - most);
  const dot = (/** @type {Actor} */ it) => h('i.dot', {
    key: it.id,
    class: condition(it),
    style: { '--heat': it.rate > 0 ? `${Math.round(Math.min(100, 35 + 26 * Math.log10(1 + it.rate)))}%` : '0%' },
    title: `${kindName(it.kind)} ${line(it.name)}: ${rate(it.rate)}`,
  });
  return h('div.dots', null, actors.slice(0, most).map(dot), more > 0 && h('small', null, `+${integer(more)}`));
}

/** @param {Actor} actor */
function condition({ state: word, mailbox, failed_at: failedAt }) {
  if (['restarting', 'offline'].includes(word) || (failedAt !== null && Date.now() - failedAt < 10_000)) return 'failed';
  return word === 'sleeping' ? 'asleep' : mailbox > 1 ? 'queued' : '';
}

function legend() {
  const entries = [['', '0%', 'Idle'], ['', '100%', 'Busy'], ['queued', '0%', 'Messages waiting'], ['asleep', '0%', 'Asleep'], ['failed', '0%', 'Just failed']];
  return h('div.keys.actions.extra', null, entries.map(([kind, heat, label]) => h('span', null, h('i.dot', { class: kind, style: { '--heat': heat } }), label)));
}

/** @param {Actor} actor */
function state({ state: word }) {
  return status(word === 'running' ? 'good' : word === 'offline' ? 'bad' : word === 'restarting' ? 'warning' : 'idle', word);
}

/** @param {Branch} branch @param {number} depth @returns {{ branch: Branch, depth: number, isOpen: boolean }[]} */
function visibleRows(branch, depth) {
  const hasSelected = branch.children.some((it) => leavesOf(it).some((actor) => actor.id === parameter('open')));
  const isOpen = toggled.get(branch.id) ?? (branch.isOpen || hasSelected || Boolean(parameter('search')));
  return [{ branch, depth, isOpen }, ...(isOpen ? branch.children.flatMap((it) => visibleRows(it, depth + 1)) : [])];
}

/** @param {{ branch: Branch, depth: number, isOpen: boolean }} row */
function treeCell({ branch: { id, label, note, actor, children }, depth, isOpen }) {
  const onclick = () => {
    toggled.set(id, !isOpen);
    redraw();
  };
  const fold = { onclick, 'aria-expanded': String(isOpen), 'aria-label': line(label), 'data-row': !actor };
  return h('div.branch', null,
    Array.from({ length: depth }, () => h('i.twig')),
    children.length ? h('button.fold', fold, !actor && name(label)) : h('i.stub'),
    actor && h('a', { href: changed({ open: id }), 'data-row': true }, name(label)),
    h('small.extra', null, note));
}

/** @param {Schemas['Actors']} actors */
function busiest({ nodes }) {
  const actors = nodes.flatMap(actorsOf).sort((a, b) => b.mailbox - a.mailbox || b.rate - a.rate).slice(0, BUSIEST_MAX);
  const list = table('Busiest actors', actors, [
    { title: 'Actor', cell: (it) => name(it.name), kind: 'wide' },
    { title: 'Kind', cell: (it) => kindName(it.kind), kind: 'extra' },
    { title: 'Node', cell: (it) => it.node, kind: 'number' },
    ...numberColumns((/** @type {Actor} */ it) => it),
  ], { key: (it) => it.id, href: (it) => changed({ open: it.id }), isSelected: (it) => it.id === parameter('open') });
  return [h('div.toolbar', null, searchBox('Search actors'), h('span.muted', null, 'The fullest mailbox comes first: that is where work waits.')), h('div.panel', null, actors.length ? list : noMatch())];
}

/** @param {Actor} actor */
function details(actor) {
  const topic = actor.kind.startsWith('partition_') && /^(.*)-(\d+)$/.exec(actor.name);
  return drawer(actor.name,
    h('div.trend', null, sparkline(rates.get(actor.id) ?? [])),
    facts([
      ['Kind', `${kindName(actor.kind)} on node ${actor.node}`],
      ['State', state(actor)],
      ['Messages', `${rate(actor.rate)}, ${integer(actor.handled)} in all`],
      ['Mailbox', integer(actor.mailbox)],
      ['Started', `${duration(Math.round(actor.age_ms / 1000))} ago`],
      ['Restarts', integer(actor.restarts)],
      topic ? ['Records', h('a', { href: link('topic', { name: topic[1], partition: topic[2] }) }, actor.name)] : false,
    ]),
    actor.detail && [h('h3', null, 'What it reports'), h('pre', null, actor.detail)],
    actor.failed_at !== null && [h('h3', null, 'Last failure', h('small', null, clock(actor.failed_at))), h('pre.trace', null, actor.failure)]);
}
