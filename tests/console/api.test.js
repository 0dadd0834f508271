// The API as programs use it, and what keeps other sites and other users out of it.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { description } from './browser.js';
import { basic, eventually, startCluster, startNode, startSecureNode } from './nodes.js';

test('the node serves its published description, and each path in it', async (t) => {
  const node = await startNode(t);
  assert.match(node.log, new RegExp(`the console is at ${node.url}/console/`));
  assert.deepEqual(await node.api('/openapi.json'), description);
  for (const [path, methods] of Object.entries(description.paths)) {
    const { status, body } = await node.request(`/api/v1${path}`, { body: methods.post && {} });
    assert.ok([200, 204, 400, 401, 409].includes(status), `${path}: ${status} ${body.message}`);
  }
  assert.equal((await node.request('/api/v1/nothing')).status, 404);
});

test('other sites can neither read nor change anything', async (t) => {
  const node = await startNode(t, { 'listeners.http.allowed_hosts': 'console.example' });
  const status = async (path, headers, body) => (await node.request(path, { headers, body })).status;
  for (const path of ['/console/', '/api/v1/topics']) {
    assert.equal(await status(path, { Host: `rebound.example:${node.ports.http}` }), 403);
    assert.equal(await status(path, { 'X-Forwarded-For': '10.0.0.7' }), 403);
    assert.equal(await status(path, { 'X-Forwarded-Proto': 'https' }), 403);
    assert.equal(await status(path, { Host: 'console.example' }), 200);
  }
  assert.equal(await status('/metrics', { Host: 'rebound.example' }), 200);
  for (const path of ['/metrics', '/subjects', '/connectors']) {
    for (const browser of [{ 'User-Agent': 'Mozilla/5.0 Gecko/20100101' }, { 'User-Agent': 'curl', 'Accept-Language': '*' }]) {
      assert.equal(await status(path, { ...browser, Host: 'rebound.example' }), 403);
      assert.equal(await status(path, { ...browser, Host: 'console.example' }), 200);
    }
    assert.equal(await status(path, { 'Accept-Language': '*', 'Sec-Fetch-Mode': 'cors', Host: 'any.example' }), 200);
  }
  assert.equal(await status('/api/v1/topic/create', { Origin: 'http://other.example' }, { name: 'a' }), 403);
  assert.equal(await status('/api/v1/topic/create', { 'Content-Type': 'text/plain' }, { name: 'a' }), 415);
  assert.equal(await status('/api/v1/topic/create?name=a'), 405);
  assert.equal(await status('/api/v1/topic/create?dry_run=true', {}, { name: 'a' }), 200);
  assert.equal(await status('/api/v1/topic/create?dryrun=true', {}, { name: 'a' }), 400);
  assert.deepEqual(await node.json('klamm topic list'), []);
});

test('a port that is open for metrics serves no records, and a read-only console changes nothing', async (t) => {
  const closed = await startNode(t, { 'listeners.native.authentication': 'scram', 'listeners.kafka.authentication': 'scram' });
  assert.equal((await closed.request('/metrics')).status, 200);
  const { status, body } = await closed.request('/api/v1/records/search', { body: { topic: 'a' } });
  assert.deepEqual([status, /listeners.http.console/.test(body.message)], [404, true]);

  const node = await startNode(t, { 'listeners.http.console': 'read_only' });
  await node.run('klamm topic create a; echo 1 | klamm produce a');
  for (const path of ['/topic/delete', '/topic/empty', '/subject/delete', '/settings/alter', '/connector/create', '/connector/alter', '/connector/delete', '/subject/compatibility']) {
    assert.equal((await node.request(`/api/v1${path}`, { body: { name: 'a' } })).status, 403, path);
  }
  assert.equal((await node.api('/records/search', { topic: 'a' })).records.length, 1);
});

test('a session needs a password, and ends with a logout or with its user', async (t) => {
  const node = await startSecureNode(t);
  await node.run('echo secret-1 >pw; klamm user create ana --new-password-file pw');
  const refused = await node.request('/api/v1/topics');
  assert.deepEqual([refused.status, refused.headers['www-authenticate']], [401, undefined]);
  const start = (headers) => node.request('/api/v1/session/start', { body: {}, headers });
  const logIn = async () => {
    const [cookie] = (await start(basic('ana', 'secret-1'))).headers['set-cookie'];
    assert.match(cookie, /^__Host-klamm-\d+=[0-9a-f]{64}; .*Secure; HttpOnly; SameSite=Strict$/);
    return { Cookie: cookie.split(';')[0] };
  };
  const status = async (path, headers) => (await node.request(path, { headers })).status;
  assert.equal((await start(basic('ana', 'wrong'))).status, 401);
  const [first, second] = [await logIn(), await logIn()];
  assert.equal((await node.api('/session', undefined, first)).principal, 'User:ana');
  assert.equal((await start(first)).status, 401, 'a session renews itself');
  assert.equal(await status('/subjects', first), 401, 'the cookie counts outside of the API');
  await node.request('/api/v1/session/end', { body: {}, headers: first });
  assert.deepEqual([await status('/api/v1/session', first), await status('/api/v1/session', second)], [401, 200]);
  await node.run('klamm user delete ana');
  assert.equal(await status('/api/v1/session', second), 401);
});

test("every node applies the caller's ACLs, and the audit names the caller", async (t) => {
  const nodes = await startCluster(t, {
    'listeners.http.authentication': 'plain',
    'listeners.http.plain_without_tls': true,
    'security.authorization': 'acls',
    'security.super_users': 'User:ANONYMOUS',
    'audit.enabled': true,
  });
  const [node, ana] = [nodes[0], basic('ana', 'secret-1')];
  await node.run(`echo secret-1 >pw; klamm user create ana --new-password-file pw --consume open
    for topic in open hidden; do klamm topic create $topic --replicas 2; echo $topic | klamm produce $topic; done
    klamm group reset hidden-group --topic hidden --to-earliest --execute
    klamm acl add --user ana describe,create topic 'own-*'`);
  await eventually(async () => assert.deepEqual((await node.api('/topics?internal=true', undefined, ana)).items.map((it) => it.name), ['open']));
  assert.equal((await node.api('/records/search', { topic: 'open' }, ana)).records[0].value.text, 'open');
  for (const path of ['/cluster', '/groups', '/subjects', '/queries']) {
    assert.doesNotMatch(JSON.stringify((await node.request(`/api/v1${path}`, { headers: ana })).body), /hidden/, path);
  }
  const acl = { principal: 'User:ana', allows: true, operation: 'all', resource_type: 'topic', resource_name: '*', is_prefix: false, host: '*' };
  for (const [path, body] of [
    ['/topic?name=hidden'], ['/bucket?topic=hidden'], ['/topic?name=missing'], ['/history?seconds=60'], ['/history?seconds=60&topic=hidden'],
    ['/record?topic=hidden&partition=0&offset=0'], ['/group?name=hidden-group'], ['/group/history?name=hidden-group&seconds=60'],
    ['/actors'], ['/traces'], ['/clients'], ['/users'], ['/acls'], ['/denials'], ['/quotas'], ['/connectors'],
    ['/records/search', { topic: 'hidden' }], ['/records/export', { topic: 'hidden' }],
    ['/record/produce', { topic: 'open', value: 'x' }], ['/topic/create', { name: 'other' }], ['/topic/delete', { name: 'open' }],
    ['/topic/alter', { name: 'open', partitions: 2 }], ['/group/delete', { name: 'hidden-group' }],
    ['/group/reset', { name: 'hidden-group', to: 'end' }], ['/cluster/elect', {}], ['/acl/add', acl],
    ['/user/create', { name: 'bob', password: 'secret-2' }], ['/quota/set', { whom: { user: 'ana' }, kind: 'produce', limit: '1' }],
    ['/subject/register', { name: 'hidden-value', format: 'AVRO', schema: '"int"' }], ['/connector/control', { name: 'a', action: 'pause' }],
    ['/plugins'], ['/plugin?name=FileStreamSource'], ['/connector/create', { name: 'a', config: {} }], ['/connector/alter', { name: 'a', config: {} }],
    ['/settings'], ['/settings/alter', { settings: { 'log.segment.bytes': '64MiB' } }], ['/settings/alter', { node: 2, defaults: ['log.segment.bytes'] }],
    ['/connector/delete', { name: 'a' }], ['/connector/topics?name=a'], ['/subject/compatibility', { name: 'hidden-value', level: 'NONE' }],
    ['/topic/empty', { name: 'open' }], ['/subject/delete', { name: 'hidden-value' }], ['/records/csv', { topic: 'hidden' }],
    ['/group/reset', { name: 'hidden-group', topic: 'open', partition: 0, to: 'end' }],
  ]) {
    const answer = await node.request(`/api/v1${path}`, { body, headers: ana });
    assert.equal(answer.status, 403, `${path}: ${JSON.stringify(answer.body)}`);
  }
  await node.api('/topic/create', { name: 'own-1' }, ana);
  await eventually(async () => assert.match(await node.run('klamm audit --output json'), /^(?=.*User:ana)(?=.*own-1)/m));
});

test('pages of a search have each committed record once, across compression and aborted transactions', async (t) => {
  const node = await startNode(t);
  await node.run(`klamm topic create t --partitions 3
    seq 1 400 | sed 's/.*/&:&/' | klamm produce t -K : --compression lz4
    ! { echo 'aborted:"a"'; head -c 2000000 /dev/zero; } | klamm produce t -K : --transaction
    seq 401 500 | sed 's/.*/&:&/' | klamm produce t -K : --transaction
    klamm consume t >/dev/null`);
  const all = async (selection) => {
    const values = [];
    for (let cursor; cursor !== null;) {
      const page = await node.api('/records/search', { topic: 't', limit: 37, cursor, ...selection });
      values.push(...page.records.map((it) => Number(it.value.text)));
      cursor = page.cursor;
    }
    return values.sort((a, b) => a - b);
  };
  const numbers = Array.from({ length: 500 }, (_, index) => index + 1);
  assert.deepEqual(await all({}), numbers);
  assert.deepEqual(await all({ oldest_first: true }), numbers);
  assert.deepEqual(await all({ filters: ['key=~7$', 'value!=7'] }), numbers.filter((it) => it % 10 === 7 && it !== 7));
});

test('an export continues past large records, and past what a quota allows in time', async (t) => {
  const node = await startNode(t);
  await node.run(`klamm topic create packed; klamm topic create slow
    head -c 70000000 /dev/zero | tr '\\0' a | fold -w 100000 | klamm produce packed --compression lz4
    head -c 6000000 /dev/zero | tr '\\0' a | fold -w 20000 | klamm produce slow`);
  const offsets = [];
  for (let cursor; cursor !== null;) {
    const page = await node.api('/records/export', { topic: 'packed', cursor });
    offsets.push(...page.records.map((it) => JSON.parse(it).offset));
    cursor = page.cursor;
  }
  assert.deepEqual(offsets, [...Array(700).keys()]);
  await node.api('/quota/set', { whom: { 'client-id': null }, kind: 'consume', limit: '100kB' });
  const { records, cursor } = await node.api('/records/export', { topic: 'slow' });
  assert.deepEqual([records.length > 0, cursor.ranges[0][1]], [true, String(records.length)]);
});

test('an export reads many partitions with large records, and notices a deletion between its pages', async (t) => {
  const node = await startNode(t);
  await node.run(`klamm topic create t --partitions 20; head -c 700000 /dev/zero | tr '\\0' '\\1' >value
    for partition in $(seq 0 19); do klamm produce t value --partition $partition --compression zstd; done`);
  const first = await node.api('/records/export', { topic: 't' });
  const next = () => node.api('/records/export', { topic: 't', cursor: first.cursor });
  const second = await next();
  assert.deepEqual([first.records.length + second.records.length, second.cursor, second.is_complete], [20, null, true]);
  await node.run('klamm topic delete-records t --before end --execute');
  const late = await next();
  assert.deepEqual([late.records, late.is_complete], [[], false]);
  assert.match(late.notes[0], /were deleted before they could be read/);
});

test('a group is told of deleted records, and comes first while its lag is unknown', async (t) => {
  const nodes = await startCluster(t);
  const [node] = nodes;
  await eventually(() => node.run('klamm cluster status --check'));
  await node.run(`klamm topic create safe; klamm topic create fragile --replicas 3; seq 9 | klamm produce safe
    for topic in safe fragile; do klamm group reset of-$topic --topic $topic --to-earliest --execute; done
    klamm topic delete-records safe --before 5 --execute`);
  assert.match((await node.api('/group?name=of-safe')).diagnosis.evidence.at(-1), /at offset 0, but the records before 5 have been deleted/);
  await assert.rejects(node.run('klamm consume safe --from 0'), /--from beginning/);
  assert.equal((await node.request('/api/v1/group/reset', { body: { name: 'of-safe', to: '+1h' } })).status, 400);
  await nodes[2].kill();
  await eventually(async () => {
    assert.deepEqual((await node.api('/groups?by_lag=true')).items.map((it) => [it.name, it.lag]), [['of-fragile', null], ['of-safe', '9']]);
  });
});

test("the marker after a group's last record is no lag", async (t) => {
  const node = await startNode(t);
  await node.run(`klamm topic create t; echo a | klamm produce t --transaction; klamm consume t >/dev/null
    klamm group reset g --topic t --to-offset 1 --execute`);
  const last = await eventually(async () => (await node.api('/group/history?name=g&seconds=60')).at(-1).lag);
  assert.deepEqual([Number(last), Number((await node.api('/groups')).items[0].lag)], [0, 0]);
});

test('many groups are ranked by their last sample, with current lags, new groups and no hidden topics', async (t) => {
  const node = await startNode(t, {
    'listeners.http.authentication': 'plain,none',
    'listeners.http.plain_without_tls': true,
    'security.authorization': 'acls',
    'security.super_users': 'User:ANONYMOUS',
  });
  await node.run(`echo secret-1 >pw; klamm user create ana --new-password-file pw --consume open
    klamm acl add --user ana describe group '*'
    for topic in open hidden; do klamm topic create $topic; seq 1000 | klamm produce $topic; done`);
  const setLag = (name, lag, topic = 'open') => node.api('/group/reset', { name, topic, to: `${1000 - lag}` });
  for (let lag = 1; lag <= 510; lag++) await setLag(`g${lag}`, lag);
  await setLag('g1', 900, 'hidden');
  await eventually(async () => assert.equal(Number((await node.api('/group/history?name=g1&seconds=60')).at(-1).lag), 901));
  await setLag('g510', 950);
  await setLag('new', 600);

  const listed = async (query, user) => (await node.api(`/groups?limit=3&${query}`, undefined, user)).items.map((it) => `${it.name} ${it.lag}`);
  const lookups = async () => Number((await node.request('/metrics')).body.match(/klamm_request_seconds_count\{api="OffsetFetch"\} (\d+)/)[1]);
  assert.deepEqual(await listed('by_lag=true'), ['g510 950', 'g1 901', 'new 600']);
  assert.deepEqual(await listed('topic=hidden'), ['g1 901']);
  assert.match(await node.run('klamm top --once'), /^g510 .* 950\ng1 .* 901\nnew .* 600$/m);
  const before = await lookups();
  assert.deepEqual([await listed('search=g&topic=unread'), await lookups()], [[], before]);

  const ana = basic('ana', 'secret-1');
  assert.deepEqual(await listed('by_lag=true', ana), ['g510 950', 'new 600', 'g509 509']);
  assert.deepEqual(await listed('topic=hidden', ana), []);
});

test("each change's command does the same", async (t) => {
  const node = await startNode(t, { 'security.authorization': 'acls', 'security.super_users': 'User:ANONYMOUS' });
  const byCommand = async (path, body) => node.run((await node.api(`${path}?dry_run=true`, body)).command);
  const name = "-it's $(a) \x1b group";
  await byCommand('/topic/create', { name: 't', partitions: 2, settings: { 'retention.ms': '7d' } });
  await byCommand('/topic/alter', { name: 't', partitions: 3, settings: { 'segment.bytes': '64MiB' }, defaults: ['retention.ms'] });
  const { summary, settings } = await node.api('/topic?name=t');
  assert.deepEqual([summary.partitions, settings.filter((it) => it.is_own).map((it) => it.value)], [3, ['67108864']]);

  for (const record of [
    { key: '-k', value: "it's", headers: [{ key: 'a', value: 'b=c' }] },
    { key: { base64: '/wA=' }, value: 'two\nlines', headers: [{ key: 'a=b', value: null }] },
    { key: 'gone', value: null },
  ]) {
    await byCommand('/record/produce', { topic: 't', partition: 0, ...record });
    await node.api('/record/produce', { topic: 't', partition: 0, ...record });
    const [one, other] = (await node.api('/records/search', { topic: 't', limit: 2 })).records.map((it) => [it.key, it.value, it.headers]);
    assert.deepEqual(one, other);
  }
  for (const [to, committed] of [['end', '6'], ['-2', '4'], ['1', '1'], ['1h', '0'], ['2999-01-01T00:00:00Z', '6']]) {
    await byCommand('/group/reset', { name, topic: 't', to });
    assert.equal((await node.api(`/group?name=${encodeURIComponent(name)}`)).partitions.items[0].committed, committed, to);
  }
  const acl = { principal: 'User:a b', allows: false, operation: 'read', resource_type: 'group', resource_name: 'g-', is_prefix: true, host: '::1' };
  const quota = { whom: { 'client-id': null, user: 'a b' }, kind: 'consume', limit: '1MiB/s' };
  await byCommand('/acl/add', acl);
  await byCommand('/quota/set', quota);
  await byCommand('/subject/register', { name: 's', format: 'PROTOBUF', schema: 'syntax = "proto3";\nmessage A {}' });
  const items = async (path) => (await node.api(path)).items;
  assert.deepEqual([await items('/acls'), await items('/quotas'), (await items('/subjects'))[0].format], [[acl], [quota], 'PROTOBUF']);
  await byCommand('/settings/alter', { settings: { 'log.retention.ms': '1h' } });
  await byCommand('/subject/delete', { name: 's', version: 1 });
  await byCommand('/topic/empty', { name: 't' });
  const retention = (await node.api('/settings')).find((it) => it.name === 'log.retention.ms').value;
  assert.deepEqual([retention, await items('/subjects'), await node.run('klamm consume t')], ['3600000', [], '']);
  await byCommand('/acl/remove', acl);
  await byCommand('/quota/set', { ...quota, limit: null });
  await byCommand('/group/delete', { name });
  await byCommand('/topic/delete', { name: 't' });
  await byCommand('/cluster/elect', {});
  assert.deepEqual([await items('/acls'), await items('/quotas'), await items('/groups'), await items('/topics')], [[], [], [], []]);
});

test('a tombstone needs a value of null, and goes to each partition that has its key', async (t) => {
  const node = await startNode(t);
  await node.run('klamm topic create t');
  const record = { topic: 't', key: 'k' };
  assert.equal((await node.request('/api/v1/record/produce', { body: record })).status, 400);
  await node.api('/record/produce', { ...record, value: null });
  assert.equal((await node.json('klamm consume t')).value, null);

  await node.run('klamm topic create u -p 3; for it in 0 2; do echo 1 | klamm produce u -k k -p $it; done');
  await node.run((await node.api('/record/produce', { topic: 'u', key: 'k', value: null })).command);
  assert.equal(await node.run('klamm consume u --filter value=null -f %p | sort | xargs'), '0 0 2 2\n');
});

test("a problem names users' topics first, and the list of groups says how long each has lagged", async (t) => {
  const [node, , last] = await startCluster(t);
  await eventually(() => node.run('klamm cluster status --check'));
  await node.run('klamm topic create orders; seq 3 | klamm produce orders; klamm group reset g --topic orders --to-earliest --execute');
  await eventually(async () => assert.ok((await node.api('/groups')).items[0].behind_seconds > 0));
  await last.kill();
  await eventually(async () => {
    const { text, topics } = (await node.api('/cluster')).problems.at(-1);
    assert.deepEqual([text, topics], ['Not all replicas are in sync in 3 partitions of 2 topics.', ['orders', '__consumer_offsets']]);
  });
  assert.ok((await node.api('/history?seconds=60')).partial_nodes.includes(3));
});

test('an open transaction in the topic of queries hides only its own records', async (t) => {
  const [node, topic] = [await startNode(t), '_klamm-sql.ANONYMOUS.queries'];
  const query = JSON.stringify({ topic_id: '00000000-0000-4000-8000-000000000001', kind: 'table', select: 'SELECT 1', sources: {}, state: 'paused' });
  await node.run(`klamm topic create ${topic}; echo '${query}' | klamm produce ${topic} --key committed`);
  node.background(t, 'produce', topic, '--key', 'pending', '--transaction').stdin.write(`${query}\n`);
  await eventually(async () => assert.equal((await node.json(`klamm topic describe ${topic}`)).partitions[0].end_offset, 2));
  assert.deepEqual((await node.api('/queries')).map((it) => it.name), ['committed']);
});
