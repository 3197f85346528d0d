// What would happen if a node were lost. A manager works it out for each request, so the page asks seldom.

import { h } from './dom.js';
import { count } from './format.js';
import { badge, empty, table } from './parts.js';
import { href } from './route.js';
import { fetched, swarm } from './swarm.js';

/**
 * @typedef {'continues' | 'recovers' | 'waits'} Outcome
 * @typedef {{Type: string, Name: string, Outcome?: Outcome, Reason?: string, Lost?: string}} Row
 * @typedef {{NodeID: string, Outcome: Outcome, Effects: Row[], Data: Row[], Unaffected: string[], Notes?: string[]}} Loss
 */

const interval = 30000;
// With more nodes than this, only a node's own view has its forecast.
const maxCards = 50;

const labels = { continues: ['continues', 'plain'], recovers: ['recovers', 'plain'], waits: ['needs action', 'warn'] };
/** @type {(outcome?: Outcome) => unknown} */
const label = (outcome) => (outcome ? badge(labels[outcome][0], labels[outcome][1]) : badge('data lost', 'warn'));
const version = () => [Math.floor(Date.now() / interval), swarm.nodes.size].join();

/**
 * lossSummary returns the line for a node's card. A single server has none: its owner knows.
 * @param {string} id
 */
export function lossSummary(id) {
  if (swarm.nodes.size < 2 || swarm.nodes.size > maxCards) return null;
  /** @type {{value?: Loss[], error?: string}} */
  const { value, error } = fetched('/skep/if-lost', version());
  const loss = !error && value?.find(({ NodeID }) => NodeID === id);
  return loss && h('a.if-lost', { href: href('node', id) }, h('small', 'If lost: '), label(loss.Outcome), ' ', loss.Data.length > 0 && label());
}

/** @param {string} id */
export function lossDetails(id) {
  /** @type {{value?: Loss, error?: string}} */
  const { value, error } = fetched(`/skep/nodes/${id}/if-lost`, version());
  if (error || !value) return empty(error || '…');
  /** @type {Record<string, (row: Row) => unknown>} */
  const columns = { Outcome: (row) => label(row.Outcome), What: (row) => `${row.Type} ${row.Name}`, Details: (row) => row.Reason ?? row.Lost };
  return [
    table([...value.Data, ...value.Effects].map((row) => ({ ...row, id: row.Type + row.Name })), columns, 'Everything keeps running.'),
    [`Not affected: ${count(value.Unaffected.length, 'service')}`, ...(value.Notes ?? [])].map((note) => h('p', h('small', note))),
  ];
}
