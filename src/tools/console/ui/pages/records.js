// The tab with a topic's records: filters, the list, and its export.

import { ApiError, asApiError, post } from '../api.js';
import { control, equivalent, errorBox, isOpen, openDialog, closeDialog } from '../dialog.js';
import { h, redraw, valueOf } from '../dom.js';
import { counted, integer, line, size, timestamp, withTimeZone } from '../format.js';
import { coloured } from '../json.js';
import { changed, count, go, parameter, parameters, replace } from '../location.js';
import { table } from '../table.js';
import { button, command, empty, failure, status, toast, toggle } from '../widgets.js';
import { decoding, produceButton } from './record.js';
import { recordList, reloadRecords, transactionPlaces } from './record_list.js';

/** What fits in a row. */
const PREVIEW_LENGTH = 240;
/** An export is held in the browser's memory. */
const EXPORT_LENGTH_MAX = 256 << 20;
const FORMATS = ['string', 'short', 'integer', 'long', 'float', 'double', 'boolean', 'uuid', 'messagepack', 'hex'];

/** @typedef {{ path: '/records/export' | '/records/csv', extension: string, type: string, head: string, newline: string, about: string }} FileFormat */

/** @type {Record<string, FileFormat>} */
const FILE_FORMATS = {
  'JSON Lines': {
    path: '/records/export', extension: 'jsonl', type: 'application/jsonl', head: '', newline: '\n',
    about: '`klamm produce --input json` reads them back; with Raw and no format, byte for byte.',
  },
  // Excel needs the byte order mark to recognise UTF-8.
  CSV: {
    path: '/records/csv', extension: 'csv', type: 'text/csv', head: '\ufeffpartition,offset,timestamp,key,value,headers\r\n', newline: '\r\n',
    about: 'For spreadsheets. Text that they would take for a formula gets an apostrophe, so this isn’t an exact copy.',
  },
};

/** @param {Schemas['TopicDetails']} topic */
export function recordsTab(topic) {
  const isLive = Boolean(parameter('live'));
  const from = isLive ? '' : parameter('from');
  const selection = {
    topic: topic.summary.name,
    partition: parameter('partition') ? count('partition') : null,
    from: withTimeZone(from) || null,
    until: (!isLive && withTimeZone(parameter('until'))) || null,
    oldest_first: Boolean(from),
    filters: parameters('filter'),
    ...decoding(),
    uncommitted: Boolean(parameter('uncommitted')),
  };
  if (!topic.rights.includes('read')) return empty('You don’t have access to this', 'This needs the right to read this topic.');
  const list = recordList(selection, isLive);
  return [toolbar(topic, list, isLive), filterChips(), results(topic, list, isLive)];
}

/** @param {Schemas['TopicDetails']} topic @param {import('./record_list.js').RecordList} list @param {boolean} isLive */
function toolbar(topic, list, isLive) {
  const onsubmit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    const input = /** @type {HTMLInputElement} */ (/** @type {HTMLFormElement} */ (event.target).elements[0]);
    reloadRecords();
    go(changed({ filter: [...new Set([...parameters('filter'), input.value.trim()])], open: null }));
    input.value = '';
  };
  const bound = (/** @type {string} */ name, /** @type {string} */ label) => h('input.bound', {
    // The key replaces the field when the address changes. With `value`, each redraw would undo the typing.
    key: name + parameter(name),
    'aria-label': label,
    placeholder: label,
    title: 'An offset, an age such as 15m, or a time such as 2026-01-31 12:00',
    defaultValue: parameter(name),
    disabled: isLive,
    onchange: (/** @type {Event} */ event) => replace({ [name]: valueOf(event).trim() }),
  });
  const numbers = Array.from({ length: Math.min(topic.summary.partitions, 1000) }, (_, index) => String(index));
  const choices = [...new Set([...numbers, parameter('partition')])].filter(Boolean);
  return h('div.toolbar', null,
    h('form.filter', { onsubmit }, h('input.search', { 'aria-label': 'Filter', placeholder: 'Filter: any text, key=42 or value.city~Ber', 'data-filter': true, spellcheck: 'false' })),
    h('select', { 'aria-label': 'Partition', value: parameter('partition'), oninput: (/** @type {Event} */ event) => replace({ partition: valueOf(event) }) },
      h('option', { value: '' }, 'All partitions'), choices.map((it) => h('option', { value: it }, `Partition ${it}`))),
    bound('from', 'From'),
    bound('until', 'Until'),
    formatChoice('key_format', 'Key'),
    formatChoice('value_format', 'Value'),
    toggle('live', 'Live'),
    toggle('raw', 'Raw'),
    button('Export', () => openExport(list)));
}

/** @param {string} name @param {string} part */
function formatChoice(name, part) {
  return h('select', { 'aria-label': `${part} format`, value: parameter(name), oninput: (/** @type {Event} */ event) => replace({ [name]: valueOf(event) }) },
    h('option', { value: '' }, `${part}: automatic`), FORMATS.map((it) => h('option', { value: it }, `${part}: ${it}`)));
}

function filterChips() {
  const filters = parameters('filter');
  const chip = (/** @type {string} */ filter) =>
    h('a.chip', { href: changed({ filter: filters.filter((it) => it !== filter) }), title: 'Remove this filter' }, line(filter), h('span', { 'aria-hidden': 'true' }, '×'));
  return filters.length > 0 && h('div.chips', null, filters.map(chip));
}

/** @param {Schemas['TopicDetails']} topic @param {import('./record_list.js').RecordList} list @param {boolean} isLive */
function results(topic, list, isLive) {
  const { found, error, records } = list;
  if (!found) return h('div.panel', null, error ? failure(error) : h('div.loading', { role: 'status' }, 'Searching…'));
  const key = (/** @type {Schemas['Record']} */ it) => `${it.partition}:${it.offset}`;
  const rows = table('Records', records, [
    { title: 'Time', cell: (it) => timeCell(timestamp(it.timestamp)) },
    { title: 'Partition', cell: (it) => it.partition, kind: 'number extra' },
    { title: 'Offset', cell: (it) => integer(it.offset), kind: 'number extra' },
    { title: 'Key', cell: (it) => h('span.record-key', null, preview(it.interpreted_key ?? it.key, 'none')) },
    { title: 'Value', cell: (it) => preview(it.interpreted_value ?? it.value, 'tombstone'), kind: 'wide' },
  ], { key, href: (it) => changed({ open: key(it) }), isSelected: (it) => key(it) === parameter('open') });
  const searched = parameters('filter').length > 0 && `Searched ${counted(list.scannedRecords, 'record')} (${size(list.scannedBytes)} read)${found.cursor ? ' so far' : ''}.`;
  const live = list.isSkipping ? 'Live. More records arrive than are shown.' : 'Live. It pauses under the pointer.';
  return [
    [...new Set([...list.notes, ...list.liveNotes])].map((it) => h('p.note', null, it)),
    transactionsNote(list),
    errorBox(error),
    h('div.panel.records', null, records.length ? rows : nothingFound(topic, list, isLive)),
    h('div.pager', null, isLive ? status('good', live) : [
      h('span.muted', null, searched),
      found.cursor && h('button', { disabled: list.isLoading, onclick: () => list.loadMore() }, searched ? 'Search further' : 'Load more'),
    ]),
  ];
}

/** @param {Schemas['TopicDetails']} topic @param {import('./record_list.js').RecordList} list @param {boolean} isLive */
function nothingFound(topic, { selection, found }, isLive) {
  if (isLive) return empty('Waiting for records', 'New records that pass the filters appear here.');
  if (!selection.filters?.length && !selection.from && !selection.until && selection.partition === null) {
    return empty('No records yet', 'This topic has no committed records.', produceButton(topic), command(`echo hello | klamm produce ${selection.topic}`));
  }
  if (!selection.filters?.length) return empty('No records here', `This range has no committed records.${selection.until ? ' If timestamps are out of order, use a filter such as `timestamp<2026-01-31T12:00:00Z`.' : ''}`);
  const syntax = 'A filter is any text, or `key`, `value`, `value.some.path` or `header.name` with `=` (equals), `~` (contains), `=~` (regular expression), `<` or `>`. Join comparisons with `and` or `or`.';
  return empty(found?.cursor ? 'No match so far' : 'No record matches', syntax);
}

/** @param {import('./record_list.js').RecordList} list */
function transactionsNote({ selection, openTransactions }) {
  if (selection.uncommitted) {
    return h('p.note', null, 'This includes open and aborted transactions. ', h('a', { href: changed({ uncommitted: null }) }, 'Show only committed records'));
  }
  return openTransactions.length > 0 && h('p.note', null, stopsAt(openTransactions), ' ', h('a', { href: changed({ uncommitted: '1' }) }, 'Show uncommitted records'));
}

/** @param {string[]} places */
function stopsAt([first, ...others]) {
  return `Reading stops at an open transaction, at ${first}${others.length ? ` and in ${counted(others.length, 'other partition')}` : ''}.`;
}

/** @param {Schemas['Content'] | null} content @param {string} absent */
function preview(content, absent) {
  if (!content) return h('span.tag', null, absent);
  const text = line(content.text.slice(0, PREVIEW_LENGTH));
  return h('span.mono.name', null, content.form === 'base64' ? [h('span.tag', null, 'base64'), text] : coloured(text));
}

/** @param {import('./record_list.js').RecordList} list */
function openExport({ selection, found, openTransactions }) {
  /** @type {{ count: number | null, error: ApiError | null }} */
  const state = { count: null, error: null };
  const chosen = { format: 'JSON Lines' };
  const start = async () => {
    const format = FILE_FORMATS[chosen.format];
    Object.assign(state, { count: 0, error: null });
    const lines = await exportLines(format, selection, (count) => (state.count = count), () => isOpen(view)).catch(asApiError);
    if (!isOpen(view)) return;
    if (lines instanceof ApiError) Object.assign(state, { count: null, error: lines });
    else download(`${selection.topic}.${format.extension}`, new Blob(lines, { type: format.type }));
    redraw();
  };
  const view = () => [
    h('p', null, 'All records that pass the filters.'),
    h('div.fields', null, control({ name: 'format', label: 'Format', options: Object.keys(FILE_FORMATS), hint: FILE_FORMATS[chosen.format].about }, chosen, redraw)),
    openTransactions.length > 0 && h('p.note', null, stopsAt(openTransactions)),
    errorBox(state.error),
    found && chosen.format !== 'CSV' && equivalent(`${found.command} > ${selection.topic}.jsonl`),
    h('div.buttons', null, button('Cancel', closeDialog),
      h('button.primary', { onclick: start, disabled: state.count !== null }, state.count === null ? 'Download' : `${counted(state.count, 'record')}…`)),
  ];
  openDialog('Export records', view);
}

/**
 * It fails instead of returning a part.
 * @param {FileFormat} format @param {Input<'/records/export'>} selection @param {(count: number) => void} progress @param {() => boolean} isWanted
 */
async function exportLines({ path, head, newline }, selection, progress, isWanted) {
  const pages = [head];
  let [count, length] = [0, 0];
  /** @type {Schemas['Cursor'] | null} */
  let cursor = null;
  do {
    if (!isWanted()) throw new ApiError(0, 'The export was cancelled.');
    /** @type {Output<'/records/export'>} */
    const page = await post(path, { ...selection, cursor });
    if (!page.is_complete) throw new ApiError(503, page.notes.join(' '));
    if (!cursor && page.open_transactions.length) toast(stopsAt(transactionPlaces(page)));
    pages.push(page.records.map((it) => it + newline).join(''));
    [cursor, count, length] = [page.cursor, count + page.records.length, length + pages[pages.length - 1].length];
    if (length > EXPORT_LENGTH_MAX) throw new ApiError(413, `The export is larger than ${size(EXPORT_LENGTH_MAX)}. Use klamm consume instead.`);
    progress(count);
    redraw();
  } while (cursor);
  return pages;
}

/** @param {string} name @param {Blob} content */
function download(name, content) {
  const href = URL.createObjectURL(content);
  Object.assign(document.createElement('a'), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
  closeDialog();
}

/** A narrow screen leaves out the date. @param {string} text */
function timeCell(text) {
  const split = text.indexOf(' ') + 1;
  return h('span.mono', null, h('span.extra', null, text.slice(0, split)), text.slice(split));
}
