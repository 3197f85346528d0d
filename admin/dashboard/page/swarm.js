// The page's copy of the swarm: the tables of package overview, and what follows from them.

import { call, follow, lines, request } from './api.js';
import { byName } from './format.js';

const tables = ['nodes', 'services', 'tasks', 'networks', 'secrets', 'configs', 'volumes', 'loads', 'status'];

// The node sends an event every few seconds, also without changes.
const maxSilence = 15000;

// swarm has a Map for each table, and sends the event "change". error is set while the node is not reached.
export const swarm = Object.assign(new EventTarget(), Object.fromEntries(tables.map((name) => [name, new Map()])));

export const status = () => swarm.status.get('');
export const sorted = (table) => [...table.values()].sort(byName);
export const changed = () => swarm.dispatchEvent(new Event('change'));

export function watch() {
  follow(readEvents, (error) => {
    swarm.error = error.message;
    changed();
  });
}

async function readEvents(signal) {
  const silent = new AbortController();
  let timer = setTimeout(() => silent.abort(), maxSilence);
  let first = true;
  const reply = await request('GET', '/skep/overview', undefined, AbortSignal.any([signal, silent.signal]));
  for await (const line of lines(reply.body)) {
    if (!line.startsWith('data:')) continue;
    clearTimeout(timer);
    timer = setTimeout(() => silent.abort(), maxSilence);
    if (first) tables.forEach((name) => swarm[name].clear());
    first = false;
    apply(JSON.parse(line.slice('data:'.length)));
  }
}

function apply(changes) {
  for (const name of tables) {
    for (const [id, record] of Object.entries(changes[name] ?? {})) {
      if (record) swarm[name].set(id, { id, ...record });
      else swarm[name].delete(id);
    }
  }
  if (changes.nodes || changes.services || changes.tasks) link();
  Object.assign(swarm, { error: '', seen: new Date() });
  changed();
}

// link gives nodes and services their tasks, in order.
function link() {
  const byService = Map.groupBy(swarm.tasks.values(), (task) => task.Service);
  for (const node of swarm.nodes.values()) node.tasks = [];
  for (const service of sorted(swarm.services)) {
    service.tasks = (byService.get(service.id) ?? []).sort((a, b) => (a.Slot ?? 0) - (b.Slot ?? 0) || b.Since - a.Since);
    for (const task of service.tasks) swarm.nodes.get(task.Node)?.tasks.push(task);
  }
}

// Red is left for failures.
const hues = [255, 155, 80, 305, 200, 120, 340, 280, 55, 228];
const shades = [0.68, 0.56, 0.8, 0.62, 0.74, 0.5];

// paint gives each service a hue, the oldest first. If there are too few, the services of a stack
// are shades of one.
export function paint(services) {
  services.sort((a, b) => Date.parse(a.Created) - Date.parse(b.Created) || byName(a, b));
  const many = services.length > hues.length;
  [...Map.groupBy(services, (s) => (many && s.Stack) || s).values()].forEach((family, i) => family.forEach((service, j) => {
    const shade = shades[(j + Math.floor(i / hues.length)) % shades.length];
    service.colour = `oklch(${shade} ${many ? 0.08 : 0.12} ${hues[(i + Math.floor(j / shades.length)) % hues.length]})`;
  }));
}

// phases are the groups of a task's states that have a shape of their own.
export const phases = ['running', 'starting', 'pending', 'stopping', 'failed', 'unknown'];

export function phaseOf({ State, Desired }) {
  if (['failed', 'rejected'].includes(State)) return 'failed';
  if (['unknown', 'orphaned'].includes(State)) return 'unknown';
  if (['complete', 'shutdown'].includes(State)) return 'ended';
  if (['shutdown', 'remove'].includes(Desired)) return 'stopping';
  if (['new', 'allocated', 'pending'].includes(State)) return 'pending';
  return State === 'running' ? 'running' : 'starting';
}

export const isRunning = (task) => phaseOf(task) === 'running';
export const taskName = (task) => (swarm.services.get(task.Service)?.Name ?? task.Service) + (task.Slot ? `.${task.Slot}` : '');

const replies = new Map();

// fetched returns the last reply for a path, as {value, error}. It requests the path again when
// version differs, and then sends "change".
export function fetched(path, version) {
  if (!replies.has(path)) replies.set(path, {});
  const entry = replies.get(path);
  if (!entry.busy && (entry.version !== version || (entry.error && entry.seen !== swarm.seen))) {
    Object.assign(entry, { busy: true, version, seen: swarm.seen });
    call('GET', path)
      .then((value) => ({ value, error: '' }), (error) => ({ error: error.message }))
      .then((result) => {
        Object.assign(entry, result, { busy: false });
        changed();
      });
  }
  return entry;
}

addEventListener('hashchange', () => replies.clear());
