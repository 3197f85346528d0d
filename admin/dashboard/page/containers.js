// The list of plain containers: those of no service, on all nodes (api.PlainContainers).

import { h } from './dom.js';
import { contains, distinct, withoutAttempts, withoutDigest } from './format.js';
import { badge, empty, failure, heading, list, nodeLink, search, table } from './parts.js';
import { historyLink } from './period.js';
import { param } from './route.js';
import { fetched, swarm } from './swarm.js';

/**
 * @typedef {{IP?: string, PrivatePort: number, PublicPort?: number, Type: string}} Port
 * @typedef {{ID: string, Name: string, Node: string, NodeID?: string, Image: string, State: string, Status: string, Restarts: number, Ports?: Port[]}} Container
 * @typedef {{Containers: Container[], Unlisted?: {Node: string, Reason: string}[], OnlyNode?: string}} Reply
 */

// Each request makes the manager ask all nodes.
const interval = 10000;
/** @type {Record<string, string>} */
const tones = { running: 'good', restarting: 'bad', dead: 'bad', paused: 'warn' };
const failing = /\(unhealthy\)|^Exited \((?!0\))/;

/**
 * portText describes a port, or the range with some more ports after it.
 * @param {Port} port
 */
function portText({ IP = '', PublicPort, PrivatePort, Type }, more = 0) {
  const address = ['', '0.0.0.0', '::'].includes(IP) ? '' : `${IP.includes(':') ? `[${IP}]` : IP}:`;
  const range = (/** @type {number} */ first) => (more ? `${first}-${first + more}` : first);
  return `${PublicPort ? `${address}${range(PublicPort)}→` : ''}${range(PrivatePort)}/${Type}`;
}

/** @param {Port[]} ports */
function portRanges(ports) {
  const all = new Set(ports.map((port) => portText(port)));
  /** @type {(port: Port, offset: number) => boolean} */
  const has = (port, offset) => all.has(portText({ ...port, PrivatePort: port.PrivatePort + offset, PublicPort: port.PublicPort && port.PublicPort + offset }));
  return distinct(ports.filter((port) => !has(port, -1)).map((first) => portText(first, ports.findIndex((_, i) => !has(first, i + 1)))));
}

/** @type {Record<string, (c: Container) => unknown>} */
const columns = {
  Container: (c) => h('.reason', { title: c.ID }, c.Name),
  Node: (c) => (swarm.nodes.has(c.NodeID) ? nodeLink(c.NodeID) : c.Node),
  Image: (c) => h('code.long', { title: c.Image }, withoutDigest(c.Image)),
  State: (c) => [badge(c.State, failing.test(c.Status) ? 'bad' : tones[c.State]), ' ', h('small', c.Status)],
  Restarts: (c) => (c.Restarts ? badge(String(c.Restarts), 'warn') : '0'),
  Ports: (c) => list(portRanges(c.Ports ?? []).map((text) => h('code', text))),
  Open: (c) => h('a', { href: historyLink({ name: c.Name, node: c.Node }) }, 'Charts'),
};

export default function containers() {
  /** @type {{value?: Reply, error?: string}} */
  const { value, error } = fetched('/skep/containers', Math.floor(Date.now() / interval));
  const top = heading('Containers', h('small', 'that are not part of a service'), search('Name, node or image'));
  if (!value) return [top, failure(error) || empty('Loading…')];
  const shown = value.Containers.filter((c) => contains(`${c.Name} ${c.Node} ${c.Image}`, param('q')));
  const unlisted = (value.Unlisted ?? []).map((n) => ({ ...n, Reason: withoutAttempts(n.Reason) }));
  /** @param {string} reason */
  const nodesWith = (reason) => unlisted.filter((n) => n.Reason === reason).map((n) => n.Node).join(', ');
  const none = unlisted.length > 0 ? 'The nodes that responded have no plain containers.' : "No plain containers. 'skep run' starts one.";
  return [
    top,
    failure(error),
    value.OnlyNode && h('p.warning', `${value.OnlyNode} is not a manager, so these are only its own containers.`),
    distinct(unlisted.map((n) => n.Reason)).map((reason) => h('p.warning', `The containers of ${nodesWith(reason)} are not listed: ${reason}.`)),
    table(shown.map((c) => ({ id: c.Node + c.ID, ...c })), columns, value.Containers.length > 0 ? 'No container matches.' : none),
  ];
}
