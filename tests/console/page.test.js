// The page, as a user works with it.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import http from 'node:http';
import { test } from 'node:test';

import { assertAccessible, follow, openConsole, press, see, submit } from './browser.js';
import { eventually, startCluster, startNode, startNodeWithBucket, startSecureNode } from './nodes.js';

const MAX = '9223372036854775807';
const schema = (fields) => JSON.stringify({ type: 'record', name: 'Order', fields: [{ name: 'id', type: 'long' }, ...fields] });

test('a topic is created, written, searched, followed, exported, changed and deleted', async (t) => {
  const node = await startNode(t);
  const page = await openConsole(t, node);
  await see(page, 'No topics yet');
  await press(page, 'Create a topic');
  const command = await submit(page, { name: 'orders', partitions: '2', settings: 'retention.ms=7d' }, '7d');
  assert.equal(command, 'klamm topic create orders --partitions 2 --config retention.ms=7d');
  await see(page, 'No records yet');
  await press(page, 'Write a record');
  await submit(page, { key: 'first', value: '{"city": "Oslo"}', headers: 'source=test' }, 'source=test');
  await see(page.getByRole('table'), 'Oslo');

  await node.run(`seq 2000 | sed 's/.*/order-&:{"n": &}/' | klamm produce orders -K :`);
  await page.getByLabel('Filter').fill('key=order-42');
  await page.keyboard.press('Enter');
  await see(page, 'Searched 2,001 records');
  await page.getByRole('row', { name: /order-42/ }).click();
  await page.reload();
  assert.equal(await page.getByLabel('Details').locator('pre').last().textContent(), '{\n  "n": 42\n}');
  await press(page, 'Write again');
  await submit(page);
  await see(page, 'Searched 2,002 records');
  await follow(page, 'Close');

  await press(page, 'Export');
  const [download] = await Promise.all([page.waitForEvent('download'), press(page, 'Download')]);
  assert.equal(readFileSync(await download.path(), 'utf8'), await node.run('klamm consume orders --filter key=order-42 --output json'));
  await page.getByLabel('Live').check();
  await see(page, 'Live. It pauses');
  await node.run('echo other | klamm produce orders --key order-43; echo fresh | klamm produce orders --key order-42');
  await see(page, 'fresh');
  assert.equal(await page.getByText('other').count(), 0);

  await follow(page, 'Settings');
  await press(page.getByRole('row', { name: /^retention.ms 7d/ }), 'Change');
  await submit(page, { value: '36h' }, '36h');
  await follow(page, 'Partitions');
  await press(page, 'Add partitions');
  await submit(page, { partitions: '5' }, '5');
  const { partitions, configs } = await node.json('klamm topic describe orders');
  assert.deepEqual([partitions.length, configs.find((it) => it.name === 'retention.ms').value], [5, '129600000']);
  await press(page, 'Delete topic');
  assert.ok(await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).isDisabled());
  await submit(page, { confirm: 'orders' });
  await see(page, 'No topics yet');
});

test('markup, control characters, invalid UTF-8 and large numbers are shown as text', async (t) => {
  const node = await startNode(t);
  const markup = '<img src=x onerror=alert(1)>';
  const lines = [
    `{"key": "${markup}", "value": {"id": ${MAX}, "text": "</pre>\\u202e"}, "timestamp": 1}`,
    '{"key": "a\\u001b[31m\\nb\\u202e", "value": {"base64": "/wA="}, "headers": {"<b>": "\\u0000"}}',
  ];
  await node.run(`klamm topic create t --config message.timestamp.after.max.ms=${MAX}
    printf '%s\\n' '${lines.join("' '")}' '{"value": null, "timestamp": ${MAX}}' | klamm produce t --input json
    klamm group reset '${markup}/..' --topic t --to-earliest --execute`);
  const page = await openConsole(t, node, 'topic?name=t');
  for (const text of [markup, `"id": ${MAX}`, 'a\\u{1b}[31m\\nb\\u{202e}', '/wA=', 'tombstone']) await see(page.getByRole('table'), text);
  await see(page.getByRole('row', { name: /tombstone/ }), MAX);
  await page.getByRole('row', { name: /base64/ }).click();
  await see(page.getByLabel('Details'), '<b>');
  await see(page.getByLabel('Details'), '\\u{0}');
  await page.goto(`${node.url}/console/groups`);
  await follow(page, `${markup}/..`);
  await see(page, 'The group has no members');
  await page.goto(`${node.url}/console/topic?name=${encodeURIComponent(markup)}`);
  await see(page, `There is no topic ${markup}`);
  assert.equal(await page.locator('main img').count(), 0);
});

test('a search, an export and the live view say where an open transaction stops them', async (t) => {
  const node = await startNode(t);
  await node.run('klamm topic create t; echo first | klamm produce t');
  const transaction = node.background(t, 'produce', 't', '--transaction').stdin;
  const page = await openConsole(t, node, 'topic?name=t&live=1');
  await see(page, 'first');
  transaction.write('pending\n');
  const stop = 'Reading stops at an open transaction, at offset 1 of partition 0.';
  await see(page, stop);
  await page.goto(`${node.url}/console/topic?name=t&filter=pending`);
  await see(page, stop);
  await assertAccessible(page);
  await press(page, 'Export');
  await see(page.getByRole('dialog'), stop);
  await press(page, 'Cancel');
  await follow(page, 'Show uncommitted records');
  await page.getByRole('row', { name: /pending/ }).click();
  await see(page.getByLabel('Details'), 'pending');
  const { records, command } = await node.api('/records/export', { topic: 't', uncommitted: true });
  assert.deepEqual([records.length, `${records.join('\n')}\n`], [2, await node.run(command)]);

  await page.goto(`${node.url}/console/topic?name=t&live=1`);
  await see(page, stop);
  transaction.end();
  await see(page.getByRole('table'), 'pending');
  assert.equal(await page.getByText(stop).count(), 0);
});

test('a time can be typed as it is shown, and a timestamp is not taken for an offset', async (t) => {
  const node = await startNode(t);
  const noon = Date.parse('2026-01-31T12:00:00+01:00');
  await node.run(`klamm topic create t --config retention.ms=-1; klamm group reset g --topic t --to-earliest --execute
    printf '{"value": "%s", "timestamp": %s}\\n' morning ${noon - 1} noon ${noon} | klamm produce t --input json`);
  const page = await openConsole(t, node, 'topic?name=t&from=2026-01-31 12:00:00.000');
  await page.getByRole('row', { name: /2026-01-31 12:00:00.000.*noon/ }).waitFor();
  assert.equal(await page.getByText('morning').count(), 0);
  const advice = /if you mean a time, write 2026-01-31T11:00:00Z/;
  await page.goto(`${node.url}/console/topic?name=t&until=${noon}`);
  await see(page, advice);
  assert.match(await node.run(`klamm consume t --until ${noon} 2>&1`), advice);
  await page.goto(`${node.url}/console/group?name=g`);
  await press(page, 'Reset offsets');
  await page.getByRole('dialog').locator('[name=to]').fill(`${noon}`);
  await see(page, advice);
  await submit(page, { to: '2026-01-31 12:00' }, '2026-01-31T11:00:00.000Z');
  assert.equal((await node.json('klamm group describe g')).partitions[0].committed, 1);
});

test('a group is diagnosed, reset after a preview, and deleted', async (t) => {
  const node = await startNode(t);
  await node.run(`klamm topic create t; klamm topic create u; seq 100 | klamm produce u; klamm group reset idle --topic u --to-earliest --execute`);
  node.background(t, 'consume', 't', '--group', 'held');
  await node.run('echo first | klamm produce t');
  node.background(t, 'produce', 't', '--transaction').stdin.write('open\n');
  const page = await openConsole(t, node, 'group?name=held');
  await see(page, 'An open transaction holds the group back.');
  await see(page, 't-0 waits at offset 1');
  await see(page, 'Lag in time');
  await assertAccessible(page);

  await follow(page, 'Groups');
  await page.getByRole('row', { name: /idle.*100/ }).click();
  await see(page, 'The group has no members');
  await press(page, 'Reset offsets');
  await page.getByRole('dialog').locator('[name=to]').fill('+60');
  await see(page, 'skips 60');
  const committed = async () => (await node.json('klamm group describe idle')).partitions[0].committed;
  assert.equal(await committed(), 0);
  await submit(page);
  assert.equal(await committed(), 60);
  await press(page, 'Delete');
  await submit(page, { confirm: 'idle' });
  assert.deepEqual((await node.json('klamm group list')).map((it) => it.group), ['held']);
});

test('schemas are registered and compared, and decode records', async (t) => {
  const node = await startNode(t);
  await node.run('klamm topic create orders');
  const page = await openConsole(t, node, 'schemas');
  await press(page, 'Register a schema');
  await submit(page, { name: 'orders-value', schema: schema([]) }, 'Order');
  await press(page, 'Register a new version');
  await page.getByRole('dialog').locator('[name=schema]').fill(schema([{ name: 'note', type: 'string' }]));
  await see(page, /^The subject doesn't accept it: [^{]*note[^{]*$/);
  await submit(page, { schema: schema([{ name: 'note', type: 'string', default: '' }]) }, 'default');
  await see(page.locator('ins'), '"name": "note"');
  await assertAccessible(page);
  await page.goto(`${node.url}/console/topic?name=orders&filter=value.id%3D${MAX}`);
  await press(page, 'Write a record');
  await submit(page, { value: `{"id": ${MAX}}` }, '--value-schema');
  await see(page.getByRole('table'), `{"id":${MAX},"note":""}`);
});

test('connectors and queries show their errors, and are paused and restarted', async (t) => {
  const node = await startNode(t);
  const config = { 'connector.class': 'FileStreamSource', file: `${node.directory}/input/lines.txt`, topic: 'lines' };
  const query = { topic_id: '00000000-0000-4000-8000-000000000001', kind: 'table', select: 'SELECT 1', sources: {}, state: { failed: 'no <b>luck</b>' } };
  await node.run(`echo one >input/lines.txt; klamm topic create lines --config max.message.bytes=80
    klamm topic create _klamm-sql.ANONYMOUS.queries; echo '${JSON.stringify(query)}' | klamm produce _klamm-sql.ANONYMOUS.queries --key totals`);
  await node.request('/connectors', { body: { name: 'reader', config } });
  const page = await openConsole(t, node);
  for (const job of ['connector reader', 'query totals']) await see(page, `The ${job} isn't working.`);
  await page.goto(`${node.url}/console/connectors`);
  await page.getByRole('row', { name: /reader.*failed/ }).click();
  await page.getByLabel('Details').locator('pre.trace').first().waitFor();
  await node.run('klamm topic alter lines --default max.message.bytes');
  for (const [label, state] of [['Restart', /reader.*running.*1 of 1/], ['Pause', /reader.*paused/], ['Resume', /reader.*running/]]) {
    await press(page, label);
    assert.equal(await submit(page), `klamm connect ${label.toLowerCase()} reader`);
    await page.getByRole('row', { name: state }).waitFor();
  }
  await follow(page, 'totals');
  await see(page.getByLabel('Details'), 'no <b>luck</b>');
  await press(page, 'Restart');
  await submit(page);
  await page.getByRole('row', { name: /totals.*no worker/ }).waitFor();
  assert.deepEqual(JSON.parse(await node.run('klamm consume _klamm-sql.ANONYMOUS.queries --last 1')), { ...query, state: 'active' });
  await press(page, 'Pause');
  await submit(page);
  await page.getByRole('row', { name: /totals.*paused/ }).waitFor();
  await follow(page, 'Overview');
  await see(page, 'Healthy');
});

test("binary keys are shown and filtered, under a proxy's path prefix", async (t) => {
  const proxy = http.createServer((request, response) => {
    if (!request.url.startsWith('/a/klamm/')) return response.writeHead(404).end();
    const { method, headers } = request;
    const answer = (it) => it.pipe(response.writeHead(it.statusCode, it.headers));
    request.pipe(http.request(node.url + request.url.slice('/a/klamm'.length), { method, headers }, answer)).on('error', () => response.destroy());
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  t.after(() => proxy.close());
  const host = `127.0.0.1:${proxy.address().port}`;
  const node = await startNode(t, { 'listeners.http.allowed_hosts': host });
  await node.run(`klamm topic create counts; echo '{"key": {"base64": "f/////////8="}, "value": 1}' | klamm produce counts -i json`);
  const page = await openConsole(t, { url: `http://${host}` }, '../a/klamm/');
  await see(page, 'Healthy');
  await page.goto(`http://${host}/a/klamm/console`);
  await page.getByRole('link', { name: /counts/ }).click();
  await follow(page, 'Records');
  await page.getByLabel('Filter').fill(`key=1 or key=${MAX}`);
  await page.keyboard.press('Enter');
  await see(page, 'the data is binary');
  await page.getByLabel('Key format').selectOption('long');
  await page.getByRole('row', { name: MAX }).click();
  await see(page.getByLabel('Details'), MAX);
  for (const [prefix, location] of [['/a/klamm', '/a/klamm/console/'], ['//other.example', './console/']]) {
    const headers = { Accept: 'text/html,application/xhtml+xml', 'X-Forwarded-Prefix': prefix };
    assert.equal((await node.request('/', { headers })).headers.location, location);
  }
});

async function logIn(page, user, password) {
  await page.getByLabel('User').fill(user);
  await page.getByLabel('Password').fill(password);
  await page.keyboard.press('Enter');
}

test('an administrator manages access, and a restricted user is held to it until the login is revoked', async (t) => {
  const node = await startSecureNode(t);
  await node.run(`echo secret-1 >pw; klamm user create boss --new-password-file pw; klamm acl add --user boss all cluster
    klamm topic create orders; klamm topic create secrets; echo hello | klamm produce orders`);
  const admin = await openConsole(t, node, 'access');
  await logIn(admin, 'boss', 'wrong');
  await see(admin, 'wrong user or password');
  await assertAccessible(admin);
  await logIn(admin, 'boss', 'secret-1');
  await press(admin, 'Create a user');
  await submit(admin, { name: 'ana', password: 'sécret-2' }, 'ana');
  await follow(admin, 'ACLs');
  await press(admin, 'Add an ACL');
  await submit(admin, { principal: 'ana', name: 'ord*' }, "read topic 'ord*'");
  await follow(admin, 'Quotas');
  await press(admin, 'Set a quota');
  await submit(admin, { name: 'ana', limit: '10MiB' }, '--user ana');
  await press(admin.getByRole('row', { name: /user ana produce 10MiB/ }), 'Remove');
  await submit(admin);
  await see(admin, 'No quotas yet');

  const page = await openConsole(t, node, 'topic?name=orders&open=0:0');
  await logIn(page, 'ana', 'sécret-2');
  await see(page.getByLabel('Details'), 'hello');
  assert.equal(await page.getByRole('button', { name: 'Write a record' }).getAttribute('title'), 'This needs the right to write this topic.');
  await page.goto(`${node.url}/console/topic?name=secrets`);
  await see(page, 'You don’t have access to this');

  await follow(admin, 'Denials');
  await admin.getByRole('row', { name: /User:ana describe topic secrets/ }).click();
  await see(admin.getByLabel('Details'), 'Denied');
  await press(admin, 'Allow it');
  await submit(admin);
  await see(page, 'This needs the right to read this topic.');
  await follow(admin, 'Close');
  await follow(admin, 'ACLs');
  await press(admin.getByRole('row', { name: /topic secrets/ }), 'Remove');
  await submit(admin);
  await see(page, 'may not describe');
  await follow(admin, 'Users');
  await press(admin.getByRole('row', { name: /^ana/ }), 'Delete');
  await submit(admin, { confirm: 'ana' });
  await see(page, 'Your session has ended.');
  await press(admin, 'Log out');
  await see(admin, 'Log in to Klamm');
});

test('the keyboard alone reaches a record and creates a topic', async (t) => {
  const node = await startNode(t);
  await node.run('klamm topic create orders; seq 3 | klamm produce orders');
  const page = await openConsole(t, node);
  const keys = async (...all) => {
    for (const key of all) await page.keyboard.press(key);
  };
  await see(page, 'Healthy');
  await keys('Control+k');
  await page.keyboard.type('orde');
  await see(page.getByRole('dialog'), 'orders');
  await keys('Enter');
  await page.getByRole('table', { name: 'Records' }).waitFor();
  await keys('j', 'j', 'j', 'k', 'Enter');
  await see(page, 'Partition 0, offset 1');
  await keys('Escape', '/');
  await page.keyboard.type('value=3\n');
  await see(page, 'Searched 3 records');
  await keys('Escape', '?');
  await see(page, 'Next and previous row');
  await keys('Escape', 'Control+k', 'ArrowDown', 'Enter');
  await page.getByRole('table', { name: 'Topics' }).waitFor();
  await keys('/', 'Shift+Tab', 'Enter');
  await page.keyboard.type('typed\n');
  await see(page, 'Created typed.');
});

test('actors show their failures and requests, and the page outlives killed nodes', async (t) => {
  const nodes = await startCluster(t);
  await nodes[0].run('klamm topic create t --replicas 1,2,3 --replicas 2,3,1 --replicas 3,1,2; seq 10 | klamm produce t --partition 0');
  const page = await openConsole(t, nodes[0], 'actors?tab=requests&order=latest');
  for (const stage of ['check', 'mailbox', 'append', 'sync', 'follower 2', 'follower 3', 'response']) await see(page.locator('.waterfall'), stage);
  await assertAccessible(page);
  await nodes[0].run('klamm fault panic partition_leader t-1 --broker 2');
  await page.goto(`${nodes[0].url}/console/actors?node=2`);
  await page.getByRole('button', { name: 't', exact: true }).click();
  await page.locator('tr:has(button[aria-label=t]) + tr', { hasText: 't-0' }).waitFor();
  await follow(page, 't-1');
  await see(page.getByLabel('Details'), 'panic: an injected fault');
  await assertAccessible(page);

  await follow(page, 'Overview');
  await see(page, /t-1 has failed: panic: an injected fault/);
  await page.getByTitle('Node 3 leads t-2').waitFor();
  await nodes[2].kill();
  await page.getByTitle('Node 1 leads t-2').waitFor();
  await see(page.locator('.callout'), 'Node 3 is down.');
  await see(page.locator('.events'), 'New leaders for');
  await nodes[2].start();
  await see(page, 'Healthy');
  await press(page, 'Elect preferred leaders');
  await submit(page);
  await page.getByTitle('Node 3 leads t-2').waitFor();

  await nodes[0].kill();
  await see(page, 'Node 1 isn’t answering');
  await see(page, /As of \d+ s ago/);
  await nodes[0].start();
  await eventually(async () => assert.equal(await page.locator('.outage, .stale').count(), 0));
});

test("the bucket's sizes, backlog and problems are shown, and its records can be searched", async (t) => {
  const node = await startNodeWithBucket(t);
  // Each is read in only one way, so that its records aren't cached yet.
  const topics = ['searched', 'lagging', 'lost'];
  await node.run(`for topic in ${topics.join(' ')}; do
      klamm topic create $topic -p 1 -c remote.storage.enable=true -c segment.bytes=1MiB -c local.retention.bytes=1
      seq -f "order-%g:$(printf %01024d 0)" 2048 | klamm produce $topic -K :
    done
    klamm backup now`);
  for (const topic of topics) {
    await eventually(async () => assert.ok((await node.json(`klamm topic describe ${topic}`)).remote[0].local_start > 100));
  }
  await node.api('/group/reset', { name: 'g', topic: 'lagging', to: '48' });
  const { lag, behind_seconds: behind } = await node.api('/group?name=g');
  assert.deepEqual([lag, behind > 0], ['2000', true]);

  await node.run('klamm topic alter searched -c remote.log.copy.disable=true -c local.retention.bytes=-2; echo new | klamm produce searched');
  const page = await openConsole(t, node, 'topic?name=searched');
  const figure = (label) => page.locator('.panel .figures div', { hasText: label });
  await see(figure('Remote'), /^2\.\d MiB/);
  await see(figure('Uploads'), /s behind/);
  await see(figure('Backlog'), /^[1-9]/);
  await page.getByLabel('Filter').fill('key=order-42');
  await page.keyboard.press('Enter');
  await see(page, 'Searched 2,049 records');
  await see(page.getByRole('table'), 'order-42');

  await node.run('klamm topic alter searched -c remote.log.copy.disable=false; klamm backup now');
  await follow(page, 'Topics');
  await see(page.getByRole('row', { name: 'searched' }), /local, 2\.\d MiB remote/);
  await follow(page, 'Overview');
  await see(figure('Remote'), /^6\.\d MiB/);
  await see(figure('Uploads'), 'Up to date');
  await see(figure('Backup of settings'), /s ago/);
  await see(page, 'Healthy');

  await node.run(`rm bucket/*/${(await node.json('klamm topic describe lost')).id}/0/*.data`);
  const { is_complete: isComplete, notes } = await node.api('/records/search', { topic: 'lost', until: '10' });
  assert.deepEqual([isComplete, /KAFKA_STORAGE_ERROR/.test(notes[0])], [false, true]);
  await page.reload();
  await see(page.locator('.callout'), /^lost-0: .*\.data is missing from the bucket/);
  assert.equal(await page.getByText('Healthy').count(), 0);
  await assertAccessible(page);
});

test('each page opens by its address, fits a phone, and is accessible in both themes', async (t) => {
  const node = await startNode(t);
  await node.run('klamm topic create t; seq 5 | klamm produce t; klamm consume t --group g --max 2');
  const page = await openConsole(t, node);
  const tabs = ['traffic', 'partitions', 'groups', 'settings'].map((it) => `topic?name=t&tab=${it}`);
  const addresses = ['', 'topics', 'topic?name=t', ...tabs, 'groups', 'schemas', 'connectors', 'access', 'access?tab=acls', 'settings', 'actors?tab=busiest'];
  for (const [index, address] of addresses.entries()) {
    await page.emulateMedia({ colorScheme: index % 2 ? 'dark' : 'light' });
    await page.setViewportSize({ width: 1300, height: 900 });
    await page.goto(`${node.url}/console/${address}`);
    await page.getByRole('heading', { level: 1 }).waitFor();
    await assertAccessible(page);
    assert.equal(await page.getByRole('alert').count(), 0, address);
    await page.setViewportSize({ width: 390, height: 800 });
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), address);
  }
});

test('a table is laid out as a whole, and not again for each cell', async (t) => {
  const node = await startNode(t);
  await node.run('klamm topic create wide --partitions 100');
  const page = await openConsole(t, node);
  const tools = await page.context().newCDPSession(page);
  await tools.send('Performance.enable');
  await page.goto(`${node.url}/console/topic?name=wide&tab=partitions`);
  await page.locator('tbody tr').nth(99).waitFor();
  const layouts = (await tools.send('Performance.getMetrics')).metrics.find((it) => it.name === 'LayoutCount').value;
  assert.ok(layouts < 100, `${layouts} layouts`);
});
