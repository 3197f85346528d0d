// The Compose file that a stack keeps, and what has changed since it was deployed.

import { h } from './dom.js';
import { when } from './parts.js';

/**
 * @typedef {object} StackFile
 * @property {string} Compose
 * @property {string} [By]
 * @property {string} [Deployed]
 * @property {{Name: string, Action: string}[]} [Since]
 * @property {string} [NotKept]
 */

/** @type {Record<string, string>} */
const verbs = { create: 'added', update: 'changed', remove: 'removed' };

/** @param {{Name: string, Action: string}[]} changes */
export const byHand = (changes) => changes.map(({ Name, Action }) => `${Name} was ${verbs[Action]}`).join(', ');

/** @param {StackFile} [file] */
export function origin(file) {
  if (!file) return null;
  if (file.NotKept) return h('p.origin', `The Compose file is not available: ${file.NotKept}.`);
  if (!file.Compose) return h('p.origin', 'This stack has no stored Compose file. The file is stored when you deploy here or with "skep stack deploy", but not with "docker stack deploy".');
  return [
    file.By && h('p.origin', `Deployed from its Compose file by ${file.By} `, when(new Date(file.Deployed ?? 0)), '.'),
    file.Since && h('p.warning', `The stack has been changed since that deployment, so its file may be out of date: ${byHand(file.Since)}.`),
  ];
}
