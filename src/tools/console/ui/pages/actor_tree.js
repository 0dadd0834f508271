// Arranges a node's actors as the tree of who starts and restarts whom.

/**
 * An actor, or a folder of them. The numbers include all that is below it.
 * @typedef {{ id: string, label: string, note: string, actor?: Actor, children: Branch[], isOpen: boolean,
 *   rate: number, mailbox: number, restarts: number, hidden: number }} Branch
 * @typedef {Schemas['Actor'] & { id: string, kind: string, node: number }} Actor
 */

/** The names of the kinds, in the singular. @type {Record<string, string>} */
const KINDS = { guardian: 'supervisor', partition_leader: 'leader', partition_follower: 'follower', http_connection: 'HTTP connection' };

/** @param {string} kind */
export function kindName(kind) {
  return KINDS[kind] ?? kind.replaceAll('_', ' ');
}

/** @param {Schemas['NodeActors']} node @returns {Actor[]} */
export function actorsOf({ node, kinds }) {
  // A replica keeps its id when it changes its role.
  const id = (/** @type {string} */ kind, /** @type {string} */ name) => `${node}/${kind.startsWith('partition_') ? 'replica' : kind}/${name}`;
  return kinds.flatMap(({ kind, actors }) => actors.map((it) => ({ ...it, kind, node, id: id(kind, it.name) })));
}

/** @param {Schemas['NodeActors']} node @returns {Branch[]} */
export function treeOf(node) {
  const all = actorsOf(node).sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
  const ofKind = (/** @type {string[]} */ ...kinds) => all.filter((it) => kinds.includes(it.kind));
  const beyondLimit = (/** @type {string[]} */ ...kinds) => sum(node.kinds.filter((it) => kinds.includes(it.kind)), (it) => it.count - it.actors.length);
  const folder = (/** @type {string} */ label, /** @type {Branch[]} */ children, hidden = 0) => branch(`${node.node}/${label}`, label, '', children, undefined, hidden);
  const kindFolder = (/** @type {string} */ label, /** @type {string[]} */ ...kinds) => folder(label, ofKind(...kinds).map((it) => leaf(it)), beyondLimit(...kinds));

  const replicaKinds = ['partition_leader', 'partition_follower'];
  const topics = [...Map.groupBy(ofKind(...replicaKinds), withoutNumber)].map(([topic, replicas]) =>
    branch(`${node.node}/topic/${topic}`, topic, 'topic', replicas.map((it) => leaf(it))));
  const isInternal = (/** @type {Branch} */ it) => Number(it.label.startsWith('_'));
  const supervised = [...ofKind('controller').map((it) => leaf(it)), ...topics.sort((a, b) => isInternal(a) - isInternal(b))];
  const [supervisor] = ofKind('guardian');
  const root = supervisor ? leaf(supervisor, supervised) : folder('supervisor', supervised);
  const tasks = Map.groupBy(ofKind('connector_task'), withoutNumber);
  const connectors = [...new Set([...ofKind('connector').map((it) => it.name), ...tasks.keys()])].map((name) => {
    const [actor, children] = [ofKind('connector').find((it) => it.name === name), (tasks.get(name) ?? []).map((it) => leaf(it))];
    return actor ? leaf(actor, children) : folder(name, children);
  });
  return [
    { ...root, label: 'Supervisor', note: '', isOpen: true, hidden: beyondLimit(...replicaKinds) },
    kindFolder('Connections', 'connection', 'http_connection'),
    kindFolder('Links to other nodes', 'peer_link', 'peer_connection'),
    kindFolder('Group coordinators', 'group_coordinator'),
    kindFolder('Transaction coordinators', 'transaction_coordinator'),
    kindFolder('Queues', 'share_coordinator', 'share_partition'),
    folder('Connectors', connectors, beyondLimit('connector', 'connector_task')),
    kindFolder('Bucket', 'archiver'),
    kindFolder('Services', 'service'),
  ].filter((it) => it.actor || it.children.length > 0);
}

/** The topic of `orders-3`, or the connector of a task. @param {Actor} actor */
function withoutNumber({ name }) {
  return name.replace(/-\d+$/, '');
}

/** @param {Actor} actor @param {Branch[]} children */
function leaf(actor, children = []) {
  return branch(actor.id, actor.name, kindName(actor.kind) === actor.name ? '' : kindName(actor.kind), children, actor);
}

/** @param {string} id @param {string} label @param {string} note @param {Branch[]} children @param {Actor} [actor] @returns {Branch} */
function branch(id, label, note, children, actor, hidden = 0) {
  const total = (/** @type {'rate' | 'mailbox' | 'restarts'} */ field) => (actor?.[field] ?? 0) + sum(children, (it) => it[field]);
  return { id, label, note, actor, children, hidden, isOpen: false, rate: total('rate'), mailbox: total('mailbox'), restarts: total('restarts') };
}

/** @template T @param {T[]} items @param {(item: T) => number} value */
export function sum(items, value) {
  return items.reduce((total, it) => total + value(it), 0);
}

/** The actors in and below a branch. @param {Branch} it @returns {Actor[]} */
export function leavesOf(it) {
  return [...(it.actor ? [it.actor] : []), ...it.children.flatMap(leavesOf)];
}
