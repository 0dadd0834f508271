// Real nodes on free ports, and the command line that talks to them.

import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

export const WAIT_MAX_MS = 60_000;
const BINARY = process.env.KLAMM_BINARY;

/** Repeats the check until it no longer throws. */
export async function eventually(check) {
  const deadline = Date.now() + WAIT_MAX_MS;
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) throw error;
      await sleep(100);
    }
  }
}

/** Below the ephemeral ports, so that no outgoing connection takes one while its node is down. */
let nextPort = 20_000 + (process.pid % 100) * 100;

async function freePort() {
  const server = createServer().listen((nextPort += 1), '127.0.0.1');
  const port = await once(server, 'listening').then(() => server.address().port, () => null);
  await new Promise((resolve) => server.close(resolve));
  return port ?? freePort();
}

class Node {
  scheme = 'http';
  /** Further arguments of the server, and variables of the command line. */
  serverArguments = [];
  clientVariables = {};

  static async create(t, settings = {}) {
    const node = new Node();
    const root = mkdtempSync(join(tmpdir(), 'klamm-console-'));
    node.directory = join(root, 'files');
    mkdirSync(join(node.directory, 'input'), { recursive: true });
    node.ports = {};
    node.settings = {
      'node.data_dir': join(root, 'data'),
      'groups.initial_rebalance_delay_ms': 0,
      'groups.offsets_topic_num_partitions': 2,
      'transactions.state_log_num_partitions': 2,
      'connect.read_directories': join(node.directory, 'input'),
    };
    for (const listener of ['native', 'kafka', 'peer', 'http']) {
      node.ports[listener] = await freePort();
      node.settings[`listeners.${listener}.bind`] = `127.0.0.1:${node.ports[listener]}`;
    }
    Object.assign(node.settings, settings);
    t.after(async () => {
      await node.kill();
      rmSync(root, { recursive: true });
    });
    return node;
  }

  get url() {
    return `${this.scheme}://127.0.0.1:${this.ports.http}`;
  }

  async start() {
    const variables = Object.entries(this.settings).map(([key, value]) => [`KLAMM__${key.toUpperCase().replaceAll('.', '__')}`, String(value)]);
    this.process = spawn(BINARY, ['server', ...this.serverArguments], { env: Object.fromEntries(variables), cwd: this.directory, stdio: ['ignore', 'ignore', 'pipe'] });
    this.log = '';
    this.process.stderr.on('data', (text) => (this.log += text));
    const isRunning = () => this.process.exitCode === null;
    await eventually(async () => isRunning() && assert.equal((await this.request('/health').catch(() => ({}))).status, 200, this.log));
    assert.ok(isRunning(), this.log);
    return this;
  }

  async kill() {
    if (this.process?.kill('SIGKILL')) await once(this.process, 'exit');
  }

  get #environment() {
    const PATH = `${dirname(BINARY)}:${process.env.PATH}`;
    return { PATH, KLAMM_BOOTSTRAP: `127.0.0.1:${this.ports.native}`, KLAMM_REGISTRY: this.url, KLAMM_CONNECT_URL: this.url, ...this.clientVariables };
  }

  /** The output of a shell command, which must succeed. */
  run(command) {
    return new Promise((resolve, reject) => {
      const options = { env: this.#environment, cwd: this.directory, maxBuffer: 1 << 28 };
      execFile('bash', ['--norc', '-euo', 'pipefail', '-c', command], options, (error, stdout) => (error ? reject(error) : resolve(stdout))).stdin.end();
    });
  }

  async json(command) {
    return JSON.parse(await this.run(`${command} --output json`));
  }

  /** Runs a command until the test ends. */
  background(t, ...words) {
    const child = spawn(BINARY, words, { env: this.#environment, stdio: ['pipe', 'ignore', 'ignore'] });
    t.after(() => child.kill('SIGKILL'));
    return child;
  }

  /** With a body it is a POST of JSON. */
  request(path, { body, headers } = {}) {
    return new Promise((resolve, reject) => {
      const all = { ...(body && { 'Content-Type': 'application/json' }), ...headers };
      const options = { method: body ? 'POST' : 'GET', headers: all, rejectUnauthorized: false, agent: false };
      (this.scheme === 'https' ? https : http).request(this.url + path, options, async (response) => {
        const text = Buffer.concat(await response.toArray()).toString();
        const isJson = response.headers['content-type'] === 'application/json';
        resolve({ status: response.statusCode, headers: response.headers, body: isJson ? JSON.parse(text) : text });
      }).on('error', reject).end(body && JSON.stringify(body));
    });
  }

  /** The body of an answer of the API, which must be a success. */
  async api(path, body, headers) {
    const answer = await this.request(`/api/v1${path}`, { body, headers });
    assert.equal(answer.status, 200, JSON.stringify(answer.body));
    return answer.body;
  }
}

export async function startNode(t, settings) {
  return (await Node.create(t, settings)).start();
}

export async function startCluster(t, settings = {}) {
  const nodes = [];
  for (const id of [1, 2, 3]) {
    nodes.push(await Node.create(t, { 'node.id': id, 'cluster.secret': 'the-shared-secret-of-this-test-cluster', 'topics.default_replication_factor': 3, ...settings }));
  }
  const members = nodes.map((it, index) => `${index + 1}@127.0.0.1:${it.ports.peer}`).join(',');
  nodes.forEach((it) => (it.settings['cluster.nodes'] = members));
  await Promise.all(nodes.map((it) => it.start()));
  return nodes;
}

/** It makes backups in the directory `bucket`. */
export async function startNodeWithBucket(t) {
  const node = await Node.create(t, { 'remote.url': 'bucket', 'remote.backup_key_file': 'key', 'log.retention_check_interval_ms': 100 });
  await node.run('echo the-backup-key-of-this-test-cluster >key; chmod 600 key');
  await node.start();
  await node.run('klamm backup now');
  return node;
}

/** As `klamm security init` sets it up. Its commands run as the administrator. */
export async function startSecureNode(t) {
  const node = await Node.create(t);
  await node.run('klamm security init');
  node.scheme = 'https';
  node.settings['listeners.native.advertised'] = node.settings['listeners.native.bind'];
  node.serverArguments = ['--config', join(node.directory, 'security/node-1/klamm.toml')];
  node.clientVariables = { KLAMM_CLIENT_PROFILE: join(node.directory, 'security/admin') };
  return node.start();
}

export function basic(user, password) {
  return { Authorization: `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}` };
}
