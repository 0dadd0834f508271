// The manual's site, opened from its files as in the archive. run.sh has built it in the directory `site`.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';

import { openPage } from './browser.js';

/** The test also fails on a request for anything but an existing file. */
async function openBrowser(t, options) {
  const { page, problems } = await openPage(t, options);
  page.on('request', (request) => /^(file|data):/.test(request.url()) || problems.push(`a request to ${request.url()}`));
  page.on('requestfailed', (request) => /NOT_FOUND/.test(request.failure().errorText) && problems.push(`there is no ${request.url()}`));
  return page;
}

test("the manual's search answers a newcomer's questions with its first three results", async (t) => {
  const page = await openBrowser(t, {});
  for (const [words, answer] of [
    ['restore yesterday', 'operating/restore.html'],
    ['server.properties', 'guides/move-from-kafka.html'],
    ['queue work flags', '#klamm-queue-work'],
    ['insync', '.html'],
    ['ready for production', 'operating/production.html'],
  ]) {
    await page.goto(`${pathToFileURL('site/index.html')}?search=${encodeURIComponent(words)}`);
    const results = page.locator('#mdbook-searchresults a');
    await results.first().waitFor();
    const links = await results.evaluateAll((all) => all.slice(0, 3).map((link) => link.href));
    assert.ok(links.some((link) => link.includes(answer)), `${words}: ${links}`);
  }
});

test("the manual's widest pages fit a phone", async (t) => {
  const page = await openBrowser(t, { viewport: { width: 360, height: 740 }, colorScheme: 'dark' });
  for (const file of ['operating/production', 'reference/commands', 'reference/performance', 'reference/settings', 'reference/sql']) {
    await page.goto(pathToFileURL(`site/${file}.html`).href);
    const excess = await page.locator('.content').evaluate((content) => content.scrollWidth - content.clientWidth);
    assert.equal(excess, 0, file);
  }
});
