// Secrets and configs by name, with the services that use them.

import { may } from './actions.js';
import { h } from './dom.js';
import { contains } from './format.js';
import { heading, list, search, section, serviceLink, stackLink, table, when } from './parts.js';
import { createPayload, labelPayload, replacePayload } from './payloads.js';
import { removePayload } from './remove.js';
import { param } from './route.js';
import { sorted, swarm } from './swarm.js';

export default function secrets() {
  return [
    heading('Secrets & configs', null, [search('Name'), createPayload('secret'), createPayload('config')]),
    payloadTables((record) => contains(record.Name, param('q'))),
  ];
}

export function payloadTables(keep) {
  const services = sorted(swarm.services);
  const users = (record) => services.filter((s) => record.Services?.includes(s.id));
  const ownUses = (record) => (record.Swarm ?? []).map((how) => (how === 'backups' ? 'the swarm, as a backup target' : 'the swarm, for DNS'));
  return ['Secrets', 'Configs'].map((kind) => section(kind, table(sorted(swarm[kind.toLowerCase()]).filter(keep), {
    Name: (record) => record.Name,
    'Used by': (record) => list([...users(record).map(serviceLink), ...ownUses(record)]) || h('small', 'no service'),
    Stack: (record) => stackLink(record.Stack),
    Created: (record) => when(new Date(record.Created)),
    Actions: (record) => may('operator') && actions(kind.slice(0, -1).toLowerCase(), record, users(record)),
  })));
}

const actions = (kind, record, users) => h('.buttons', { role: 'group', 'aria-label': record.Name },
  replacePayload(kind, record), labelPayload(kind, record), removePayload(kind, record, users));
