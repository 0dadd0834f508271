// Starts the console, and draws what surrounds each page.

import { asApiError, login, logOut, refresh, sweep, watch } from './api.js';
import { dialog } from './dialog.js';
import { h, mount, redraw } from './dom.js';
import { line } from './format.js';
import { listenToKeys, openHelp, openJump } from './keyboard.js';
import { followLinks, link, pageName } from './location.js';
import { loginPage } from './login.js';
import { PAGES, SECTIONS } from './pages.js';
import { sweepRecords } from './pages/record_list.js';
import { button, empty, loaded, status, toast, toastList } from './widgets.js';

const THEME = 'klamm-theme';

function view() {
  const shown = login.reason === null ? framedPage() : loginPage();
  sweep();
  sweepRecords();
  return shown;
}

function framedPage() {
  const watched = watch('/session', undefined, 3000);
  const session = watched.data;
  if (!session) return h('main.login', null, loaded(watched, () => null));
  const page = PAGES.get(pageName())?.() ?? { title: ['Not found'], section: '', content: empty('Not found', 'The console has no such page.') };
  document.title = `${page.title.at(-1)} · Klamm`;
  const outage = watched.error && h('div.outage', { role: 'alert' },
    `Node ${session.node} isn’t answering, so this page is out of date. It keeps trying, and any other node has the same console.`);
  return [
    sidebar(page, session),
    h('div.frame', { class: page.drawer && 'with-drawer' }, header(page, session), outage, h('main', { key: pageName() }, page.content)),
    page.drawer,
    dialog(),
    toastList(),
  ];
}

/** @param {Page} page @param {Schemas['Session']} session */
function sidebar(page, session) {
  const links = SECTIONS.map(({ page: name, label, icon }) =>
    h('a', { href: link(name), 'aria-current': name === page.section && 'page', title: label },
      h('svg', { viewBox: '0 0 16 16', 'aria-hidden': 'true' }, h('path', { d: icon })), h('span', null, label)));
  return h('nav.sidebar', { 'aria-label': 'Sections' },
    h('a.brand', { href: link('') }, h('img', { src: 'icon.svg', alt: '', width: 24, height: 24 }), h('span', null, 'Klamm')),
    links,
    h('div.colophon', null, h('div', null, `Version ${session.version}, node ${session.node}`), h('a', { href: '../api/v1/openapi.json' }, 'API'), ' · ', button('Shortcuts', openHelp, 'plain')));
}

/** @param {Page} page @param {Schemas['Session']} session */
function header(page, session) {
  const crumbs = page.title.map((it, index) =>
    h('li', null, index < page.title.length - 1 ? h('a', { href: link(page.section) }, it) : line(it)));
  const askToLogIn = () => {
    login.reason = '';
    redraw();
  };
  return h('header', null,
    h('ol.crumbs', null, h('li.extra', { title: `Cluster ${session.cluster_id}` }, h('a', { href: link('') }, `Cluster ${session.cluster_id.slice(0, 8)}`)), crumbs),
    session.is_read_only && status('idle', 'read-only'),
    h('button.quiet', { onclick: openJump }, 'Jump to', h('kbd.extra', null, 'Ctrl K')),
    button(isDark() ? 'Light' : 'Dark', switchTheme, 'quiet'),
    session.principal && h('span.muted.extra', null, line(session.principal.replace(/^User:/, ''))),
    session.has_session && button('Log out', () => logOut().catch((it) => toast(asApiError(it).message)), 'quiet'),
    !session.principal && session.can_log_in && button('Log in', askToLogIn, 'quiet'));
}

function isDark() {
  const chosen = document.documentElement.dataset.theme;
  return chosen ? chosen === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches;
}

function switchTheme() {
  localStorage.setItem(THEME, isDark() ? 'light' : 'dark');
  applyTheme();
  redraw();
}

function applyTheme() {
  document.documentElement.dataset.theme = localStorage.getItem(THEME) ?? '';
}

applyTheme();
followLinks();
listenToKeys();
mount(/** @type {Element} */ (document.getElementById('console')), view);
addEventListener('visibilitychange', refresh);
// Ages advance even while no answer arrives.
setInterval(() => document.hidden || redraw(), 1000);
