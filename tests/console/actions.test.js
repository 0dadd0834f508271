// Everyday changes: connectors, broker settings, one partition's offset, emptying a topic, deleting schemas, and CSV.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import http from 'node:http';
import { test } from 'node:test';

import { assertAccessible, follow, openConsole, press, see, submit } from './browser.js';
import { eventually, startCluster, startNode } from './nodes.js';

async function assertRefused(node, path, body, status, message) {
  const answer = await node.request(`/api/v1${path}`, { body });
  assert.equal(answer.status, status, JSON.stringify(answer.body));
  assert.match(answer.body.message, message);
}

/** Submits the dialog once it shows its command, which moves the buttons. */
async function attempt(page, label) {
  await page.locator('dialog .command').waitFor();
  await press(page.getByRole('dialog'), label);
}

test('a connector is created and edited, with errors at their keys, and keeps its hidden password', async (t) => {
  const node = await startNode(t);
  const received = new Set();
  const server = http.createServer((request, response) => {
    received.add(`${request.method} ${request.headers.authorization}`);
    response.end();
  }).listen(0, '127.0.0.1');
  t.after(() => server.close());
  await once(server, 'listening');
  const url = `http://127.0.0.1:${server.address().port}/`;
  const delivers = (expected) => eventually(async () => {
    await node.run('echo 1 | klamm produce t');
    assert.ok(received.has(expected), [...received].join());
  });
  await node.run('klamm topic create t');
  const page = await openConsole(t, node, 'connectors');
  const [dialog, name] = [page.getByRole('dialog'), '<b>hook/..'];
  const field = (key) => dialog.locator(`[name="key-${key}"]`);
  const fault = (key) => field(key).locator('..').getByRole('alert').textContent();

  await press(page, 'Create a connector');
  await assertAccessible(page);
  await dialog.getByRole('button', { name: /HttpSink/ }).click();
  await dialog.locator('[name=name]').fill(name);
  await field('topics').fill('t');
  await dialog.locator('[name=others]').fill('max.retries=many');
  await attempt(page, 'Create');
  assert.match(await fault('http.api.url'), /required/);
  assert.match(await fault('max.retries'), /number|integer/);
  assert.equal(await page.locator(':focus').getAttribute('name'), 'key-http.api.url');
  await assertAccessible(page);
  await dialog.getByRole('button', { name: /^Show \d+ more/ }).click();
  const others = 'value.converter=org.apache.kafka.connect.storage.StringConverter\nmax.retries=many';
  await submit(page, { 'key-http.api.url': url, 'key-auth.type': 'BEARER', 'key-bearer.token': 'secret-1', 'key-max.retries': '3', others });
  await delivers('POST Bearer secret-1');

  await follow(page, name);
  await press(page, 'Edit');
  assert.equal(await field('bearer.token').inputValue(), '');
  await field('http.api.url').fill(`${url}elsewhere`);
  await attempt(page, 'Save');
  assert.match(await fault('bearer.token'), /send the password again/);
  await assertAccessible(page);
  await node.api('/connector/alter', { name, config: { 'retry.backoff.ms': '7' } });
  await submit(page, { 'key-http.api.url': url, 'key-max.retries': '', others: 'request.method=PUT' });
  await delivers('PUT Bearer secret-1');
  const [{ config }] = await node.api('/connectors');
  assert.deepEqual([config['bearer.token'], config['max.retries'], config['retry.backoff.ms']], ['[hidden]', undefined, '7']);

  await assertRefused(node, '/connector/create', { name, config: { ...config, 'bearer.token': 'other' } }, 409, /already exists/);
  await assertRefused(node, '/connector/alter', { name, config: { 'bearer.token': '[hidden]x' } }, 400, /^bearer.token: /);
  await assertRefused(node, '/connector/alter', { name: 'missing', config: {} }, 404, /not found/);
  assert.doesNotMatch(JSON.stringify(await node.api('/connector/alter', { name, config: { 'bearer.token': 'secret-2' } })), /secret/);
  await delivers('PUT Bearer secret-2');
});

test('broker settings are changed and reverted, for all nodes and for one', async (t) => {
  const node = await startNode(t);
  const page = await openConsole(t, node, 'settings');
  const row = (rest) => page.getByRole('row', { name: new RegExp(`^log.segment.bytes ${rest}`) });
  await press(row(''), 'Change');
  assert.equal(await submit(page, { value: '64MiB' }, '64MiB'), 'klamm config set log.segment.bytes=64MiB');
  await page.getByLabel('Node').selectOption('Node 1');
  await press(row('64MiB cluster'), 'Change');
  await submit(page, { value: '32MiB' }, '32MiB --broker 1');
  await row('32MiB node').waitFor();
  await page.getByLabel('Node').selectOption('All nodes');
  await follow(row('64MiB cluster, except on'), 'node 1');
  await press(row('32MiB node'), 'Revert');
  await assertAccessible(page);
  assert.equal(await submit(page), 'klamm config reset log.segment.bytes --broker 1');
  await row('64MiB cluster').waitFor();
  await page.getByLabel('Node').selectOption('All nodes');
  await press(row('64MiB cluster'), 'Revert');
  await submit(page);
  await row('\\S+ (default|config file)').waitFor();

  await press(page.getByRole('row', { name: /^log.retention.ms/ }), 'Change');
  await see(page, 'This may delete records');
  await assertAccessible(page);
  await submit(page, { value: '1h', confirm: 'log.retention.ms' }, '1h --force');
  await page.getByRole('row', { name: /^log.retention.ms 1h cluster/ }).waitFor();
  await assertRefused(node, '/settings/alter', { node: 1, settings: { 'log.retention.ms': '2h' } }, 400, /all brokers together/);
  await assertRefused(node, '/settings?node=9', undefined, 404, /no node 9/);
});

test("one partition's offset is reset", async (t) => {
  const node = await startNode(t);
  await node.run('klamm topic create t -p 2; for it in 0 1; do seq 5 | klamm produce t -p $it; done; klamm group reset g -t t --to-latest --execute');
  const page = await openConsole(t, node, 'group?name=g');
  const dialog = page.getByRole('dialog');
  await press(page, 'Reset offsets');
  await dialog.locator('[name=partition]').fill('0');
  await see(dialog, 'A partition needs a topic');
  await dialog.locator('[name=topic]').selectOption('t');
  await dialog.locator('[name=to]').fill('2');
  await see(dialog, 'reads 3 again');
  await see(dialog.locator('.command'), 't:0');
  await assertAccessible(page);
  await press(dialog, 'Reset');
  await dialog.waitFor({ state: 'detached' });
  assert.deepEqual((await node.api('/group?name=g')).partitions.items.map((it) => it.committed), ['2', '5']);
  await assertRefused(node, '/group/reset', { name: 'g', topic: 't', partition: 2, to: 'end' }, 404, /no partition 2/);
});

test('a topic is emptied, unless it is compacted or internal', async (t) => {
  const node = await startNode(t);
  await node.run(`klamm topic create t -p 2; for it in 0 1; do echo old | klamm produce t -p $it; done
    klamm topic create table --config cleanup.policy=compact; klamm group reset g -t t --to-latest --execute`);
  const page = await openConsole(t, node, 'topic?name=t');
  await see(page.getByRole('table'), 'old');
  await press(page, 'Empty topic');
  assert.ok(await page.getByRole('dialog').getByRole('button', { name: 'Empty' }).isDisabled());
  await assertAccessible(page);
  assert.equal(await submit(page, { confirm: 't' }), 'klamm topic delete-records t --before end --execute');
  await see(page, 'No records yet');
  await page.goto(`${node.url}/console/topic?name=table`);
  await press(page, 'Empty topic');
  await see(page, "table can't be emptied: it is compacted");
  await assertRefused(node, '/topic/empty', { name: '__consumer_offsets' }, 409, /internal topic/);
});

test('a topic that is only partly emptied names the other partitions', async (t) => {
  const [node, , last] = await startCluster(t);
  await eventually(() => node.run('klamm cluster status --check'));
  await node.run('klamm topic create t -p 3 --replication-factor 1; for it in 0 1 2; do echo old | klamm produce t -p $it; done');
  const partitions = async () => (await node.api('/topic?name=t')).partitions.items;
  await last.kill();
  const offline = await eventually(async () => (await partitions()).find((it) => it.replicas[0] === 3 && it.leader === null).partition);
  const message = new RegExp(`^Emptied 2 of 3 partitions. These may still have records: ${offline}\\. .*no leader`);
  await eventually(() => assertRefused(node, '/topic/empty', { name: 't' }, 503, message));
  await eventually(async () => assert.deepEqual((await partitions()).toSpliced(offline, 1).map((it) => it.start), ['1', '1']));
});

test('a version and a subject are deleted, unless another schema references them', async (t) => {
  const node = await startNode(t);
  const register = (name, fields, references) =>
    node.api('/subject/register', { name, format: 'AVRO', schema: JSON.stringify({ type: 'record', name, fields }), references });
  await register('Money', []);
  await register('Money', [{ name: 'cents', type: 'int', default: 0 }]);
  await register('Order', [{ name: 'price', type: 'Money' }], [{ name: 'Money', subject: 'Money', version: 1 }]);
  const page = await openConsole(t, node, 'subject?name=Money');
  await press(page, 'Delete subject');
  await page.getByLabel('Type Money to confirm').fill('Money');
  await attempt(page, 'Delete');
  await see(page, 'the schemas that reference version 1, such as version 1 of Order');
  await assertAccessible(page);
  await press(page, 'Cancel');
  await press(page, 'Delete version 2');
  assert.equal(await submit(page, { confirm: 'Money' }), 'klamm schema delete Money 2');
  await page.getByRole('heading', { name: 'Version 1' }).waitFor();
  await node.api('/subject/delete', { name: 'Order' });
  await press(page, 'Delete subject');
  await submit(page, { confirm: 'Money' });
  await see(page, 'No schemas yet');
  assert.equal((await node.request('/schemas/ids/1')).status, 200);
});

test("a subject's compatibility is set, and an incompatibility is a sentence", async (t) => {
  const node = await startNode(t);
  const subject = { name: 'orders-value', format: 'AVRO' };
  await node.api('/subject/register', { ...subject, schema: '"int"' });
  await assertRefused(node, '/subject/register', { ...subject, schema: '"string"' }, 409, /^[^{]*incompatible[^{]*$/);
  const page = await openConsole(t, node, 'subject?name=orders-value');
  await press(page, 'Set compatibility');
  assert.equal(await submit(page, { level: 'NONE' }, 'NONE'), 'klamm schema compatibility orders-value NONE');
  await node.api('/subject/register', { ...subject, schema: '"string"' });
  assert.equal((await node.run('klamm schema compatibility orders-value')).trim(), 'NONE');
});

test('a connector that skips records is degraded, links to its topic, and is deleted', async (t) => {
  const node = await startNode(t);
  const config = { 'connector.class': 'FileStreamSource', file: `${node.directory}/input/lines.txt`, topic: 'lines', 'errors.tolerance': 'all' };
  await node.run(`printf '%s\\n' one ${'x'.repeat(300)} >input/lines.txt; klamm topic create lines --config max.message.bytes=250`);
  await node.request('/connectors', { body: { name: 'reader', config } });
  const page = await openConsole(t, node);
  await see(page, 'The connector reader is degraded.');
  assert.match(await node.run('klamm connect list'), /reader +source +RUNNING +1 +1 +0 +1/);
  await page.goto(`${node.url}/console/connectors`);
  await page.getByRole('row', { name: /reader.*degraded/ }).click();
  await see(page.getByLabel('Details'), 'it is skipped');
  await page.getByLabel('Details').getByRole('link', { name: 'lines' }).waitFor();
  await press(page, 'Delete');
  assert.equal(await submit(page, { confirm: 'reader' }), 'klamm connect delete reader');
  await see(page, 'No connectors yet');
});

test('records are exported as CSV in which no cell is a formula', async (t) => {
  const node = await startNode(t);
  await node.run('klamm topic create t');
  const cells = [
    ...['=1', '+1', '-1+1', '-1.', '-inf', '@a', '\ta', '\ra', '  =1', '\u3000=1', '\0=1', '＝1', '＋1', '－1', '＠a'].map((it) => [it, `"'${it}"`]),
    ['a;=1; +2;"@b', `"a;'=1;' +2;'""@b"`],
    ['a\n=1\t-2', `"a\n'=1\t'-2"`],
    ['grün, "a-b"\r\nc', '"grün, ""a-b""\r\nc"'],
    ...['9223372036854775807', '-5', '-0.25', '-1e3'].map((it) => [it, it]),
    [{ base64: '/wA=' }, '"{""base64"":""/wA=""}"'],
    ['', '""'],
    [null, ''],
  ];
  for (const [value] of cells) await node.api('/record/produce', { topic: 't', key: '=k', value, headers: [{ key: 'h', value: ';=1' }] });
  const page = await openConsole(t, node, 'topic?name=t');
  await press(page, 'Export');
  await page.getByRole('dialog').getByLabel('Format').selectOption('CSV');
  await assertAccessible(page);
  const [download] = await Promise.all([page.waitForEvent('download'), press(page, 'Download')]);
  const { records } = await node.api('/records/search', { topic: 't', oldest_first: true });
  const rows = cells.map(([, cell], offset) => `0,${offset},${records[offset].timestamp},"'=k",${cell},"[{""key"":""h"",""value"":"";'=1""}]"\r\n`);
  assert.equal(download.suggestedFilename(), 't.csv');
  assert.equal(readFileSync(await download.path(), 'utf8'), `\ufeffpartition,offset,timestamp,key,value,headers\r\n${rows.join('')}`);
});
