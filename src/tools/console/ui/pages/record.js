// One record in the drawer, and the form that writes one.

import { ApiError, asApiError, get, watch } from '../api.js';
import { assignments, openChange, optionalCount } from '../dialog.js';
import { h } from '../dom.js';
import { integer, line, size, timestamp } from '../format.js';
import { coloured, indented } from '../json.js';
import { parameter } from '../location.js';
import { action, drawer, facts, loaded } from '../widgets.js';
import { reloadRecords } from './record_list.js';

const FORMS = { text: 'text', decoded: 'decoded by its schema or format', base64: 'not UTF-8, so shown as base64' };

/** How the address says that keys and values are decoded. */
export function decoding() {
  return { raw: Boolean(parameter('raw')), key_format: parameter('key_format') || null, value_format: parameter('value_format') || null };
}

/** @param {Schemas['TopicDetails']} topic */
export function recordDrawer(topic) {
  const [, partition, offset] = /^(\d{1,9}):(\d{1,19})$/.exec(parameter('open')) ?? [];
  if (!offset) return null;
  const place = { topic: topic.summary.name, partition: Number(partition), offset, uncommitted: Boolean(parameter('uncommitted')) };
  const record = watch('/record', { ...place, ...decoding() }, 60_000);
  return drawer(`Partition ${partition}, offset ${integer(offset)}`, loaded(record, (it) => [
    facts([['Local time', h('span.mono', null, timestamp(it.timestamp))], ['Timestamp', h('span.mono', null, it.timestamp)]]),
    part('Key', it.interpreted_key ?? it.key, 'The record has no key.'),
    part('Value', it.interpreted_value ?? it.value, 'The record has no value: it is a tombstone.'),
    it.header_count > 0 && [h('h3', null, 'Headers'), facts(it.headers.map(({ name, value }) => [header(name), h('span.mono', null, value ? header(value) : 'none')]))],
    it.header_count > it.headers.length && h('p.note', null, `${integer(it.header_count - it.headers.length)} more headers aren’t shown.`),
    it.interpreted_key && part('Key as written', it.key, ''),
    it.interpreted_value && part('Value as written', it.value, ''),
    h('div.buttons', null, resendButton(topic, watch('/record', { ...place, raw: true }, 60_000).data)),
  ]));
}

/** @param {Schemas['Content']} content */
function header({ form, text, is_cut: isCut }) {
  return `${form === 'base64' ? 'base64: ' : ''}${line(text)}${isCut ? '…' : ''}`;
}

/** @param {string} title @param {Schemas['Content'] | null} content @param {string} absent */
function part(title, content, absent) {
  if (!content) return [h('h3', null, title), h('p.muted', null, absent)];
  const about = `${size(content.size)}, ${FORMS[content.form]}${content.is_cut ? '; only its beginning is shown' : ''}`;
  return [h('h3', null, title, h('small', null, about)), h('pre', null, coloured(indented(content.text)))];
}

/** Writes the same bytes again. @param {Schemas['TopicDetails']} topic @param {Schemas['Record'] | undefined} raw */
function resendButton({ summary: { name }, rights }, raw) {
  if (!raw) return null;
  const parts = [raw.key, raw.value, ...raw.headers.flatMap((it) => [it.name, it.value])];
  const isWhole = raw.headers.length === raw.header_count && !parts.some((it) => it?.is_cut) && raw.headers.every((it) => it.name.form === 'text');
  const bytes = (/** @type {Schemas['Content'] | null} */ it) => it && (it.form === 'base64' ? { base64: it.text } : it.text);
  const resend = () => openChange({
    title: 'Write this record again',
    path: '/record/produce',
    warning: 'The copy has the same key, value and headers, and the current time.',
    fields: [{ name: 'topic', label: 'Topic', value: name, required: true }],
    input: ({ topic }) => ({
      topic,
      partition: topic === name ? raw.partition : null,
      key: bytes(raw.key),
      value: bytes(raw.value),
      headers: raw.headers.map((it) => ({ key: it.name.text, value: bytes(it.value) })),
    }),
    submit: 'Write',
    done: reloadRecords,
  });
  return isWhole && action('Write again', resend, { needs: 'write', on: 'this topic', rights });
}

/** @param {Schemas['TopicDetails']} topic */
export function produceButton({ summary: { name }, rights }) {
  const produce = (/** @type {string[]} */ subjects) => openChange({
    title: `Write a record to ${name}`,
    path: '/record/produce',
    fields: [
      { name: 'key', label: 'Key', placeholder: 'none' },
      { name: 'partition', label: 'Partition', placeholder: 'by the key' },
      { name: 'value', label: 'Value', kind: 'area' },
      { name: 'headers', label: 'Headers', kind: 'area', placeholder: 'name=value', hint: 'One per line.' },
      { name: 'keySchema', label: 'Encode the key with its schema', kind: 'check', value: subjects.includes(`${name}-key`) ? '1' : '' },
      { name: 'valueSchema', label: 'Encode the value with its schema', kind: 'check', value: subjects.includes(`${name}-value`) ? '1' : '' },
      { name: 'tombstone', label: 'No value (tombstone)', kind: 'check' },
    ],
    input: (it) => ({
      topic: name,
      partition: optionalCount(it.partition),
      key: it.key || null,
      value: it.tombstone ? null : it.value,
      headers: assignments(it.headers).map(([key, value]) => ({ key, value })),
      key_schema: Boolean(it.keySchema),
      value_schema: Boolean(it.valueSchema),
    }),
    submit: 'Write',
    done: reloadRecords,
  });
  return action('Write a record', () => subjectsOf(name).then(produce), { needs: 'write', on: 'this topic', rights, kind: 'primary' });
}

/** None if the registry can't tell. @param {string} topic */
async function subjectsOf(topic) {
  const page = await get('/subjects', { search: `${topic}-`, limit: 1000 }).catch(asApiError);
  return page instanceof ApiError ? [] : page.items.map((it) => it.name);
}
