// The list of services.

import { button } from './actions.js';
import { h } from './dom.js';
import { contains, port, withoutDigest } from './format.js';
import { replicas, updateState } from './health.js';
import { badge, heading, list, search, serviceLink, stackLink, table } from './parts.js';
import { historyLink } from './period.js';
import { go, href, param } from './route.js';
import { sorted, swarm } from './swarm.js';

export default function services() {
  const shown = sorted(swarm.services).filter((s) => contains(`${s.Name} ${s.Image}`, param('q')));
  return [heading('Services', null, [search('Name or image'), button('Create a service', () => go(href('edit')))]), serviceTable(shown)];
}

export function serviceTable(records) {
  return table(records, {
    Service: serviceLink,
    Tasks: (s) => list([replicas(s), updateState(s) && badge(updateState(s), 'warn')]),
    Mode: (s) => s.Mode,
    Image: (s) => h('code', { title: s.Image }, withoutDigest(s.Image)),
    Ports: (s) => list(s.Ports?.map((p) => h('code', port(p)))),
    Stack: (s) => stackLink(s.Stack),
    Open: (s) => list([h('a', { href: href('service', s.id, 'logs') }, 'Logs'), h('a', { href: historyLink({ name: s.Name }) }, 'Charts')]),
  }, 'No services.');
}
