// Share groups, in the API and on their page.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { assertAccessible, follow, openConsole, press, see, submit } from './browser.js';
import { basic, eventually, startNode } from './nodes.js';

test("a queue shows only what the caller's rights allow", async (t) => {
  const node = await startNode(t, {
    'listeners.http.authentication': 'plain',
    'listeners.http.plain_without_tls': true,
    'security.authorization': 'acls',
    'security.super_users': 'User:ANONYMOUS',
  });
  await node.run(`echo secret-1 >pw; klamm user create ana --new-password-file pw
    for topic in open hidden; do klamm topic create $topic; seq 3 | klamm produce $topic; done
    klamm queue work open --group q --max 1 -- sh -c 'exit 65'
    klamm queue reset q --topic hidden --to-earliest --execute`);
  const ana = basic('ana', 'secret-1');
  const status = async (path, body) => (await node.request(`/api/v1${path}`, { headers: ana, body })).status;
  assert.deepEqual([await status('/queue?name=q'), await status('/queue/dead?name=q')], [403, 403]);

  await node.run(`klamm acl add --user ana describe,describe-configs group 'q*'
    for topic in open dlq.q; do klamm acl add --user ana describe topic $topic; done`);
  await eventually(async () => {
    const { topics, backlog } = await node.api('/queue?name=q', undefined, ana);
    const [listed] = (await node.api('/groups', undefined, ana)).items;
    assert.deepEqual([topics, backlog.waiting, listed.topics, listed.lag], [['open'], '2', ['open'], '2']);
  });
  assert.equal(await status('/queue?name=q2'), 404);
  assert.deepEqual([await status('/queue/dead?name=q'), await status('/group/reset', { name: 'q', to: 'end' })], [403, 403]);
  await node.run('klamm acl add --user ana read topic dlq.q');
  await eventually(async () => assert.equal((await node.api('/queue/dead?name=q', undefined, ana)).count, '1'));
});

test('a queue shows its records and who holds the oldest, and is reset and deleted', async (t) => {
  const node = await startNode(t);
  const group = '<img src=x onerror="alert(1)">';
  await node.run(`klamm topic create jobs --config klamm.delay.max.ms=1d
    seq 3 | klamm produce jobs -H klamm.delay.ms=3600000; seq 7 | klamm produce jobs
    for group in other '${group}'; do
      klamm config set --group "$group" errors.deadletterqueue.topic.name=dlq.all
      klamm queue work jobs --group "$group" --max 2 -- sh -c 'exit 65'
    done; touch busy`);
  node.background(t, 'queue', 'work', 'jobs', '--group', group, '--max', '1', '--', 'sh', '-c', `while [ -e ${node.directory}/busy ]; do sleep 0.1; done`);
  const page = await openConsole(t, node, 'groups');
  await follow(page, group);
  await eventually(async () => assert.deepEqual(await page.locator('.figures dd').allTextContents(), ['4', '1', '3', '2', '0']));
  await see(page.getByRole('row', { name: /jobs-0/ }), 'at 127.0.0.1');
  await assertAccessible(page);
  await follow(page, 'dlq.all');
  await see(page, 'Searched 4 records');
  assert.equal(await page.locator('tbody tr').count(), 2);

  await node.run('rm busy');
  await page.keyboard.press('Control+k');
  await page.getByRole('dialog').getByRole('link', { name: group }).click();
  await see(page, 'No members');
  await press(page, 'Reset offsets');
  assert.match(await submit(page, { to: 'end' }, '--to-latest'), /^klamm queue reset /);
  await eventually(async () => assert.deepEqual((await page.locator('.figures dd').allTextContents()).slice(0, 3), ['0', '0', '0']));
  await press(page, 'Delete');
  await submit(page, { confirm: group });
  assert.deepEqual((await node.json('klamm queue list')).map((it) => it.group), ['other']);
});
