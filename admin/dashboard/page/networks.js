// Who can reach whom: each network is a line, with a dot for each service on it. Unlike a graph,
// this has no crossings however many services there are.

import { h } from './dom.js';
import { port } from './format.js';
import { badge, empty, heading, list, section, shape, stackLink, table } from './parts.js';
import { openPorts } from './ports.js';
import { param, setParam } from './route.js';
import { sorted, swarm } from './swarm.js';

export default function networks() {
  return [
    heading('Networks', h('small', 'Services on the same line share a network and can reach each other. Select a service to see which others it can reach.')),
    networkMap([...sorted(swarm.services), ...standaloneContainers()]),
    ...openPorts(),
    section('All networks', table(sorted(swarm.networks), {
      Network: (n) => n.Name,
      Subnets: (n) => list(n.Subnets?.map((subnet) => h('code', subnet))),
      Options: (n) => list(['Ingress', 'Encrypted', 'Internal', 'Attachable'].filter((key) => n[key]).map((key) => badge(key.toLowerCase()))),
      Stack: (n) => stackLink(n.Stack),
      Problem: (n) => n.Problem && h('.reason', n.Problem),
    })),
  ];
}

function standaloneContainers() {
  const all = new Map();
  for (const n of swarm.networks.values()) {
    for (const [id, name] of Object.entries(n.Containers ?? {})) {
      all.set(id, { id, Name: `${name} (container)`, Networks: [...(all.get(id)?.Networks ?? []), n.id] });
    }
  }
  return sorted(all);
}

export function networkMap(members) {
  if (!members.length) return empty('No services.');
  const from = members.find((m) => m.id === param('from'));
  const lines = sorted(swarm.networks).map((n) => {
    const has = (m) => Boolean(m.Networks?.includes(n.id));
    return { ...n, has, first: members.findIndex(has), last: members.findLastIndex(has), faded: from && !has(from) };
  }).filter((line) => line.first >= 0);
  const row = (m, i) => {
    const reached = from && m !== from && lines.some((line) => line.has(m) && line.has(from));
    return h('tr', { key: m.id, 'data-faded': from && m !== from && !reached },
      h('th', { scope: 'row' },
        h('button.named', { 'aria-pressed': String(m === from), onclick: () => setParam('from', m !== from && m.id) }, shape('running', m.colour), h('span', m.Name))),
      lines.map((line) => h('td.stop', { 'data-up': i > line.first && i <= line.last, 'data-down': i >= line.first && i < line.last, 'data-faded': line.faded },
        line.has(m) && h('i', { role: 'img', title: `${m.Name} is on ${line.Name}`, '--colour': m.colour }))),
      h('td', list(m.Ports?.map((p) => h('code', port(p)))), m.Networks?.includes('host') && badge("the node's network")),
      h('td', reached && badge(`reached by ${from.Name}`, 'good')));
  };
  return h('.card.scroll', h('table.map', { 'data-many': lines.length > 8 },
    h('thead', h('tr', h('th', 'Service'), lines.map((line) => h('th.stop', h('span', line.Name))), h('th', 'Published'), h('td'))),
    h('tbody', members.map(row))));
}
