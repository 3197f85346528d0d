// Secrets and configs by name, with the services that use them.

import { h } from './dom.js';
import { contains } from './format.js';
import { heading, list, search, section, serviceLink, stackLink, table, when } from './parts.js';
import { param } from './route.js';
import { sorted, swarm } from './swarm.js';

export default function secrets() {
  return [heading('Secrets & configs', null, search('Name')), payloadTables((record) => contains(record.Name, param('q')))];
}

export function payloadTables(keep) {
  const services = sorted(swarm.services);
  return h('.columns', ['Secrets', 'Configs'].map((kind) => section(kind, table(sorted(swarm[kind.toLowerCase()]).filter(keep), {
    Name: (record) => record.Name,
    'Used by': (record) => list(services.filter((s) => s[kind]?.includes(record.id)).map(serviceLink)) || h('small', 'no service'),
    Stack: (record) => stackLink(record.Stack),
    Created: (record) => when(new Date(record.Created)),
  }))));
}
