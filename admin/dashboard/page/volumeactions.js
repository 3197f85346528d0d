// What an operator does with a volume. Each action only asks for it: the volume's row shows how it goes on.

import { button, may } from './actions.js';
import { call } from './api.js';
import { bind } from './controls.js';
import { openDialog } from './dialog.js';
import { h } from './dom.js';
import { bytes, skep } from './format.js';
import { sorted, swarm } from './swarm.js';

/**
 * @typedef {{Name: string, HomeID: string, Backup?: {Last?: object}, Move?: {Restore: boolean}}} Volume
 * @typedef {{ID: string, Taken: string, Size: number, Flaw?: string, Dump: boolean}} Backup
 * @typedef {{Backup: Backup, Node: string, NodeID: string, Volume: string, Replaces: boolean, Command?: string, Notes?: string[]}} Restore
 */

/** @type {(v: Volume, verb: string) => string} */
const path = (v, verb) => `/skep/volumes/${encodeURIComponent(v.Name)}/${verb}`;

/** @param {Volume} v */
export function volumeActions(v) {
  /** @type {(label: string, verb: string, words: string[], text: string) => unknown} */
  const plain = (label, verb, words, text) => button(label, () => openDialog(label, v.Name, {
    body: () => h('p', text),
    line: () => skep('volume', words, v.Name),
    run: () => call('POST', path(v, verb), {}),
  }));
  if (v.Move) return plain(v.Move.Restore ? 'Stop the restore' : 'Stop the move', 'cancel', ['move', '--cancel'], 'The volume stays as it was.');
  return [
    v.Backup && plain('Back up', 'backup', ['backup'], 'Makes a backup now, while the tasks run.'),
    v.Backup?.Last && plain('Verify', 'verify', ['verify'], 'Restores the newest backup to scratch space, and compares it. The volume is not touched.'),
    v.HomeID && swarm.nodes.size > 1 && button('Move', () => move(v)),
    v.Backup && may('admin') && button('Restore', () => restore(v)),
  ];
}

/** @param {Volume} v */
function move(v) {
  const nodes = sorted(swarm.nodes).filter((n) => n.id !== v.HomeID);
  const typed = { node: '' };
  openDialog('Move', v.Name, {
    body: (redraw) => [
      h('p', 'The data is copied while the tasks run. Then they stop, the rest is sent, and they start on the new node.'),
      bind(typed, redraw).select('node', 'To the node', [['', 'Choose…'], ...nodes.map((n) => [n.id, n.Name])], { required: true }),
    ],
    line: () => skep('volume', 'move', v.Name, swarm.nodes.get(typed.node)?.Name ?? 'NODE'),
    run: () => call('POST', path(v, 'move'), { Node: typed.node }),
  });
}

/** @param {Backup} b */
const describe = (b) => [new Date(b.Taken).toLocaleString(), bytes(b.Size), b.Dump && 'dump', b.Flaw].filter(Boolean).join(', ');

/** @param {Restore} r */
function consequences(r) {
  const dump = r.Command ? `The service starts on empty data, and reads the dump with: ${r.Command}` : 'The dump is not loaded automatically: the volume will contain only the dump, in a file named dump.';
  return [
    h('p', `The backup of ${describe(r.Backup)} `, r.Replaces
      ? `replaces the data of ${r.Volume}, on ${r.Node}. The tasks restart, and their current data is kept in a separate directory.`
      : `becomes the volume ${r.Volume}, on ${r.Node}.`),
    r.Backup.Dump && h('p.warning', dump),
    (r.Notes ?? []).map((text) => h('p.warning', text)),
  ];
}

/**
 * restore asks which backup, and then whether to do what the manager makes of that.
 * @param {Volume} v
 */
function restore(v) {
  const typed = { snapshot: '', as: '' };
  /** @type {Backup[]} */
  let backups = [];
  const line = () => skep('volume', 'restore', '--snapshot', typed.snapshot.slice(0, 8), typed.as ? ['--as', typed.as] : [], v.Name);
  openDialog('Choose a backup', v.Name, {
    load: async () => {
      backups = ((await call('GET', path(v, 'backups'))) ?? []).reverse();
      if (backups.length === 0) throw new Error('The volume has no backup yet.');
      typed.snapshot = (await call('POST', path(v, 'restore'), { DryRun: true }).catch(() => null))?.Backup.ID ?? backups[0].ID;
    },
    body: (redraw) => [
      bind(typed, redraw).select('snapshot', 'Backup', backups.map((b) => [b.ID, describe(b)])),
      bind(typed, redraw).input('as', 'Into a new volume', { placeholder: 'leave empty to restore this volume' }),
    ],
    line,
    run: async () => {
      const request = { Snapshot: typed.snapshot, As: typed.as };
      /** @type {Restore} */
      const plan = await call('POST', path(v, 'restore'), { ...request, DryRun: true });
      openDialog('Restore', v.Name, {
        destroys: plan.Replaces,
        body: () => consequences(plan),
        line,
        run: () => call('POST', path(v, 'restore'), { ...request, Node: plan.NodeID }),
      });
    },
  });
}
