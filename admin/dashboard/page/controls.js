// Controls of forms. Each writes to a property of an object, and then calls changed.

import { h } from './dom.js';
import { field } from './parts.js';

/**
 * @typedef {Record<string, any>} Values
 * @typedef {{target: HTMLInputElement}} Input
 */

const verbatim = { autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false' };

/**
 * bind returns the controls for the properties of an object.
 * @param {Values} values
 * @param {() => void} changed
 */
export function bind(values, changed) {
  /** @type {(name: string, value: unknown) => void} */
  const set = (name, value) => {
    values[name] = value;
    changed();
  };
  /** @param {string} name */
  const bound = (name) => ({ name, '.value': values[name], oninput: (/** @type {Input} */ e) => set(name, e.target.value) });
  return {
    /** @type {(name: string, label: string, props?: object) => unknown} */
    input: (name, label, props) => field(label, h('input', { ...verbatim, ...bound(name), ...props })),
    /** @type {(name: string, label: string, props?: object) => unknown} */
    text: (name, label, props) => field(label, h('textarea', { ...verbatim, rows: 1, ...bound(name), ...props })),
    /** @type {(name: string, label: string, options: string[][], props?: object) => unknown} */
    select: (name, label, options, props) => field(label, h('select', { ...bound(name), ...props }, withChosen(options, values[name]))),
    /** @type {(name: string, label: string) => unknown} */
    check: (name, label) => h('label.check',
      h('input', { type: 'checkbox', name, '.checked': values[name], onchange: (/** @type {Input} */ e) => set(name, e.target.checked) }), label),
  };
}

/**
 * withChosen describes options, and adds the chosen value if it is not among them.
 * @param {string[][]} options each a value and a text
 * @param {string} chosen
 */
function withChosen(options, chosen) {
  const all = options.some(([value]) => value === chosen) ? options : [...options, [chosen, chosen]];
  return all.map(([value, text]) => h('option', { key: value, value }, text));
}

/** @type {WeakMap<object, number>} */
const keys = new WeakMap();
let lastKey = 0;

/** @param {object} row */
function keyOf(row) {
  if (!keys.has(row)) keys.set(row, ++lastKey);
  return keys.get(row);
}

/**
 * rows describes a list to which the user adds, and from which they remove.
 * @param {object} list
 * @param {string} list.title
 * @param {string} list.noun for one row
 * @param {Values[]} list.items
 * @param {Values} list.blank the values of a new row
 * @param {(controls: ReturnType<typeof bind>) => unknown} list.row
 * @param {unknown} [list.hint]
 * @param {() => void} changed draws at once
 */
export function rows({ title, noun, items, blank, row, hint }, changed) {
  /** @param {{target: HTMLElement}} event */
  const add = ({ target }) => {
    items.push({ ...blank });
    changed();
    focus([...target.closest('fieldset')?.querySelectorAll('.entry') ?? []].at(-1)?.querySelector('input, select'));
  };
  /** @type {(item: Values) => (event: {target: HTMLElement}) => void} */
  const remove = (item) => ({ target }) => {
    focus(target.closest('fieldset')?.querySelector('.add'));
    items.splice(items.indexOf(item), 1);
    changed();
  };
  return h('fieldset.entries', { key: title, name: title },
    h('legend', title),
    items.map((item, i) => h('.entry', { key: keyOf(item) },
      row(bind(item, changed)),
      h('button.drop', { type: 'button', title: 'Remove', 'aria-label': `Remove ${noun} ${i + 1}`, onclick: remove(item) }, '×'))),
    hint && h('small', hint),
    h('button.add', { type: 'button', onclick: add }, `Add a ${noun}`));
}

/** @param {Element | null | undefined} element */
function focus(element) {
  if (element instanceof HTMLElement) element.focus();
}
