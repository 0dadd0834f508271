// Modal dialogs, and the form with which each change is made. While the user types, a dry run shows the change's command.

import { ApiError, asApiError, post, refresh } from './api.js';
import { h, redraw, valueOf } from './dom.js';
import { line } from './format.js';
import { button, command, sentence, toast } from './widgets.js';

const DRY_RUN_DELAY_MS = 200;

/** @type {{ title: string, view: () => Child, opener: Element | null } | null} */
let current = null;

/** @param {string} title @param {() => Child} view */
export function openDialog(title, view) {
  current = { title, view, opener: current?.opener ?? document.activeElement };
  redraw();
}

export function closeDialog() {
  const opener = current?.opener;
  current = null;
  redraw();
  queueMicrotask(() => opener instanceof HTMLElement && opener.focus());
}

/** @param {() => Child} view */
export function isOpen(view) {
  return current?.view === view;
}

export function hasDialog() {
  return current !== null;
}

export function dialog() {
  const oncancel = (/** @type {Event} */ event) => {
    event.preventDefault();
    closeDialog();
  };
  return current && h('dialog', { key: current.title, 'aria-label': current.title, oncancel }, h('h2', null, line(current.title)), current.view());
}

/** A labelled control that keeps its value in `values`. @param {Field} field @param {Values} values @param {() => void} changed */
export function control({ name, label, kind = 'text', options, placeholder, hint, required, autocomplete, isWide, error }, values, changed) {
  const oninput = (/** @type {Event} */ event) => {
    values[name] = valueOf(event);
    changed();
  };
  if (kind === 'check') return h('label.check', null, h('input', { name, type: 'checkbox', checked: Boolean(values[name]), oninput }), label);
  const props = { name, value: values[name] ?? '', oninput, placeholder, required, spellcheck: 'false', 'aria-invalid': error ? 'true' : null };
  const input = options
    ? h('select', props, options.map((it) => h('option', null, it)))
    : h(kind === 'area' ? 'textarea' : 'input', { ...props, type: kind !== 'area' && kind, autocomplete: autocomplete ?? (kind === 'password' ? null : 'off') });
  return h('label.field', { key: name, class: (kind === 'area' || isWide) && 'whole' },
    h('span', null, label), input, error && h('small.error', { role: 'alert' }, error), hint && h('small', null, sentence(hint)));
}

/** @param {ApiError | null} error */
export function errorBox(error) {
  return error && h('p.error', { role: 'alert' }, error.message, error.remedy && [' ', sentence(error.remedy)]);
}

/** @template {PostPath} P @param {Change<P>} change */
export function openChange(change) {
  const { title, path, fields = [], input, submit, warning, confirm, preview, done } = change;
  /** @type {Values} */
  const values = Object.fromEntries(fields.map((it) => [it.name, it.value ?? it.options?.[0] ?? '']));
  /** @type {{ planned: Output<P> | null, error: ApiError | null, isBusy: boolean, edits: number, typed: Values }} */
  const state = { planned: null, error: null, isBusy: false, edits: 0, typed: {} };
  const send = async (isDryRun = false) => post(path, input(values), { isDryRun });
  const folded = new Set(fields.filter((it) => it.isFolded));
  /** Why the last submission was refused, by field. @type {Map<Field, string>} */
  const faults = new Map();

  /** Moves the lines `label: reason` to their fields. */
  const refused = (/** @type {ApiError} */ error) => {
    faults.clear();
    const others = [];
    for (const text of error.message.split('\n')) {
      const field = fields.find((it) => text.startsWith(`${it.label}: `) && !faults.has(it));
      if (field) faults.set(field, text.slice(field.label.length + 2));
      else others.push(text);
    }
    faults.forEach((_, field) => folded.delete(field));
    state.error = others.length ? new ApiError(error.status, others.join('\n'), error.remedy) : null;
    redraw();
    focusField(fields.find((it) => faults.has(it)));
  };
  const unfold = () => {
    const [first] = folded;
    folded.clear();
    redraw();
    focusField(first);
  };

  const plan = async (/** @type {number} */ edit) => {
    if (edit !== state.edits) return;
    const answer = fields.some((it) => it.required && !values[it.name]) ? null : await send(true).catch(asApiError);
    if (edit !== state.edits) return;
    Object.assign(state, answer instanceof ApiError ? { planned: null, error: answer } : { planned: answer, error: null });
    redraw();
  };
  const edited = () => {
    setTimeout(plan, DRY_RUN_DELAY_MS, ++state.edits);
    redraw();
  };
  const isConfirmed = () => confirm === undefined || state.typed.confirm === line(confirm) || /[\p{Cc}\p{Cf}]/u.test(confirm);
  const onsubmit = async (/** @type {Event} */ event) => {
    event.preventDefault();
    if (state.isBusy || !isConfirmed()) return;
    Object.assign(state, { isBusy: true, edits: state.edits + 1 });
    redraw();
    const answer = await send().catch(asApiError);
    state.isBusy = false;
    if (answer instanceof ApiError) return refused(answer);
    /** @type {Schemas['Changed']} */ (answer).notes.forEach(toast);
    closeDialog();
    done?.(values);
    refresh();
  };

  openDialog(title, () => h('form', { onsubmit },
    warning && h('p', null, warning),
    h('div.fields', null, fields.map((it) => !folded.has(it) && control({ ...it, error: faults.get(it) }, values, edited))),
    folded.size > 0 && button(`Show ${folded.size} more`, unfold),
    confirm !== undefined && control({ name: 'confirm', label: `Type ${line(confirm)} to confirm` }, state.typed, redraw),
    state.planned && preview?.(state.planned),
    errorBox(state.error),
    state.planned && equivalent(/** @type {Schemas['Changed']} */ (state.planned).command),
    h('div.buttons', null,
      button('Cancel', closeDialog),
      h('button', { class: confirm === undefined ? 'primary' : 'danger', disabled: state.isBusy || !isConfirmed() }, submit))));
  plan(0);
}

/** Once the redraw that is due has shown it. @param {Field | undefined} field */
function focusField(field) {
  if (field) queueMicrotask(() => document.getElementsByName(field.name)[0]?.focus());
}

/** @param {string} text A command. */
export function equivalent(text) {
  return h('div.equivalent', null, h('small', null, 'The same on the command line'), command(text));
}

/** The lines `name=value` of a text area. @param {string} text @returns {[string, string][]} */
export function assignments(text) {
  return text.split('\n').filter((it) => it.trim()).map((it) => {
    const at = it.indexOf('=');
    if (at < 1) throw new ApiError(400, `“${it}” must have the form name=value.`);
    return [it.slice(0, at).trim(), it.slice(at + 1).trim()];
  });
}

/** A whole number, or null for an empty field. @param {string} text */
export function optionalCount(text) {
  if (!/^\d{0,9}$/.test(text.trim())) throw new ApiError(400, `“${text}” isn’t a whole number.`);
  return text.trim() ? Number(text) : null;
}
