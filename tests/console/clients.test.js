// The page of the clients that send their metrics (KIP-714).

import assert from 'node:assert/strict';
import { on } from 'node:events';
import { connect } from 'node:net';
import { test } from 'node:test';

import { assertAccessible, follow, openConsole, see } from './browser.js';
import { startNode } from './nodes.js';

const [GET_TELEMETRY_SUBSCRIPTIONS, PUSH_TELEMETRY] = [71, 72];

const bytes = (...parts) => Buffer.concat(parts.map((it) => Buffer.from(it)));
/** A field of Protobuf with fewer than 128 bytes. */
const field = (tag, ...parts) => bytes([(tag << 3) | 2, bytes(...parts).length], ...parts);

async function pushGauge(node, client, name, value) {
  const socket = connect(node.ports.kafka, '127.0.0.1');
  /** Returns what follows the response's header, throttle time and error code. */
  const call = async (api, ...body) => {
    const request = bytes([0, api, 0, 0, 0, 0, 0, 1, 0, client.length], client, [0], ...body, [0]);
    socket.write(bytes([0, 0, 0, request.length], request));
    let response = bytes();
    for await (const [chunk] of on(socket, 'data', { close: ['close'] })) {
      response = bytes(response, chunk);
      if (response.length >= 4 && response.length === 4 + response.readInt32BE()) break;
    }
    assert.equal(response.readInt16BE(13), 0);
    return response.subarray(15);
  };
  const instanceAndSubscription = (await call(GET_TELEMETRY_SUBSCRIPTIONS, Buffer.alloc(16))).subarray(0, 20);
  const point = field(1, [(4 << 3) | 1], Float64Array.of(value).buffer);
  const metrics = field(1, field(2, field(2, field(1, name), field(5, point))));
  await call(PUSH_TELEMETRY, instanceAndSubscription, [0, 0, metrics.length + 1], metrics);
  socket.end();
}

test("a client's metrics are shown after the suggested subscription", async (t) => {
  const node = await startNode(t);
  const page = await openConsole(t, node, 'clients');
  await see(page, 'No client metrics yet');
  // A report expires after a few intervals.
  await node.run((await page.locator('.command code').textContent()).replace('15s', '1h'));
  await pushGauge(node, '<b>shop', 'queue.size', 1234.5);
  await follow(page, '<b>shop');
  await page.getByRole('row', { name: /queue_size.*1,234.5/ }).waitFor();
  await assertAccessible(page);
  await page.getByLabel('Search metrics').fill('other');
  await see(page, 'Nothing matches');
});
