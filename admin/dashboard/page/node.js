// The view of one node.

import { nodeActions } from './actions.js';
import { h } from './dom.js';
import { bytes, cpus } from './format.js';
import { problemsOf } from './health.js';
import { lossDetails } from './iflost.js';
import { empty, facts, heading, list, meters, nodeBadges, section } from './parts.js';
import { historyLink } from './period.js';
import { swarm } from './swarm.js';
import { taskTable } from './tasks.js';
import { usageColumns } from './usage.js';

export default function node(id) {
  const n = swarm.nodes.get(id);
  if (!n) return empty('There is no such node.');
  const isOnlyOfItsName = [...swarm.nodes.values()].every((other) => other === n || other.Name !== n.Name);
  return [
    heading(n.Name, nodeBadges(n), [h('a', { href: historyLink({ node: isOnlyOfItsName ? n.Name : id }) }, 'Charts and events'), nodeActions(n)]),
    problemsOf('node', id),
    facts({
      'In use': meters([n]),
      Reserved: `${cpus(n.Reserved.NanoCPUs)}, ${bytes(n.Reserved.MemoryBytes)}`,
      State: [n.State, n.Availability, n.Message].filter(Boolean).join(', '),
      Address: h('code', n.Addr),
      Manager: n.Manager && `${n.Manager.Reachability ?? 'joining'} at ${n.Manager.Addr}`,
      Version: `${n.Version}, ${n.Platform}`,
      ID: h('code', id),
      Labels: list(Object.entries(n.Labels).map(([key, value]) => h('code', `${key}=${value}`))),
    }),
    section('Tasks', taskTable(n.tasks, { Node: () => null, ...usageColumns(`/nodes/${id}`) })),
    section('If this node is lost', lossDetails(id)),
  ];
}
