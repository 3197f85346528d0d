// The steps of a stack's plan, as the preview shows them.

import { h } from './dom.js';
import { count } from './format.js';
import { badge } from './parts.js';

export const isChange = (step) => step.Action !== 'keep';

const tones = { create: 'good', update: 'warn', remove: 'bad' };
const shorten = (value) => value.replace(/(@sha256:\w{12})\w+$/, '$1…');

export function stepList(steps) {
  return h('ul.card.steps', steps.map((step) => {
    const title = [badge(step.Action, tones[step.Action]), ` ${step.Kind} `, h('b', step.Name)];
    if (!step.Changes) return h('li', title);
    return h('li', { key: step.Kind + step.Name }, h('details', { open: step.Action === 'update' },
      h('summary', title, ' ', h('small', count(step.Changes.length, 'field'))),
      step.Changes.map(({ Field, From, To }) => h('.change',
        h('span', { title: Field }, Field.replace(/^TaskTemplate\.(ContainerSpec\.(?!Labels))?/, '')),
        h('span', From && h('del', shorten(From)), From && To && ' → ', To && h('ins', shorten(To)))))));
  }));
}
