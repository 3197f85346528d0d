// Pieces that several views have.

import { h } from './dom.js';
import { ago, bytes, cpus, sum } from './format.js';
import { href, param, setParam } from './route.js';
import { swarm } from './swarm.js';

export const empty = (...text) => h('p.empty', text);
export const failure = (text) => text && h('p.failure', { role: 'alert' }, text);
export const badge = (text, tone = 'plain') => h(`span.badge.${tone}`, text);
export const list = (items) => items?.length > 0 && h('span.list', items.map((item) => h('span', item)));
export const when = (date) => h('time', { title: date.toString() }, ago(date));
export const shape = (phase, colour) => h('i.shape', { 'data-phase': phase, '--colour': colour });
export const section = (title, ...content) => h('section', { key: title }, h('h2', title), content);
export const heading = (title, notes, actions) => h('.heading', h('h1', title), notes, h('.actions', actions));
export const field = (label, control) => h('label.field', h('span', label), control);

export const serviceLink = (s) => h('a.named', { href: href('service', s.id) }, shape('running', s.colour), h('span', s.Name));
export const stackLink = (name) => name && h('a', { href: href('stacks', name) }, name);
export const nodeLink = (id) => (swarm.nodes.has(id) ? h('a', { href: href('node', id) }, swarm.nodes.get(id).Name) : id);

// facts shows the values that are set, by their names.
export const facts = (values) => h('dl.card', Object.entries(values).map(([name, value]) => value && h('div', h('dt', name), h('dd', value))));

const maxRows = 200;

// table shows records. columns has a function for each title; a column without values is left out.
export function table(records, columns, none = 'None.') {
  if (!records.length) return empty(none);
  const shown = param('all') ? records : records.slice(0, maxRows);
  const filled = Object.entries(columns).map(([title, cell]) => [title, shown.map(cell)]).filter(([, cells]) => cells.some(Boolean));
  return h('.card.scroll',
    h('table.records',
      h('thead', h('tr', filled.map(([title]) => h('th', title)))),
      h('tbody', shown.map((record, i) => h('tr', { key: record.id }, filled.map(([title, cells]) => h('td', { key: title, 'data-title': title }, cells[i])))))),
    shown.length < records.length && h('button.more', { onclick: () => setParam('all', '1') }, `Show all ${records.length}`));
}

// These controls set a parameter of the address. An option is a text, or a value and a text.

export const search = (label) => h('input', {
  type: 'search', placeholder: `${label}  ( / )`, 'aria-label': label, '.value': param('q'), oninput: (e) => setParam('q', e.target.value),
});

export function choice(name, none, options, set = setParam) {
  const chosen = param(name);
  const all = [['', none], ...options.map((option) => (Array.isArray(option) ? option : [option, option]))];
  if (!all.some(([value]) => value === chosen)) all.push([chosen, chosen]);
  return h('select', { name, 'aria-label': name, 'data-set': Boolean(chosen), '.value': chosen, onchange: (e) => set(name, e.target.value) },
    all.map(([value, text]) => h('option', { key: value, value }, text)));
}

// command shows a command line with a button that copies it.
export function command(line) {
  const copy = async ({ target }) => {
    getSelection().selectAllChildren(target.previousSibling);
    // Without access to the clipboard the line is selected, for ctrl-C.
    await navigator.clipboard?.writeText(line).then(() => (target.dataset.copied = ''), () => {});
  };
  // A line would break after the dashes of a flag.
  const words = line.split(/(?<= )(--[a-z-]{1,20})(?= )/).map((text, i) => (i % 2 ? h('span.flag', text) : text));
  return h('.command', h('code', words), h('button', { key: line, type: 'button', onclick: copy }, 'Copy'));
}

export function nodeBadges(n) {
  return [
    n.State !== 'ready' && badge(n.State, 'bad'),
    n.State === 'ready' && n.Manager?.Reachability === 'unreachable' && badge('unreachable', 'bad'),
    n.Availability !== 'active' && badge(n.Availability, 'warn'),
    n.Role === 'manager' ? badge(n.Manager?.Leader ? 'leader' : 'manager') : h('small', 'worker'),
  ];
}

// meters shows the CPU and memory of some nodes together: in use as a bar, reserved as a line below it.
export function meters(nodes) {
  const measured = nodes.filter((n) => n.State === 'ready' && swarm.loads.has(n.id));
  const meter = (label, resource, format, inUse) => {
    const total = sum(nodes, (n) => n.Total[resource]);
    const reserved = sum(nodes, (n) => n.Reserved[resource]);
    const used = sum(measured, (n) => inUse(swarm.loads.get(n.id), n));
    const percent = Math.round((100 * used) / (sum(measured, (n) => n.Total[resource]) || 1));
    const title = `${label}: ${measured.length ? `${format(used)} in use` : 'usage unknown'}, ${format(reserved)} reserved, of ${format(total)}`;
    return gauge(label, title, measured.length ? percent : null, format(total), (100 * reserved) / (total || 1));
  };
  return h('.meters',
    meter('CPU', 'NanoCPUs', cpus, (load, n) => (load.CPUPercent / 100) * n.Total.NanoCPUs),
    meter('Mem', 'MemoryBytes', bytes, (load) => load.MemoryBytes),
    diskMeter(measured));
}

// diskMeter shows the fullest disk of some nodes: space on one is of no use to another.
function diskMeter(nodes) {
  const share = (d) => d.UsedBytes / d.TotalBytes;
  const [disk] = nodes.map((n) => ({ node: n.Name, ...swarm.loads.get(n.id).Disk })).filter((d) => d.TotalBytes).sort((a, b) => share(b) - share(a));
  if (!disk) return gauge('Disk', 'Disk: usage unknown', null, '');
  const title = `Fullest disk: ${disk.Path} on ${disk.node}, ${bytes(disk.TotalBytes - disk.UsedBytes)} free of ${bytes(disk.TotalBytes)}`;
  return gauge('Disk', title, Math.round(100 * share(disk)), bytes(disk.TotalBytes));
}

// used and reserved are percentages. used is null if it is unknown.
function gauge(label, title, used, total, reserved = 0) {
  return h('.meter', { title, role: 'img', 'aria-label': title },
    h('span', label),
    h('.bar', { 'data-high': used >= 90, '--used': `${used ?? 0}%`, '--reserved': `${reserved}%` }),
    h('b', used === null ? '–' : `${used}%`),
    h('span.total', total));
}
