// The form that exchanges a password or a token for a session.

import { asApiError, logIn, login } from './api.js';
import { control, errorBox } from './dialog.js';
import { h, redraw } from './dom.js';
import { button } from './widgets.js';

/** @type {{ values: Values, usesToken: boolean, error: import('./api.js').ApiError | null }} */
const form = { values: {}, usesToken: false, error: null };

/** @param {Event} event */
async function submit(event) {
  event.preventDefault();
  const { user = '', password = '', token = '' } = form.values;
  const basic = btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)));
  form.error = await logIn(form.usesToken ? `Bearer ${encodeURI(token.trim())}` : `Basic ${basic}`).then(() => null, asApiError);
  form.values = form.error ? { user } : {};
  redraw();
}

export function loginPage() {
  /** @type {Field[]} */
  const fields = form.usesToken
    ? [{ name: 'token', label: 'Token', kind: 'password', required: true, hint: '`klamm token create` makes one.' }]
    : [{ name: 'user', label: 'User', required: true }, { name: 'password', label: 'Password', kind: 'password', required: true }];
  const switchKind = () => {
    Object.assign(form, { usesToken: !form.usesToken, error: null });
    redraw();
  };
  const hasEnded = /ended|revoked/.test(login.reason ?? '');
  return h('main.login', null, h('form.panel', { onsubmit: submit },
    h('img', { src: 'icon.svg', alt: '', width: 40, height: 40 }),
    h('h1', null, 'Log in to Klamm'),
    h('p.muted', null, hasEnded ? 'Your session has ended.' : 'Use one of the broker’s own users. You can do here what its ACLs allow.'),
    fields.map((it) => h('div', { key: it.name }, control(it, form.values, redraw))),
    errorBox(form.error),
    h('button.primary', null, 'Log in'),
    button(form.usesToken ? 'Use a password' : 'Use a token', switchKind, 'quiet')));
}
