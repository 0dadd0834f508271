// The schema registry: its subjects, and the differences between a subject's versions.

import { watch } from '../api.js';
import { openChange } from '../dialog.js';
import { diff } from '../diff.js';
import { h, valueOf } from '../dom.js';
import { integer, UNKNOWN } from '../format.js';
import { indented } from '../json.js';
import { changed, count, go, link, parameter, replace } from '../location.js';
import { listing, searchableList, table } from '../table.js';
import { action, command, empty, facts, figures, heading, loaded, name, panel } from '../widgets.js';

/** @returns {Page} */
export function schemasPage() {
  const subjects = watch('/subjects', listing(), 5000);
  const register = action('Register a schema', () => openRegistration(''), { kind: 'primary' });
  const none = empty('No schemas yet', 'Producers register them, and the console then shows their records as JSON.', register, command('klamm schema register orders-value order.avsc'));
  const list = (/** @type {Schemas['SubjectSummary'][]} */ rows) => table('Subjects', rows, [
    { title: 'Subject', cell: (it) => name(it.name), kind: 'wide' },
    { title: 'Format', cell: (it) => it.format },
    { title: 'Version', cell: (it) => it.version, kind: 'number' },
    { title: 'Id', cell: (it) => it.id, kind: 'number extra' },
  ], { key: (it) => it.name, href: (it) => link('subject', { name: it.name }) });
  const content = [
    heading('Schemas', subjects.data && h('span.count', null, integer(subjects.data.total)), register),
    searchableList('Search subjects', null, subjects, list, none),
  ];
  return { title: ['Schemas'], section: 'schemas', content };
}

/** @returns {Page} */
export function subjectPage() {
  const subject = parameter('name');
  const content = loaded(watch('/subject', { name: subject }, 10_000), ({ versions, compatibility }) => {
    const latest = versions[versions.length - 1];
    const shown = versions.find((it) => it.version === count('version')) ?? latest;
    const base = parameter('base') ? versions.find((it) => it.version === count('base')) : versions[versions.indexOf(shown) - 1];
    return [
      heading(subject, null, [
        action('Register a new version', () => openRegistration(subject, latest), { kind: 'primary' }),
        versions.length > 1 && action(`Delete version ${shown.version}`, () => openDeletion(subject, shown.version)),
        compatibility && action('Set compatibility', () => openCompatibility(subject, compatibility)),
        action('Delete subject', () => openDeletion(subject)),
      ]),
      figures([['Format', shown.format], ['Latest version', latest.version], ['Compatibility', compatibility ?? UNKNOWN]]),
      h('div.columns.narrow-first', null,
        panel('Versions', null, table('Versions', versions.toReversed(), [
          { title: 'Version', cell: (it) => `Version ${it.version}`, kind: 'wide' },
          { title: 'Id', cell: (it) => it.id, kind: 'number' },
        ], { key: (it) => String(it.version), href: (it) => changed({ version: it.version, base: null }), isSelected: (it) => it === shown })),
        panel(`Version ${shown.version}`, baseChoice(versions.filter((it) => it !== shown), base), differences(base ?? shown, shown))),
    ];
  });
  return { title: ['Schemas', subject], section: 'schemas', content };
}

/** @param {Schemas['Version'][]} others @param {Schemas['Version'] | undefined} base */
function baseChoice(others, base) {
  const oninput = (/** @type {Event} */ event) => replace({ base: valueOf(event) });
  return others.length > 0 && h('select', { 'aria-label': 'Compare with', value: String(base?.version ?? 'none'), oninput },
    h('option', { value: 'none' }, 'No comparison'),
    others.map((it) => h('option', { value: String(it.version) }, `Compared with version ${it.version}`)));
}

/** @param {Schemas['Version']} before @param {Schemas['Version']} after */
function differences(before, after) {
  const tags = { ' ': 'div', '+': 'ins', '-': 'del' };
  const lines = diff(indented(before.schema), indented(after.schema));
  const references = after.references.map(({ name: used, subject, version }) =>
    /** @type {[string, Child]} */ ([used, h('a', { href: link('subject', { name: subject, version }) }, `${subject}, version ${version}`)]));
  return [h('pre.diff', null, lines.map(({ mark, text }) => h(tags[mark], null, `${mark} ${text}`))), references.length > 0 && h('div.padded', null, facts(references))];
}

/** @param {string} subject @param {Schemas['Version']} [latest] */
function openRegistration(subject, latest) {
  openChange({
    title: 'Register a schema',
    path: '/subject/register',
    fields: [
      { name: 'name', label: 'Subject', value: subject, placeholder: 'orders-value', required: true },
      { name: 'format', label: 'Format', options: ['AVRO', 'JSON', 'PROTOBUF'], value: latest?.format },
      { name: 'schema', label: 'Schema', kind: 'area', value: indented(latest?.schema ?? ''), required: true, hint: 'Its compatibility is checked as you type.' },
    ],
    input: (it) => ({ name: it.name, format: it.format, schema: it.schema, references: latest?.references ?? [] }),
    submit: 'Register',
    done: (it) => go(link('subject', { name: it.name })),
  });
}

/** @param {string} subject @param {string} level */
function openCompatibility(subject, level) {
  const options = ['NONE', ...['BACKWARD', 'FORWARD', 'FULL'].flatMap((kind) => [kind, `${kind}_TRANSITIVE`])];
  const hint = 'BACKWARD: a new version can read the records of the previous one. FORWARD: the reverse. FULL: both. TRANSITIVE: of all earlier versions.';
  openChange({
    title: `Set the compatibility of ${subject}`,
    path: '/subject/compatibility',
    fields: [{ name: 'level', label: 'Level', options, value: level, hint }],
    input: (form) => ({ name: subject, level: form.level }),
    submit: 'Save',
  });
}

/** @param {string} subject @param {number} [version] By default all. */
function openDeletion(subject, version) {
  openChange({
    title: version ? `Delete version ${version} of ${subject}` : `Delete ${subject}`,
    path: '/subject/delete',
    warning: `Producers can no longer look up ${version ? 'this version' : 'any of its versions'}. Existing records can still be decoded.`,
    input: () => ({ name: subject, version }),
    confirm: subject,
    submit: 'Delete',
    done: () => go(version ? link('subject', { name: subject }) : link('schemas')),
  });
}
