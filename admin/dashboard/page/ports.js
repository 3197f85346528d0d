// The ports that answer at the nodes' public addresses (api.Ports).

import { h } from './dom.js';
import { badge, empty, failure, list, section, table } from './parts.js';
import { fetched, swarm } from './swarm.js';

// Each request makes the manager ask all nodes.
const interval = 10000;
const maxItems = 6;

const name = (p) => h('code', `${p.Port}${p.Last ? `-${p.Last}` : ''}/${p.Protocol}`);
const few = (items) => (items.length > maxItems ? `${items.slice(0, maxItems).join(', ')} and ${items.length - maxItems} more` : items.join(', '));
const addresses = (p) => list([few(p.Addresses), p.Private && badge('private')].filter(Boolean));
const rows = (all = []) => all.map((p, id) => ({ id, ...p }));

function openTo(p) {
  if (p.Reach === 'some') return `only ${few(p.From)}`;
  if (p.Reach === 'nodes') return 'only nodes';
  return badge(p.Reach === 'anyone' ? 'anyone' : 'maybe anyone', 'warn');
}

export function openPorts() {
  const { value, error } = fetched('/skep/ports', [Math.floor(Date.now() / interval), swarm.services.size].join());
  if (error === 'page not found') return []; // the node runs an earlier version
  if (!value) return [section('Open ports', failure(error) || empty('Loading…'))];
  const what = { Port: name, For: (p) => p.Owner };
  const where = { Nodes: (p) => few(p.Nodes), Addresses: addresses };
  return [
    section('Open ports',
      failure(error),
      table(rows(value.Open), { ...what, 'Open to': openTo, ...where }, 'None at a public address.'),
      value.Caveats && h('p', h('small', value.Caveats.map((text) => `${text[0].toUpperCase()}${text.slice(1)}.`).join(' ')))),
    value.Closed && section('Closed by a firewall', table(rows(value.Closed), { ...what, ...where, 'To open it': (p) => p.Hint && h('code', p.Hint) })),
  ];
}
