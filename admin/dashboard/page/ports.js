// The ports that answer at the nodes' public addresses (api.Ports).

import { h } from './dom.js';
import { badge, empty, failure, list, section, table } from './parts.js';
import { fetched, swarm } from './swarm.js';

/**
 * @typedef {object} Port
 * @property {number} Port
 * @property {number} [Last]
 * @property {string} Protocol
 * @property {string} Owner
 * @property {string} Reach
 * @property {string[]} [From]
 * @property {string[]} Nodes
 * @property {string[]} Addresses
 * @property {boolean} [Private]
 * @property {string} [Hint]
 * @typedef {Record<string, (p: Port) => unknown>} Columns
 */

// Each request makes the manager ask all nodes.
const interval = 10000;
const maxItems = 6;

/** @param {Port} p */
const name = (p) => h('code', `${p.Port}${p.Last ? `-${p.Last}` : ''}/${p.Protocol}`);
/** @param {string[]} items */
const few = (items) => (items.length > maxItems ? `${items.slice(0, maxItems).join(', ')} and ${items.length - maxItems} more` : items.join(', '));
/** @param {Port} p */
const addresses = (p) => list([few(p.Addresses), p.Private && badge('private')].filter(Boolean));
/** @param {Port} p */
const hint = (p) => p.Hint && h('code.long', p.Hint);
/** @param {Port[]} all */
const rows = (all = []) => all.map((p, id) => ({ id, ...p }));

/** @param {Port} p */
function openTo(p) {
  if (p.Reach === 'some') return `only ${few(p.From ?? [])}`;
  if (p.Reach === 'private') return 'only private addresses';
  if (p.Reach === 'nodes') return 'only nodes';
  return badge(p.Reach === 'anyone' ? 'anyone' : 'maybe anyone', 'warn');
}

export function openPorts() {
  /** @type {{value?: {Open?: Port[], Closed?: Port[], Caveats?: string[], Notes?: string[]}, error?: string}} */
  const { value, error } = fetched('/skep/ports', [Math.floor(Date.now() / interval), swarm.services.size].join());
  if (!value) return [section('Open ports', failure(error) || empty('Loading…'))];
  /** @type {Columns} */
  const what = { Port: name, For: (p) => p.Owner };
  /** @type {Columns} */
  const where = { Nodes: (p) => few(p.Nodes), Addresses: addresses };
  return [
    section('Open ports',
      failure(error),
      table(rows(value.Open), { ...what, 'Open to': openTo, ...where }, 'No ports are open on a public address.'),
      value.Notes?.map((text) => h('p.warning', text)),
      value.Caveats && h('p', h('small', value.Caveats.map((text) => `${text[0].toUpperCase()}${text.slice(1)}.`).join(' ')))),
    value.Closed && section('Closed by a firewall', table(rows(value.Closed), { ...what, ...where, 'To open it': hint })),
  ];
}
