// The actions that remove services, stacks, secrets and configs. Each says what goes before it asks.

import { button } from './actions.js';
import { call } from './api.js';
import { openDialog } from './dialog.js';
import { h } from './dom.js';
import { skep } from './format.js';
import { facts, list } from './parts.js';
import { go, href } from './route.js';
import { sorted, swarm } from './swarm.js';

/** @typedef {{id: string, Name: string, Stack?: string, Swarm?: string[]}} Named */

const volumesStay = 'Named volumes stay, with their data.';

/** @param {Named} s */
export const removeService = (s) => button('Remove', () => openDialog('Remove', s.Name, {
  destroys: true,
  body: () => [
    h('p', 'Stops its tasks, and removes the service with its logs. This cannot be undone.'),
    h('p', `${volumesStay} So do secrets, configs and networks.`),
  ],
  line: () => skep('service', 'rm', s.Name),
  run: () => call('DELETE', `/services/${s.id}`).then(() => go(href('services'))),
}));

/**
 * @param {string} kind secret or config
 * @param {Named} record
 * @param {Named[]} users
 */
export const removePayload = (kind, record, users) => button('Remove', () => openDialog('Remove', record.Name, {
  destroys: true,
  body: () => [
    h('p', `Removes the ${kind} with its data. This cannot be undone.`),
    users.length > 0 && h('p.warning', `It cannot be removed while these services use it: ${users.map((s) => s.Name).join(', ')}.`),
    record.Swarm?.includes('backups') && h('p.warning', 'It is a backup target. Backups stop, and nobody can restore one without its password: keep a copy of the password.'),
  ],
  line: () => skep(kind, 'rm', record.Name),
  run: () => call('DELETE', `/${kind}s/${record.id}`),
}));

/** @param {string} name */
export const removeStack = (name) => button('Remove', () => {
  // Only what the dialog names is removed. Services go first, because they use the others.
  const parts = ['Services', 'Secrets', 'Configs', 'Networks'].map((title) => (
    { title, records: /** @type {Named[]} */ (sorted(swarm[title.toLowerCase()])).filter((record) => record.Stack === name) }));
  openDialog('Remove', name, {
    destroys: true,
    body: () => [
      h('p', 'Removes these objects, along with the releases and the stored Compose file of the stack. This cannot be undone.'),
      facts(Object.fromEntries(parts.map(({ title, records }) => [title, list(records.map((record) => record.Name))]))),
      h('p', volumesStay),
      parts.some(({ records }) => records.some((record) => record.Swarm?.includes('backups'))) &&
        h('p.warning', 'One of its secrets is a backup target. Nobody can restore a backup without its password: keep a copy of the password.'),
    ],
    line: () => skep('stack', 'rm', name),
    run: () => removeAll(parts).then(() => go(href('stacks'))),
  });
});

/**
 * removeAll goes on after an error, as docker does, and can be tried again.
 * @param {{title: string, records: Named[]}[]} parts
 */
async function removeAll(parts) {
  /** @type {string[]} */
  const errors = [];
  for (const { title, records } of parts) {
    for (const { id, Name } of records) {
      await call('DELETE', `/${title.toLowerCase()}/${id}`).catch((error) => error.status === 404 || errors.push(`${Name}: ${error.message}`));
    }
  }
  if (errors.length) throw new Error(`These were not removed:\n${errors.join('\n')}`);
}
