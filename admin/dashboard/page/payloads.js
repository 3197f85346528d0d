// The actions that create and change secrets and configs. Their data cannot change, so new data becomes
// a new object, to which the services are switched.

import { button, update } from './actions.js';
import { call } from './api.js';
import { bind, rows } from './controls.js';
import { openDialog } from './dialog.js';
import { h } from './dom.js';
import { assignments, referenceFlag, repeat } from './flags.js';
import { quote, skep } from './format.js';
import { field } from './parts.js';
import { sorted, swarm } from './swarm.js';

/**
 * @typedef {import('./draft.js').Spec} Spec
 * @typedef {import('./remove.js').Named} Named
 * @typedef {{name: string, data: string, file?: File}} Content
 */

/** @type {Record<string, Record<string, string>>} */
const fieldsOf = {
  secret: { list: 'Secrets', id: 'SecretID', name: 'SecretName' },
  config: { list: 'Configs', id: 'ConfigID', name: 'ConfigName' },
};

/** @type {(kind: string, spec: Spec, id: string) => Spec[]} */
const references = (kind, spec, id) => (spec.TaskTemplate.ContainerSpec[fieldsOf[kind].list] ?? []).filter((/** @type {Spec} */ ref) => ref[fieldsOf[kind].id] === id);
/** @type {(kind: string, id: string) => Named[]} */
const usersOf = (kind, id) => sorted(swarm.services).filter((s) => s[fieldsOf[kind].list]?.includes(id));

/**
 * @param {Content} content
 * @param {() => void} changed
 * @param {boolean} [disabled]
 */
function contentFields(content, changed, disabled) {
  const c = bind(content, changed);
  /** @param {{target: HTMLInputElement}} event */
  const onchange = ({ target }) => {
    content.file = target.files?.[0];
    changed();
  };
  return h('fieldset', { disabled },
    c.input('name', 'Name', { required: true }),
    c.text('data', 'Data', { rows: 5, required: true, disabled: Boolean(content.file) }),
    field('Or a file', h('input', { type: 'file', onchange })));
}

/** @type {(kind: string, content: Content, like?: Spec) => string} */
const createLine = (kind, { name, file }, like) => skep(kind, 'create', repeat('--label', assignments(like?.Labels)),
  like?.Templating ? ['--template-driver', like.Templating.Name] : [], name || 'NAME', file ? `./${file.name}` : '-');

/**
 * create returns the ID of a new secret or config.
 * @param {string} kind
 * @param {Content} content
 * @param {Spec} [like] has its labels and templating
 * @returns {Promise<string>}
 */
async function create(kind, { name, data, file }, like) {
  if (file && file.size > 1 << 20) throw new Error(`${file.name} is too large for a ${kind}.`);
  const bytes = new Uint8Array(await (file ?? new Blob([data])).arrayBuffer());
  const Data = btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
  return (await call('POST', `/${kind}s/create`, { Name: name, Labels: like?.Labels, Templating: like?.Templating, Data })).ID;
}

/** @param {string} kind */
export const createPayload = (kind) => button(`Create a ${kind}`, () => {
  const content = { name: '', data: '' };
  openDialog(`Create a ${kind}`, '', {
    body: (redraw) => [contentFields(content, redraw), kind === 'secret' && h('small', 'Only the services that get the secret can read its data.')],
    line: () => createLine(kind, content),
    run: () => create(kind, content),
  });
});

/**
 * nextName returns an unused name with a number at its end.
 * @param {string} kind
 * @param {string} name
 */
function nextName(kind, name) {
  const taken = new Set(sorted(swarm[`${kind}s`]).map((record) => record.Name));
  const [, stem, last = '1'] = name.match(/^(.*?)(?:_v(\d{1,9}))?$/s) ?? [];
  let n = Number(last) + 1;
  while (taken.has(`${stem}_v${n}`)) n++;
  return `${stem}_v${n}`;
}

/**
 * asText returns a config's data, or '' if a text area would not give the same bytes back.
 * @param {string} base64
 */
function asText(base64) {
  const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(Uint8Array.from(atob(base64), (c) => c.charCodeAt(0)));
  return ['\r', '\0', '\ufffd'].some((c) => text.includes(c)) ? '' : text;
}

/**
 * @param {string} kind
 * @param {Named} old
 */
export const replacePayload = (kind, old) => button('Replace', () => {
  const content = { name: nextName(kind, old.Name), data: '' };
  /** @type {{like?: Spec, users: Spec[], created?: string}} */
  const state = { users: [] };
  /** @param {Spec} user */
  const switchLine = ({ Spec }) => skep('service', 'update', `--${kind}-rm`, old.Name,
    repeat(`--${kind}-add`, references(kind, Spec, old.id).map((ref) => referenceFlag(content.name, ref.File))), Spec.Name);
  openDialog('Replace', old.Name, {
    async load() {
      state.like = (await call('GET', `/${kind}s/${old.id}`)).Spec;
      state.users = await Promise.all(usersOf(kind, old.id).map((s) => call('GET', `/services/${s.id}`)));
      content.data = asText(state.like?.Data ?? '');
    },
    body: (redraw) => [replaceText(kind, old, state.users), contentFields(content, redraw, Boolean(state.created))],
    line: () => [createLine(kind, content, state.like), ...state.users.map(switchLine)].join(' && '),
    async run() {
      state.created ??= await create(kind, content, state.like);
      await switchAll(kind, state.users, old.id, { id: state.created, Name: content.name });
    },
  });
});

/** @type {(kind: string, old: Named, users: Spec[]) => unknown} */
const replaceText = (kind, old, users) => [
  h('p', `The data of a ${kind} cannot change, so this creates a new one. `,
    users.length ? `These services get it under the same file name, and replace their tasks: ${users.map((s) => s.Spec.Name).join(', ')}. ` : 'No service mounts the old one. ',
    'The old one stays until you remove it.'),
  kind === 'secret' && h('small', 'Routes and backup targets that refer to the old one continue to use it.'),
  users.some((s) => s.Spec.Labels['com.docker.stack.namespace']) && h('p.warning', `Put the new name in the stack's file too, or its next deployment switches back to ${old.Name}.`),
];

/**
 * switchAll gives services another secret or config. It removes those that have it from users, so it can be tried again.
 * @param {string} kind
 * @param {Spec[]} users
 * @param {string} oldID
 * @param {Named} next
 */
async function switchAll(kind, users, oldID, next) {
  const { id, name } = fieldsOf[kind];
  /** @param {Spec} spec */
  const change = (spec) => references(kind, spec, oldID).forEach((ref) => Object.assign(ref, { [id]: next.id, [name]: next.Name }));
  while (users.length) {
    await update(`/services/${users[0].ID}`, change).catch((error) => {
      if (error.status === 404) return;
      throw new Error(`${next.Name} was created, but ${users.map((s) => s.Spec.Name).join(', ')} did not get it: ${error.message}. Press Replace to try these again.`);
    });
    users.shift();
  }
}

/**
 * @param {string} kind
 * @param {Named} record
 */
export const labelPayload = (kind, record) => button('Labels', () => {
  /** @type {{path: string, items: Spec[]}} */
  const state = { path: '', items: [] };
  const spec = () => ({ Name: record.Name, Labels: Object.fromEntries(state.items.map((row) => [row.label, row.value])) });
  openDialog('Save labels', record.Name, {
    async load() {
      const { Spec, Version } = await call('GET', `/${kind}s/${record.id}`);
      state.path = `/${kind}s/${record.id}/update?version=${Version.Index}`;
      state.items = Object.entries(Spec.Labels).map(([label, value]) => ({ label, value }));
    },
    body: (redraw) => [
      rows({
        title: 'Labels', noun: 'label', items: state.items, blank: { label: '', value: '' },
        row: (c) => [c.input('label', 'Name', { required: true }), c.text('value', 'Value')],
      }, redraw),
      h('small', 'There is no command for this. On a manager, the request is:'),
    ],
    line: () => ['curl', '--unix-socket', '/run/skep.sock', '--json', JSON.stringify(spec()), `http://localhost${state.path}`].map(quote).join(' '),
    run: () => call('POST', state.path, spec()).catch((error) => {
      throw error.message.includes('out of sequence') ? new Error('Someone else has changed the labels meanwhile, so nothing was saved. Open this dialog again.') : error;
    }),
  });
});
