// The steps of a stack's plan (package stack): how they are shown and carried out.

import { call } from './api.js';
import { h } from './dom.js';
import { count } from './format.js';
import { badge } from './parts.js';

export const isChange = (step) => step.Action !== 'keep';

// carryOut sends the request of one step. earlier has the steps whose objects it may refer to.
export async function carryOut(step, earlier) {
  const idOf = (kind, name) => earlier.find((other) => other.Kind === kind && other.Name === name).ID;
  const container = step.Body?.TaskTemplate?.ContainerSpec;
  for (const ref of container?.Secrets ?? []) ref.SecretID ||= idOf('secret', ref.SecretName);
  for (const ref of container?.Configs ?? []) ref.ConfigID ||= idOf('config', ref.ConfigName);
  const [method, path] = {
    create: ['POST', 'create'],
    update: ['POST', `${step.ID}/update?version=${step.Version}`],
    remove: ['DELETE', step.ID],
  }[step.Action];
  try {
    const reply = await call(method, `/${step.Kind}s/${path}`, step.Body);
    const renewed = step.Action === 'update' && step.Body.Data; // other data has another ID
    const id = renewed ? (await call('GET', `/${step.Kind}s/${encodeURIComponent(step.Name)}`)).ID : step.ID ?? reply.ID;
    Object.assign(step, { ID: id, done: true });
  } catch (error) {
    const reason = error.message.includes('out of sequence') ? 'it has changed since the preview' : error.message;
    throw new Error(`Could not ${step.Action} ${step.Kind} ${step.Name}: ${reason}. The later steps were not carried out.`);
  }
}

const tones = { create: 'good', update: 'warn', remove: 'bad' };
const shorten = (value) => value.replace(/(@sha256:\w{12})\w+$/, '$1…');

export function stepList(steps) {
  return h('ul.card.steps', steps.map((step) => {
    const title = [badge(step.Action, tones[step.Action]), ` ${step.Kind} `, h('b', step.Name), ' ', step.done && badge('done', 'good')];
    if (!step.Changes) return h('li', title);
    return h('li', { key: step.Kind + step.Name }, h('details', { open: step.Action === 'update' },
      h('summary', title, ' ', h('small', count(step.Changes.length, 'field'))),
      step.Changes.map(({ Field, From, To }) => h('.change',
        h('span', { title: Field }, Field.replace(/^TaskTemplate\.(ContainerSpec\.(?!Labels))?/, '')),
        h('span', From && h('del', shorten(From)), From && To && ' → ', To && h('ins', shorten(To)))))));
  }));
}
