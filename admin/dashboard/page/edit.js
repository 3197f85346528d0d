// The form that creates a service or edits one.

import { may, withImage } from './actions.js';
import { call } from './api.js';
import { bind, rows } from './controls.js';
import { h, View } from './dom.js';
import { blankSpec, containerOf, rebase, same, toDraft, toSpec } from './draft.js';
import { createCommand, updateCommand } from './flags.js';
import { command, empty, failure, heading, stackLink } from './parts.js';
import { loginButton } from './registry.js';
import { go, href } from './route.js';
import { sorted, swarm } from './swarm.js';

/**
 * @typedef {import('./draft.js').Spec} Spec
 * @typedef {{base: Spec, draft: import('./draft.js').Draft}} Form a draft, and the spec that it changes
 */

/**
 * What was typed for a service stays until it is saved or cancelled. A new service has the ID ''.
 * @type {Map<string, Form>}
 */
const forms = new Map();
const portNumber = { type: 'number', min: 1, max: 65535 };
const conflict = 'Someone else has changed this service since you opened the form, so nothing was saved. '
  + 'The form now has their version with your changes on top. Check it, and save again.';

export default function edit(id = '') {
  if (!may('operator')) return empty('Operators and admins may create and edit services.');
  const s = swarm.services.get(id);
  if (id && !s && !forms.has(id)) return empty('There is no such service.');
  return [heading(id ? `Edit ${s?.Name ?? forms.get(id)?.base.Name}` : 'Create a service'), h('skep-edit', { '.service': id })];
}

/**
 * complete adds what docker looks up for a spec: the IDs of secrets, and the digest of a new image.
 * @param {Spec} spec
 * @param {Spec} base
 */
async function complete(spec, base) {
  for (const ref of containerOf(spec).Secrets ?? []) {
    ref.SecretID ||= sorted(swarm.secrets).find((secret) => secret.Name === ref.SecretName)?.id;
    if (!ref.SecretID) throw new Error(`secret not found: ${ref.SecretName}`);
  }
  const { Image } = containerOf(spec);
  if (Image !== containerOf(base).Image) (await withImage(Image))(spec);
  return spec;
}

/**
 * @param {Form} form
 * @param {() => void} changed
 */
function entries({ draft }, changed) {
  const secrets = [['', 'Choose…'], ...sorted(swarm.secrets).map(({ Name }) => [Name, Name])];
  return [
    rows({
      title: 'Published ports', noun: 'port', items: draft.ports, blank: { published: '', target: '', protocol: 'tcp' },
      row: (c) => [
        c.input('published', 'On the nodes', { ...portNumber, placeholder: 'any free port' }),
        c.input('target', 'In the container', { ...portNumber, required: true }),
        c.select('protocol', 'Protocol', [['tcp', 'tcp'], ['udp', 'udp']]),
      ],
    }, changed),
    rows({
      title: 'Variables', noun: 'variable', items: draft.variables, blank: { variable: '', value: '' },
      row: (c) => [c.input('variable', 'Name', { required: true, pattern: '[^=]+', title: 'A name without =' }), c.text('value', 'Value')],
      hint: draft.variables.length > 0 && 'Viewers can read variables. Put passwords in secrets.',
    }, changed),
    rows({
      title: 'Secrets', noun: 'secret', items: draft.secrets, blank: { secret: '', file: '' },
      row: (c) => [c.select('secret', 'Secret', secrets, { required: true }), c.input('file', 'File in /run/secrets', { placeholder: 'name of the secret' })],
      hint: secrets.length === 1 && ['The swarm has no secrets. ', h('a', { href: href('secrets') }, 'Create one'), ', and come back: this form keeps its values.'],
    }, changed),
    rows({
      title: 'Volumes', noun: 'volume', items: draft.volumes, blank: { volume: '', path: '', driver: 'local', readonly: false },
      row: (c) => [
        c.input('volume', 'Name', { placeholder: 'anonymous' }),
        c.input('path', 'Mounted at', { required: true, placeholder: '/data' }),
        c.select('driver', 'Driver', [['local', 'local'], ['skep', 'skep']]),
        c.check('readonly', 'Read-only'),
      ],
      hint: draft.volumes.length > 0 && 'A local volume has separate data on each node. A volume with the driver skep is a swarm volume: it can be moved, copied and backed up.',
    }, changed),
  ];
}

/**
 * @param {Form} form
 * @param {() => void} changed
 */
function basics({ base, draft }, changed) {
  const c = bind(draft, changed);
  return [
    h('.entry',
      !base.Name && c.input('name', 'Name', { required: true }),
      c.input('image', 'Image', { required: true, placeholder: 'skep/hello' }),
      base.Mode.Replicated && c.input('replicas', 'Replicas', { type: 'number', min: 0, required: true })),
    h('fieldset.entries',
      h('legend', 'HTTP route'),
      h('.entry',
        c.input('host', 'Host name', { placeholder: 'shop.example.com' }),
        c.input('port', "The container's port", { inputmode: 'numeric', required: Boolean(draft.host.trim()) })),
      h('small', 'Optional. The proxy sends requests for this name to the service, which then needs no published port.')),
  ];
}

/** @param {Spec} spec */
function remarks(spec) {
  const stack = spec.Labels?.['com.docker.stack.namespace'];
  return [
    stack && h('p.warning', 'This service is part of the stack ', stackLink(stack), '. Its next deployment undoes changes that are not in its file.'),
    (spec.Mode.ReplicatedJob || spec.Mode.GlobalJob) && !spec.Labels?.['skep.cron'] && h('p.warning', 'Saving runs this job again.'),
    spec.Name && h('small', 'Everything that this form does not show stays as it is.'),
  ];
}

customElements.define('skep-edit', class extends View {
  service = '';
  error = '';
  busy = false;

  async start() {
    if (!this.service && !forms.has('')) forms.set('', { base: blankSpec, draft: toDraft(blankSpec) });
    this.set({ busy: true });
    const failed = this.service && await this.refresh().then(() => '', (error) => error.message);
    this.set({ busy: false, error: failed });
    this.querySelector('input')?.focus();
  }

  // refresh moves the form to the service's current spec. It returns the version, or 0 if the spec is another.
  async refresh() {
    const { Spec, Version } = await call('GET', `/services/${this.service}`);
    const form = forms.get(this.service);
    if (form && same(form.base, Spec)) return Version.Index;
    forms.set(this.service, { base: Spec, draft: form ? rebase(form.draft, form.base, Spec) : toDraft(Spec) });
    return 0;
  }

  /** @param {Form} form */
  async save({ base, draft }) {
    const spec = await complete(toSpec(base, draft), base);
    const reply = await (this.service ? this.update(spec) : call('POST', '/services/create', spec));
    forms.delete(this.service);
    if (this.isConnected) go(href('service', this.service || reply.ID), reply.Warnings);
  }

  /** @param {Spec} spec */
  async update(spec) {
    const version = await this.refresh();
    if (!version) throw new Error(conflict);
    try {
      return await call('POST', `/services/${this.service}/update?version=${version}`, spec);
    } catch (error) {
      throw String(error).includes('out of sequence') && !await this.refresh() ? new Error(conflict) : error;
    }
  }

  /** @param {Form} form */
  async submit(form) {
    const focused = document.activeElement;
    this.set({ busy: true, error: '' });
    const error = await this.save(form).then(() => '', (caught) => caught.message);
    if (!error) return;
    this.set({ busy: false, error });
    if (focused instanceof HTMLElement) focused.focus();
    this.querySelector('.failure')?.scrollIntoView({ block: 'nearest' });
  }

  view() {
    const form = forms.get(this.service);
    if (!form) return failure(this.error) || empty('Loading…');
    const spec = toSpec(form.base, form.draft);
    const line = this.service ? updateCommand(form.base, spec) : createCommand(spec);
    const changed = () => this.draw();
    const onsubmit = (/** @type {Event} */ event) => {
      event.preventDefault();
      if (line) this.submit(form);
    };
    const cancel = () => {
      forms.delete(this.service);
      go(this.service ? href('service', this.service) : href('services'));
    };
    return h('form', { onsubmit }, h('fieldset.columns', { disabled: this.busy },
      h('.groups', basics(form, changed), loginButton(changed), entries(form, changed)),
      h('section.outcome', remarks(form.base), line ? command(line) : empty('Nothing changes.'), failure(this.error),
        h('.actions',
          h('button', { type: 'button', onclick: cancel }, 'Cancel'),
          h('button.primary', { disabled: !line }, this.service ? 'Save' : 'Create')))));
  }
});
