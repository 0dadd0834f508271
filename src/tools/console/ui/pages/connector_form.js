// The form that creates or edits a connector. It sends only the keys that were changed, so hidden passwords stay as they are.

import { ApiError, asApiError, get, watch } from '../api.js';
import { assignments, closeDialog, openChange, openDialog } from '../dialog.js';
import { h } from '../dom.js';
import { table } from '../table.js';
import { action, button, loaded, session, toast } from '../widgets.js';

const CLASS = 'connector.class';
const HIDDEN = '[hidden]';
/** Shown at once, although other keys can take their place. */
const USUAL_KEYS = ['topic', 'topics'];

export function createConnectorButton() {
  const choices = () => [
    loaded(watch('/plugins', undefined, 60_000), (plugins) => h('div.panel', null, table('Plugins', plugins, [
      { title: 'Plugin', cell: (it) => button(it.class, () => openForm(it.class), 'plain') },
      { title: 'Direction', cell: (it) => it.direction },
    ], { key: (it) => it.class }))),
    h('div.buttons', null, button('Cancel', closeDialog)),
  ];
  return action('Create a connector', () => openDialog('Choose a plugin', choices), { needs: neededRight(), kind: 'primary' });
}

/** @param {Schemas['Connector']} connector */
export function editConnectorButton(connector) {
  return action('Edit', () => openForm(connector.config[CLASS] ?? '', connector), { needs: neededRight() });
}

/** Write is enough for one's own connectors. */
function neededRight() {
  return session().rights.includes('alter') ? 'alter' : 'write';
}

/** @param {string} plugin @param {Schemas['Connector']} [connector] */
async function openForm(plugin, connector) {
  const declared = await get('/plugin', { name: plugin }).catch(asApiError);
  if (declared instanceof ApiError) {
    closeDialog();
    return toast(declared.message);
  }
  const stored = new Map(Object.entries(connector?.config ?? {}));
  const names = [...new Set([...declared.map((it) => it.name), ...stored.keys()])].filter((it) => it !== 'name' && it !== CLASS);
  const keys = names.map((name) => keyField(name, stored.get(name), declared.find((it) => it.name === name)));
  const changes = (/** @type {Values} */ values) => {
    const edited = keys.filter((it) => values[it.name] !== it.value).map((it) => [it.label, values[it.name]]);
    return Object.fromEntries([...assignments(values.others), ...edited].map(([key, value]) => [key, value || null]));
  };
  openChange({
    title: connector ? `Edit ${connector.name}` : `New ${plugin.split('.').at(-1)}`,
    path: connector ? '/connector/alter' : '/connector/create',
    warning: connector && 'After a change, the connector restarts and runs with your permissions.',
    fields: [
      ...(connector ? [] : [{ name: 'name', label: 'name', required: true, isWide: true }]),
      ...keys,
      { name: 'others', label: 'Other keys', kind: 'area', hint: 'One `key=value` per line, as for transforms. `key=` removes a key.' },
    ],
    input: (it) => (connector ? { name: connector.name, config: changes(it) } : { name: it.name, config: { [CLASS]: plugin, ...changes(it) } }),
    submit: connector ? 'Save' : 'Create',
  });
}

/** @param {string} name @param {string | null | undefined} value @param {Schemas['PluginKey']} [key] @returns {Field} */
function keyField(name, value, key) {
  const isHidden = value === HIDDEN;
  // A password that is shown is a placeholder, such as ${env:PASSWORD}.
  const isPassword = isHidden || (key?.type === 'PASSWORD' && !value);
  return {
    // A control's name becomes a property of its form, so a key such as `childNodes` needs the prefix.
    name: `key-${name}`,
    label: name,
    kind: isPassword ? 'password' : value?.includes('\n') ? 'area' : 'text',
    // Otherwise the browser may fill in the password of the console.
    autocomplete: isPassword ? 'new-password' : 'off',
    value: isHidden ? '' : value ?? '',
    placeholder: isHidden ? 'Hidden; leave it empty to keep it' : key?.default_value ?? undefined,
    hint: key?.documentation,
    isWide: true,
    isFolded: value === undefined && !key?.required && !USUAL_KEYS.includes(name),
  };
}
