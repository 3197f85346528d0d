// What an operator changes. Each action is a dialog that shows the command line, and then
// sends the requests that this command would send.

import { call } from './api.js';
import { bind } from './controls.js';
import { openDialog } from './dialog.js';
import { h } from './dom.js';
import { skep, withoutDigest } from './format.js';
import { status, swarm } from './swarm.js';

const roles = ['viewer', 'operator', 'admin'];

// may only decides what is offered. The node checks the role of each request.
export const may = (role) => roles.indexOf(status().Role) >= roles.indexOf(role);

// button is left out for viewers.
export const button = (label, onclick) => may('operator') && h('button', { key: label, onclick }, label);

// action returns the button for a dialog. line and run get the value of its input, if it has one.
const action = (label, name, { text, input: { name: title, value, ...props } = {}, line, run }) => button(label, () => {
  const typed = { value: String(value) };
  openDialog(label, name, {
    body: (redraw) => [text && h('p', text), title && bind(typed, redraw).input('value', title, { ...props, required: true })],
    line: () => skep(line(typed.value.trim())),
    run: () => run(typed.value.trim()),
  });
});

export async function update(path, change, query = '') {
  const { Spec, Version } = await call('GET', path);
  change(Spec);
  await call('POST', `${path}/update?version=${Version.Index}${query}`, Spec);
}

// pin returns an image with its digest, and its platforms. If the node cannot look it up, as in a
// private registry, each node resolves the tag itself.
async function pin(name) {
  const image = /[:@][^/]*$/.test(name) ? name : `${name}:latest`;
  const found = await call('GET', `/distribution/${encodeURIComponent(image)}/json`).catch(() => null);
  if (!found) return { image };
  return {
    image: image.includes('@') ? image : `${image}@${found.Descriptor.digest}`,
    platforms: found.Platforms?.map((p) => ({ Architecture: p.architecture, OS: p.os })),
  };
}

// withImage looks an image up, and returns the function that puts it in a spec.
export async function withImage(name) {
  const { image, platforms } = await pin(name);
  return (spec) => {
    const task = spec.TaskTemplate;
    task.ContainerSpec.Image = image;
    if (platforms) task.Placement = { ...task.Placement, Platforms: platforms };
  };
}

export function serviceActions(s) {
  const path = `/services/${s.id}`;
  return [
    s.Mode === 'replicated' && action('Scale', s.Name, {
      input: { name: 'Replicas', type: 'number', min: 0, value: s.DesiredTasks },
      line: (n) => ['service', 'scale', `${s.Name}=${n}`],
      run: (n) => update(path, (spec) => (spec.Mode.Replicated.Replicas = Number(n))),
    }),
    action('Update image', s.Name, {
      input: { name: 'Image', value: withoutDigest(s.Image) },
      line: (image) => ['service', 'update', '--image', image, s.Name],
      run: async (image) => update(path, await withImage(image)),
    }),
    action('Restart', s.Name, {
      text: 'Replaces all tasks, as an update does.',
      line: () => ['service', 'update', '--force', s.Name],
      run: () => update(path, (spec) => spec.TaskTemplate.ForceUpdate++),
    }),
    s.PreviousImage && action('Roll back', s.Name, {
      text: `Undoes the last change, even if it only changed the number of replicas. The image will be ${withoutDigest(s.PreviousImage)}.`,
      line: () => ['service', 'rollback', s.Name],
      run: () => update(path, () => {}, '&rollback=previous'),
    }),
  ];
}

export function nodeActions(n) {
  const ref = [...swarm.nodes.values()].some((other) => other !== n && other.Name === n.Name) ? n.id : n.Name;
  const set = (label, key, value, words, text) => n[key] !== value && action(label, n.Name, {
    text,
    line: () => ['node', ...words, ref],
    run: () => update(`/nodes/${n.id}`, (spec) => (spec[key] = value)),
  });
  const availability = (label, value, text) => set(label, 'Availability', value, ['update', '--availability', value], text);
  return [
    availability('Activate', 'active', 'The node gets new tasks again. Running tasks do not move.'),
    availability('Pause', 'pause', 'The node keeps its tasks and gets no new ones.'),
    availability('Drain', 'drain', 'The tasks of this node stop, and replicas start on other nodes.'),
    set('Promote', 'Role', 'manager', ['promote'], 'The node becomes a manager, with all secrets of the swarm. Keep the number of managers odd.'),
    set('Demote', 'Role', 'worker', ['demote'], 'The node becomes a worker. Keep the number of managers odd.'),
  ];
}
