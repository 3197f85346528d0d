// The first view: nodes side by side, with their tasks in them.

import { h } from './dom.js';
import { compare, contains, count, distinct } from './format.js';
import { acknowledged, problems, replicas, summary, updates } from './health.js';
import { lossSummary } from './iflost.js';
import { choice, empty, meters, nodeBadges, search, serviceLink, shape } from './parts.js';
import { href, param, setParam } from './route.js';
import { phaseOf, phases, sorted, status, swarm, taskName } from './swarm.js';

// With more tasks than this, they are shapes without names.
const maxNamed = 120;

export default function overview() {
  const nodes = sorted(swarm.nodes).sort((a, b) => (a.State === 'ready') - (b.State === 'ready') || compare(a.Role, b.Role));
  const services = sorted(swarm.services);
  const shown = select(nodes, services);
  const named = shown.tasks.length <= maxNamed;
  const byNode = Map.groupBy(shown.tasks, (task) => task.Node);
  const card = (node) => nodeCard(node, taskList(byNode.get(node.id) ?? [], named));
  return [
    summary(nodes, services),
    problems(status().Problems),
    acknowledged(status().Accepted),
    updates(services),
    filters(nodes, services),
    h('.board', { 'data-dense': !named },
      h('.groups',
        byNode.has('') && h('.card.unplaced', h('small', 'Waiting for a node'), taskList(byNode.get(''), named)),
        groups(shown.nodes).map(([title, members]) => h('section', { key: title },
          title && h('h2', title, h('small', count(members.length, 'node'))),
          h('.nodes', members.map(card)))),
        !shown.nodes.length && !shown.tasks.length && empty('Nothing matches. ', h('a', { href: href() }, 'Show everything'))),
      legend(shown.services)),
  ];
}

// select returns what the filters leave. "Running only" hides tasks, but no nodes.
function select(nodes, all) {
  const [q, stack, name, state] = ['q', 'stack', 'service', 'state'].map(param);
  const services = all.filter((s) => (!stack || s.Stack === stack) && (!name || s.Name === name));
  const found = new Set(nodes.filter((n) => q && contains(`${n.Name} ${n.Addr}`, q)).map((n) => n.id));
  const inState = (task) => !state || (state === 'not running' ? phaseOf(task) !== 'running' : phaseOf(task) === state);
  const tasks = services.flatMap((s) => s.tasks.filter((task) => inState(task) && (!q || found.has(task.Node) || contains(`${taskName(task)} ${s.Image}`, q))));
  if (!q && !stack && !name && (!state || state === 'running')) return { nodes, services, tasks };
  for (const task of tasks) found.add(task.Node).add(task.Service);
  return { nodes: nodes.filter((n) => found.has(n.id)), services: services.filter((s) => found.has(s.id)), tasks };
}

const attributes = (n) => ({ role: n.Role, state: n.State, availability: n.Availability, platform: n.Platform, version: n.Version, ...n.Labels });
const shortKey = (key) => key.replace(/^node\.labels\./, '');

function groups(nodes) {
  const key = param('group');
  const title = (value) => (value === undefined ? `without ${shortKey(key)}` : `${shortKey(key)} = ${value}`);
  return [...Map.groupBy(nodes, (n) => attributes(n)[key])]
    .sort(([a], [b]) => (a === undefined) - (b === undefined) || compare(a, b))
    .map(([value, members]) => [key && title(value), members]);
}

function filters(nodes, services) {
  const runningOnly = (e) => setParam('state', e.target.checked && 'running');
  return h('.filters',
    search('Node, task or image'),
    choice('stack', 'All stacks', distinct(services.map((s) => s.Stack))),
    choice('service', 'All services', services.map((s) => s.Name)),
    choice('state', 'All states', ['not running', ...phases]),
    choice('group', 'No groups', distinct(nodes.flatMap((n) => Object.keys(attributes(n)))).map((key) => [key, `By ${shortKey(key)}`])),
    h('label', h('input', { type: 'checkbox', name: 'running', '.checked': param('state') === 'running', onchange: runningOnly }), 'Running only'));
}

function nodeCard(node, tasks) {
  return h('article.card.node', { key: node.id, 'data-state': node.State },
    h('header', h('a', { href: href('node', node.id), title: `${node.Name} ${node.Addr}` }, node.Name), nodeBadges(node)),
    meters([node]),
    tasks,
    node.State === 'ready' && lossSummary(node.id));
}

// A record is replaced when its task changes, so it can keep its element's description.
function taskList(tasks, named) {
  return h('.tasks', tasks.map((task) => {
    const { colour } = swarm.services.get(task.Service);
    if (task.shown?.named !== named || task.shown.colour !== colour) task.shown = { named, colour, link: taskLink(task, named, colour) };
    return task.shown.link;
  }));
}

// The tab key skips tasks: there may be thousands, and the node's view lists them.
function taskLink(task, named, colour) {
  const phase = phaseOf(task);
  const props = {
    key: task.id, href: href('service', task.Service), tabindex: -1,
    title: [`${taskName(task)}: ${phase}`, task.Outdated && 'old spec', task.Reason].filter(Boolean).join(', '),
    'data-phase': phase, 'data-outdated': phase === 'running' && Boolean(task.Outdated), '--colour': colour,
  };
  return named ? h('a.task.named', props, shape(phase), h('span', taskName(task))) : h('a.task.shape', props);
}

function legend(services) {
  return h('aside.legend',
    h('ul.services', services.map((s) => h('li', { key: s.id }, serviceLink(s), replicas(s)))),
    !swarm.services.size && h('p', 'No services yet. ', h('a', { href: href('deploy') }, 'Deploy a stack')),
    h('ul.key',
      phases.map((phase) => h('li', shape(phase), phase)),
      h('li', h('.bar', { '--used': '100%' }), 'in use'),
      h('li', h('.bar', { '--reserved': '100%' }), 'reserved'),
      h('li', { 'data-outdated': true }, shape('running'), 'old spec')));
}
