// The dialog of an action. It shows the command line, and keeps what was typed if the node refuses.

import { h, render } from './dom.js';
import { command, failure } from './parts.js';

/**
 * @typedef {object} Action
 * @property {(redraw: () => void) => unknown} body describes the text and the controls
 * @property {() => string} line returns the command line
 * @property {() => Promise<unknown>} run
 * @property {() => Promise<unknown>} [load] reads what body and line need
 * @property {boolean} [destroys]
 */

let opened = 0;

/**
 * @param {string} label of the button that carries the action out
 * @param {string} name of the object
 * @param {Action} action
 */
export function openDialog(label, name, { body, line, run, load, destroys }) {
  const dialog = document.body.appendChild(document.createElement('dialog'));
  const title = `dialog-title-${++opened}`; // one dialog may open the next
  const state = { ready: !load, busy: false, error: '' };
  /** @param {Partial<typeof state>} fields */
  const set = (fields) => {
    Object.assign(state, fields);
    draw();
  };
  /** @param {Event} event */
  const onsubmit = (event) => {
    event.preventDefault();
    if (state.busy) return;
    set({ busy: true, error: '' });
    run().then(() => dialog.close(), (error) => set({ busy: false, error: error.message }));
  };
  /** @type {() => void} */
  const draw = () => render(dialog, h('form', { onsubmit },
    h('h2', { id: title }, name ? `${label}: ${name}` : label),
    state.ready && [body(draw), command(line())],
    failure(state.error),
    h('.actions',
      h('button', { type: 'button', onclick: () => dialog.close() }, 'Cancel'),
      h(destroys ? 'button.primary.destroys' : 'button.primary', { disabled: !state.ready, 'aria-disabled': state.busy && 'true' }, label))));
  draw();
  dialog.setAttribute('aria-labelledby', title);
  dialog.onclose = () => dialog.remove();
  dialog.showModal();
  focusFirst(dialog);
  load?.().then(() => set({ ready: true }), (error) => set({ error: error.message })).then(() => focusFirst(dialog));
}

/**
 * focusFirst selects the first input. Without one, Enter cancels.
 * @param {HTMLDialogElement} dialog
 */
function focusFirst(dialog) {
  const control = dialog.querySelector('input') ?? dialog.querySelector('form > .actions button');
  if (control instanceof HTMLElement) control.focus();
  if (control instanceof HTMLInputElement) control.select();
}
