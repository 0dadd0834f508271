// Calls the JSON API, and keeps asking for what the page currently shows.

import { redraw } from './dom.js';

const API = '../api/v1';
const TIMEOUT_MS = 35_000;
/** Data that is this much older than its interval is shown as stale. */
const STALE_AFTER_MS = 4000;

export class ApiError extends Error {
  /** @param {number} status 0 if the node didn't answer. @param {string} message @param {string | null} [remedy] */
  constructor(status, message, remedy) {
    super(message);
    this.status = status;
    this.remedy = remedy;
  }
}

/** @param {unknown} error */
export function asApiError(error) {
  if (error instanceof ApiError) return error;
  throw error;
}

/** Why the node wants a login, while it does. @type {{ reason: string | null }} */
export const login = { reason: null };

/** @param {string} target @param {RequestInit} request @returns {Promise<any>} */
async function send(target, request) {
  const signal = AbortSignal.any([AbortSignal.timeout(TIMEOUT_MS), ...(request.signal ? [request.signal] : [])]);
  let response, text;
  try {
    response = await fetch(API + target, { ...request, signal });
    text = await response.text();
  } catch {
    throw new ApiError(0, 'This node isn’t answering.');
  }
  const body = response.headers.get('Content-Type') === 'application/json' ? JSON.parse(text) : null;
  if (response.ok) return body;
  const error = new ApiError(response.status, body?.message ?? `HTTP ${response.status}`, body?.remedy);
  if (error.status === 401 && !target.startsWith('/session/')) {
    login.reason ??= error.message;
    redraw();
  }
  throw error;
}

/** @param {object} query */
function queryString(query) {
  const given = Object.entries(query).filter(([, value]) => value !== undefined && value !== null);
  return given.length ? `?${new URLSearchParams(given)}` : '';
}

/** @template {ReadPath} P @param {P} path @param {Query<P>} [query] @returns {Promise<Output<P>>} */
export function get(path, query) {
  return send(path + queryString(query ?? {}), {});
}

/**
 * @template {PostPath} P
 * @param {P} path @param {Input<P>} input @param {{ isDryRun?: boolean, signal?: AbortSignal }} [options]
 * @returns {Promise<Output<P>>}
 */
export function post(path, input, { isDryRun, signal } = {}) {
  const headers = { 'Content-Type': 'application/json' };
  return send(path + (isDryRun ? '?dry_run=true' : ''), { method: 'POST', headers, body: JSON.stringify(input), signal });
}

/** Starts a session with this value of the header `Authorization`. @param {string} credentials */
export async function logIn(credentials) {
  await send('/session/start', { method: 'POST', headers: { Authorization: credentials } });
  const session = await get('/session').catch(asApiError);
  if (session instanceof ApiError || !session.has_session) {
    throw new ApiError(401, 'The browser didn’t keep the session’s cookie, which needs an https:// address.');
  }
  login.reason = null;
  forgetAll();
}

export async function logOut() {
  await send('/session/end', { method: 'POST' });
  forgetAll();
}

/** @typedef {Watched<any> & { isUsed: boolean, timer?: number, load: () => void }} Watch */

/** By path and query. @type {Map<string, Watch>} */
const watches = new Map();

/**
 * The latest answer to a request. It is repeated for as long as each redraw asks for it.
 * @template {ReadPath} P
 * @param {P} path @param {Query<P>} [query] @param {number} [intervalMs]
 * @returns {Watched<Output<P>>}
 */
export function watch(path, query, intervalMs = 2000) {
  const target = path + queryString(query ?? {});
  const found = watches.get(target) ?? startWatch(target, intervalMs);
  found.isUsed = true;
  found.isStale = found.data !== undefined && Date.now() - found.updated > intervalMs + STALE_AFTER_MS;
  return found;
}

/** @param {string} target @param {number} intervalMs */
function startWatch(target, intervalMs) {
  let requests = 0;
  const load = async () => {
    clearTimeout(started.timer);
    const request = ++requests;
    const began = Date.now();
    const answer = document.hidden && started.data ? started.data : await send(target, {}).catch(asApiError);
    if (request !== requests || watches.get(target) !== started) return;
    if (!(answer instanceof ApiError)) Object.assign(started, { data: answer, error: undefined, updated: Date.now() });
    // What is forbidden or deleted must not stay on the screen.
    else Object.assign(started, { error: answer, data: [403, 404].includes(answer.status) ? undefined : started.data });
    started.timer = setTimeout(load, Math.min(2 ** 30, Math.max(intervalMs, 2 * (Date.now() - began))));
    redraw();
  };
  // A list keeps its rows while the answer to another search is on its way.
  const previous = [...watches].find(([it]) => scope(it) === scope(target))?.[1];
  /** @type {Watch} */
  const started = { data: previous?.data, updated: Date.now(), isStale: false, isUsed: true, load };
  watches.set(target, started);
  load();
  return started;
}

/** What a request is about, without its search, order and page. @param {string} target */
function scope(target) {
  return target.startsWith('/record') ? target : target.replace(/[?&](search|sort|by_lag|offset|internal|seconds)=[^&]*/g, '');
}

/** Stops the requests that nothing has asked for since the last call. */
export function sweep() {
  for (const [target, it] of watches) {
    if (!it.isUsed) {
      clearTimeout(it.timer);
      watches.delete(target);
    }
    it.isUsed = false;
  }
}

export function refresh() {
  watches.forEach((it) => it.load());
}

function forgetAll() {
  watches.clear();
  redraw();
}
