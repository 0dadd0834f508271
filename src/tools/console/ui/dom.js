// Describes elements as plain values, and updates the document to match them. Strings only ever become text nodes.

const SVG = 'http://www.w3.org/2000/svg';
// eslint-disable-next-line no-control-regex
const INVISIBLE = /[\0-\x08\x0b-\x1f\x7f-\x9f\u061c\u200b\u200e\u200f\u2028-\u202e\u2066-\u2069\ufeff]/g;

/** The props that each element was last given. @type {WeakMap<Node, Props>} */
const shown = new WeakMap();
/** @type {() => void} */
let draw = () => {};
let isDrawDue = false;

/**
 * An element. Its name may be followed by classes, as in `div.panel.wide`.
 * @param {string} selector
 * @param {Props | null} [props]
 * @param {Child[]} children
 * @returns {Tag}
 */
export function h(selector, props, ...children) {
  const [name, ...classes] = selector.split('.');
  const all = [...classes, props?.class].filter(Boolean).join(' ');
  return { name, props: { ...props, class: all || null }, children: flatten(children, []) };
}

/** @param {Child} child @param {(Tag | string)[]} into */
function flatten(child, into) {
  if (Array.isArray(child)) child.forEach((it) => flatten(it, into));
  else if (typeof child === 'string' || typeof child === 'number') into.push(visible(String(child)));
  else if (child) into.push(child);
  return into;
}

/** Escapes the characters that are invisible or reorder text. @param {string} text */
function visible(text) {
  return text.replace(INVISIBLE, (it) => `\\u{${it.charCodeAt(0).toString(16)}}`);
}

/** Shows what `view` returns in `root`, now and after each `redraw`. @param {Element} root @param {() => Child} view */
export function mount(root, view) {
  draw = () => {
    const focused = document.activeElement;
    updateChildren(root, flatten(view(), []));
    // Moving an element takes its focus.
    const hasLostFocus = focused !== document.body && document.activeElement === document.body;
    if (hasLostFocus && focused instanceof HTMLElement) focused.focus({ preventScroll: true });
  };
  draw();
}

export function redraw() {
  if (isDrawDue) return;
  isDrawDue = true;
  queueMicrotask(() => {
    isDrawDue = false;
    draw();
  });
}

/** @param {Element} parent @param {(Tag | string)[]} children */
function updateChildren(parent, children) {
  // A child reuses the first node with its name and key.
  /** @type {Map<string, ChildNode[]>} */
  const reusable = new Map();
  for (const node of [...parent.childNodes].reverse()) {
    const id = `${node.nodeName.toLowerCase()} ${shown.get(node)?.key ?? ''}`;
    reusable.set(id, reusable.get(id) ?? []).get(id)?.push(node);
  }
  const nodes = children.map((child) => {
    if (typeof child === 'string') return reusable.get('#text ')?.pop() ?? document.createTextNode('');
    return reusable.get(`${child.name} ${child.props.key ?? ''}`)?.pop() ?? create(parent, child.name);
  });
  for (const unused of reusable.values()) unused.forEach((node) => node.remove());

  let next = parent.firstChild;
  nodes.forEach((node, index) => {
    if (node === next) next = node.nextSibling;
    else parent.insertBefore(node, next);
    const child = children[index];
    if (typeof child !== 'string') update(/** @type {HTMLElement} */ (node), child);
    else if (node.nodeValue !== child) node.nodeValue = child;
  });
}

/** @param {Element} parent @param {string} name */
function create(parent, name) {
  const isSvg = name === 'svg' || parent.namespaceURI === SVG;
  return isSvg ? document.createElementNS(SVG, name) : document.createElement(name);
}

/** @param {HTMLElement} element @param {Tag} tag */
function update(element, { props, children }) {
  const before = shown.get(element);
  shown.set(element, props);
  // A select needs its options before its value.
  updateChildren(element, children);
  for (const name of new Set([...Object.keys(before ?? {}), ...Object.keys(props)])) {
    if (name === 'value' || name === 'checked' || props[name] !== before?.[name]) set(element, name, props[name]);
  }
  if (!before && element instanceof HTMLDialogElement) element.showModal();
  if (!before && props.autofocus) element.focus();
}

/** @param {HTMLElement} element @param {string} name @param {unknown} value */
function set(element, name, value) {
  if (name === 'key') return;
  if (name.startsWith('on') || ['value', 'defaultValue', 'checked'].includes(name)) {
    if (Reflect.get(element, name) !== value) Reflect.set(element, name, value ?? null);
  } else if (name === 'style') {
    element.style.cssText = '';
    for (const [property, it] of Object.entries(value ?? {})) element.style.setProperty(property, String(it));
  } else if (value === null || value === undefined || value === false) {
    element.removeAttribute(name);
  } else {
    element.setAttribute(name, value === true ? '' : visible(String(value)));
  }
}

/** The value of the control that an event comes from. @param {Event} event */
export function valueOf(event) {
  const control = /** @type {HTMLInputElement} */ (event.target);
  return control.type === 'checkbox' && !control.checked ? '' : control.value;
}
