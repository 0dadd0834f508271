// A page in Chromium. Its test fails on a script error, a violation of the content security policy, a request to another
// host, or an answer that the API's description doesn't allow.

import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { readFileSync } from 'node:fs';

import Ajv from 'ajv/dist/2020.js';
import axe from 'axe-core';
import { chromium } from 'playwright-core';

import { WAIT_MAX_MS } from './nodes.js';

export const description = JSON.parse(readFileSync('openapi.json', 'utf8'));
const ajv = new Ajv({ strict: false, validateFormats: false }).addSchema(description, 'api');

/** Why the description doesn't allow this answer, or null. */
function mismatch(method, path, status, body) {
  const responses = description.paths[path]?.[method]?.responses;
  if (!responses) return 'it is not described';
  const pointer = `paths/${path.replaceAll('/', '~1')}/${method}/responses/${status in responses ? status : 'default'}`;
  const validate = ajv.getSchema(`api#/${pointer}/content/application~1json/schema`);
  return !validate || validate(body) ? null : ajv.errorsText(validate.errors);
}

/** A new page, and the list of its problems, which fail the test. Script errors are among them. */
export async function openPage(t, options) {
  const browser = await chromium.launch({ executablePath: execSync('command -v chromium').toString().trim() });
  const page = await browser.newPage(options);
  page.setDefaultTimeout(WAIT_MAX_MS);
  const problems = [];
  t.after(async () => {
    await browser.close();
    assert.deepEqual(problems, []);
  });
  page.on('pageerror', (error) => problems.push(error.stack));
  return { page, problems };
}

export async function openConsole(t, node, address = '') {
  const { page, problems } = await openPage(t, { ignoreHTTPSErrors: true, timezoneId: 'Europe/Berlin', viewport: { width: 1300, height: 900 } });
  page.on('dialog', (dialog) => problems.push(`a script has opened a dialog: ${dialog.message()}`));
  page.on('console', (it) => it.type() === 'error' && !it.text().startsWith('Failed to load resource') && problems.push(it.text()));
  page.on('request', (it) => new URL(it.url()).origin === node.url || problems.push(`a request to ${it.url()}`));
  page.on('response', async (response) => {
    const path = /\/api\/v1(.*)/.exec(new URL(response.url()).pathname)?.[1];
    const body = path && await response.json().catch(() => undefined);
    const reason = body !== undefined && mismatch(response.request().method().toLowerCase(), path, response.status(), body);
    if (reason) problems.push(`${path}: ${reason}`);
  });
  await page.goto(`${node.url}/console/${address}`);
  return page;
}

/** Waits until the text is visible. */
export function see(within, text) {
  return within.getByText(text).first().waitFor();
}

export function press(within, name) {
  return within.getByRole('button', { name, exact: true }).first().click();
}

export function follow(within, name) {
  return within.getByRole('link', { name, exact: true }).first().click();
}

/** Fills in the open dialog's fields by their names, and submits it. Returns the command that it has shown. */
export async function submit(page, values = {}, expectedInCommand = 'klamm') {
  const dialog = page.getByRole('dialog');
  for (const [name, value] of Object.entries(values)) {
    const field = dialog.locator(`[name="${name}"]`);
    if (value === true) await field.check();
    else if (await field.evaluate((it) => it.tagName === 'SELECT')) await field.selectOption(value);
    else await field.fill(value);
  }
  const command = await dialog.locator('.command code', { hasText: expectedInCommand }).textContent();
  await dialog.locator('.buttons button').last().click();
  await dialog.waitFor({ state: 'detached' });
  return command;
}

export async function assertAccessible(page) {
  await page.locator('.loading').first().waitFor({ state: 'detached' });
  await page.evaluate(axe.source);
  const { violations } = await page.evaluate(() => window.axe.run({ resultTypes: ['violations'], preload: false }));
  const serious = violations.filter((it) => ['serious', 'critical'].includes(it.impact));
  assert.deepEqual(serious.map((it) => `${page.url()}: ${it.id}: ${it.nodes[0].html}`), []);
}
