// The dialog that takes a login to a registry.

import { call } from './api.js';
import { bind } from './controls.js';
import { openDialog } from './dialog.js';
import { h } from './dom.js';
import { skep } from './format.js';
import { logins, registryName } from './logins.js';

/**
 * loginButton also names the registries that have a login.
 * @param {() => void} changed
 */
export function loginButton(changed) {
  return h('p',
    h('button', { type: 'button', onclick: () => ask(changed) }, 'Log in to a registry'), ' ',
    h('small', [...logins].map(([name, { username }]) => `${username} at ${name}`).join(', ')));
}

/** @param {() => void} changed */
function ask(changed) {
  const typed = { registry: '', username: '', password: '' };
  openDialog('Log in', '', {
    body: (redraw) => {
      const c = bind(typed, redraw);
      return [
        h('p', 'Services that you deploy or change from this page store the login for their image, encrypted. The page forgets it when you reload.'),
        c.input('registry', 'Registry', { placeholder: 'docker.io' }),
        c.input('username', 'User', { required: true }),
        c.input('password', 'Password or token', { type: 'password', required: true }),
      ];
    },
    line: () => skep('login', '-u', typed.username, registryName(typed.registry)),
    run: async () => {
      const login = { username: typed.username.trim(), password: typed.password, serveraddress: registryName(typed.registry) };
      await call('POST', '/auth', login);
      logins.set(login.serveraddress, login);
      changed();
    },
  });
}
