// The view of the history: charts and events of the swarm, or of the node and the name in the address.

import { now, request } from './api.js';
import { Charts } from './charts.js';
import { Cursor } from './cursor.js';
import { h, View } from './dom.js';
import { count, distinct, skep } from './format.js';
import { choice, command, empty, failure, heading, section } from './parts.js';
import { historyLink, kept, logsLink, minute, period, periodError, periodText, range, ranges, showRange, stamp, zoom, zoomBy } from './period.js';
import { href, param, pushParams, setParam, withParams } from './route.js';
import { firstStep, serviceIn, serviceOf } from './series.js';
import { sorted, status, swarm } from './swarm.js';
import { eventKinds, eventTable, marksOf, missingNodes, unreadNodes } from './timeline.js';

/**
 * @typedef {import('./series.js').Usage} Usage
 * @typedef {import('./series.js').Subject} Subject
 * @typedef {import('./timeline.js').Timeline & {error?: string}} Timeline
 * @typedef {{subject: Subject, usage: Usage, timeline: Timeline, steps: import('./cursor.js').Steps, marks: import('./timeline.js').Mark[]}} Data
 */

// A period that ends now is requested again after half a step, within these limits. A failure is retried after the least.
const minRefresh = 15000;
const maxRefresh = 5 * minute;

export default () => h('skep-history');

/** @returns {Subject} */
const subject = () => ({ name: param('name'), node: param('node') });

/**
 * nodeRef returns the ID of the ready node if a name is ambiguous. A machine that joins again leaves a down node of its name.
 * @param {string} name
 */
function nodeRef(name) {
  const named = sorted(swarm.nodes).filter((n) => n.Name === name);
  return (named.length > 1 && named.find((n) => n.State === 'ready')?.id) || name;
}

/**
 * load requests what the address asks for. The charts do not depend on the timeline, so its error is only noted.
 * @param {AbortSignal} signal
 * @returns {Promise<Data>}
 */
async function load(signal) {
  const wanted = subject();
  const { since, until } = period();
  if (periodError()) throw new Error(periodError());
  if (until <= now() - kept) throw new Error('This period is more than 14 days ago, and nodes keep only 14 days.');
  const params = { name: wanted.name, node: nodeRef(wanted.node), since: stamp(Math.max(now() - kept, since)), until: param('until') && stamp(until) };
  /** @type {(route: string, more?: object) => Promise<any>} */
  const get = async (route, more) => (await request('GET', withParams(`/skep/history/${route}`, { ...params, ...more }), undefined, signal)).json();
  /** @type {[Usage, Timeline]} */
  const [usage, timeline] = await Promise.all([
    get('usage'),
    get('timeline', { name: serviceIn(wanted.name), kind: param('kind') }).catch((error) => ({ Events: [], error: error.message })),
  ]);
  const steps = { since: Date.parse(usage.Since), until: Date.parse(usage.Until), step: usage.StepSeconds * 1000 };
  return { subject: wanted, usage, timeline, steps, marks: marksOf(timeline.Events ?? [], usage.Gaps ?? []) };
}

/**
 * fittingRange returns the range for an address without one. A new swarm or service would be a dot at the end of a day,
 * and a service that was removed last week would have no charts at all.
 * @param {Data} data of the default range
 */
function fittingRange({ subject, usage, steps, marks }) {
  if (usage.Series.length === 0 && subject.name) return '14d';
  const first = Math.min(steps.since + firstStep(usage) * steps.step, marks.find((mark) => mark.event)?.since ?? Infinity);
  const age = Math.min(now() - first, ranges.get(range()) ?? 0);
  return [...ranges].find(([, length]) => length >= age)?.[0] ?? range();
}

customElements.define('skep-history', class extends View {
  /** @type {Data | null} */
  data = null;
  /** @type {{charts: Charts, events: unknown, address: string} | null} what has been described of data */
  described = null;
  /** @type {AbortController | null} */
  loading = null;
  error = '';
  // requested identifies the last request, and refreshAt is when to repeat it.
  requested = '';
  refreshAt = Infinity;
  cursor = new Cursor(this.redraw);
  /** @type {import('./charts.js').Choices} */
  choices = { alone: new Map(), expanded: new Set() };

  /** @param {AbortSignal} signal */
  start(signal) {
    // The swarm sends "change" every few seconds while the tab is visible, so no timer is needed.
    swarm.addEventListener('change', () => this.update(), { signal });
    addEventListener('hashchange', () => this.update(), { signal });
    signal.addEventListener('abort', () => this.loading?.abort());
    this.update();
  }

  update() {
    const wanted = JSON.stringify([subject(), range(), ...['since', 'until', 'kind'].map(param)]);
    const isDue = !this.loading && !document.hidden && Date.now() >= this.refreshAt;
    if (wanted !== this.requested || isDue) this.request(wanted);
    this.redraw();
  }

  /** @param {string} wanted */
  async request(wanted) {
    const isRefresh = wanted === this.requested;
    this.loading?.abort();
    const loading = new AbortController();
    Object.assign(this, { loading, requested: wanted });
    // The old charts stay until the new ones are there, but never under another's name.
    if (JSON.stringify(this.data?.subject) !== JSON.stringify(subject())) Object.assign(this, { data: null, error: '' });
    if (!isRefresh) this.ariaBusy = 'true';
    const result = await load(loading.signal).catch((/** @type {Error} */ error) => error);
    if (loading.signal.aborted) return;
    this.loading = null;
    if (result instanceof Error) {
      this.set({ error: result.message, data: isRefresh ? this.data : null, refreshAt: Date.now() + minRefresh, ariaBusy: null });
      return;
    }
    const isComplete = missingNodes(result.usage.Gaps ?? []).length === 0;
    // No range fits a node whose history is not available.
    if (!param('range') && !zoom() && (isComplete || !result.subject.node)) setParam('range', fittingRange(result));
    if (this.requested !== wanted) return; // the fitting range is being loaded
    const isOver = param('until') && result.steps.until < now() && !result.timeline.error && isComplete;
    const pause = Math.min(maxRefresh, Math.max(minRefresh, result.steps.step / 2));
    this.set({ error: '', data: result, described: null, refreshAt: isOver ? Infinity : Date.now() + pause, ariaBusy: null });
  }

  view() {
    const { data, error } = this;
    if (!data) return [title(null), toolbar(null), failure(error) || empty('Loading…')];
    // Links contain the period, so they are described again for another address.
    if (this.described?.address !== location.hash) {
      const charts = new Charts(data, this.choices, () => this.set({ described: null }));
      this.described = { charts, events: eventTable(data.marks), address: location.hash };
    }
    const { charts, events } = this.described;
    const unread = unreadNodes(data.usage.Gaps ?? []);
    const noUsage = unread ? `can be shown without the history of ${unread}` : 'was recorded in this period';
    return [
      title(data), toolbar(data),
      failure(error && `The charts could not be refreshed: ${error}`),
      caveats(data).map((text) => h('p.warning', text)),
      data.usage.Series.length === 0 && empty(`No usage${data.subject.name && ` of ${data.subject.name}`} ${noUsage}.`),
      h('.card.graphs', charts.view(this.cursor)),
      footnotes(data, charts.idle),
      section('Events',
        h('.filters', choice('kind', 'All kinds', eventKinds),
          Boolean(data.timeline.Omitted) && h('small', `${count(data.timeline.Omitted ?? 0, 'older event')} omitted. Zoom in or choose a kind to see them.`)),
        failure(data.timeline.error && `The events could not be loaded: ${data.timeline.error}`) || events),
      containerLogs(data),
    ];
  }
});

/** @param {Data | null} data */
function title(data) {
  const { name, node } = subject();
  const service = sorted(swarm.services).find((s) => s.Name === serviceIn(name));
  const machine = sorted(swarm.nodes).find((n) => [n.Name, n.id].includes(nodeRef(node)));
  const nodeName = machine?.Name ?? node;
  const isManager = !status()?.Unavailable;
  const logged = isManager && name && (service?.Name ?? data?.usage.Series.map(serviceOf).find((recorded) => recorded === serviceIn(name)));
  const names = distinct([...sorted(swarm.services).map((s) => s.Name), ...(data?.usage.Series ?? []).filter((s) => !['node', 'disk'].includes(s.Kind)).map((s) => s.Name)]);
  // A mistyped name has got the longest range, so the next name gets one that fits again.
  const nextRange = data?.usage.Series.length === 0 && range() === '14d' ? '' : param('range');
  const rename = (/** @type {{target: HTMLInputElement}} */ { target }) => pushParams({ name: target.value.trim(), range: nextRange });
  return heading(`History of ${[name, nodeName].filter(Boolean).join(' on ') || (data?.usage.OnlyNode ?? 'the swarm')}`, [
    logged && !service && h('small', 'This service has been removed.'),
    logged && data && h('a', { href: logsLink(logged, data.steps) }, 'Logs of this period'),
    service && h('a', { href: href('service', service.id) }, 'Service'),
    machine && h('a', { href: href('node', machine.id) }, 'Node'),
    (name || node) && h('a', { href: historyLink({}) }, 'Whole swarm'),
  ], [
    h('input', { type: 'search', list: 'history-names', placeholder: 'Service or container  ( / )', 'aria-label': 'Service or container', '.value': name, onchange: rename }),
    h('datalist', { id: 'history-names' }, names.map((value) => h('option', { key: value, value }))),
    isManager && choice('node', 'All nodes', distinct(sorted(swarm.nodes).map((n) => n.Name)), (key, value) => pushParams({ [key]: value })),
  ]);
}

/** @param {Data | null} data */
function toolbar(data) {
  const steps = data?.steps;
  /** @type {(text: string, label: string, act: (shown: import('./period.js').Period) => void) => unknown} */
  const button = (text, label, act) => h('button', { title: label, 'aria-label': label, disabled: !steps, onclick: () => act(period()) }, text);
  return h('.periods',
    h('.joined', { role: 'group', 'aria-label': 'Range' }, [...ranges.keys()].map((name) =>
      h('button', { 'aria-pressed': String(!zoom() && name === range()), onclick: () => showRange(name) }, name))),
    h('.joined', { role: 'group', 'aria-label': 'Zoom' },
      button('‹', 'Earlier', (shown) => zoomBy(shown, 1, shown.since)), button('−', 'Zoom out', (shown) => zoomBy(shown, 2)),
      // A period that ends now keeps its end.
      button('+', 'Zoom in', (shown) => zoomBy(shown, 0.5, shown.until > now() - minute ? shown.until : undefined)),
      button('›', 'Later', (shown) => zoomBy(shown, 1, shown.until))),
    steps && h('span', periodText(steps), h('small', ` in steps of ${steps.step / minute} min`)),
    zoom() ? h('button', { onclick: () => showRange(range()) }, 'Reset zoom') : h('small.hint', 'Drag across a chart to zoom.'));
}

/**
 * caveats says which nodes the charts leave out.
 * @param {Data} data
 */
function caveats({ usage, timeline }) {
  const gaps = usage.Gaps ?? [];
  const onlyEventsMissing = (timeline.Gaps ?? []).filter(({ Node }) => !gaps.some((gap) => gap.Node === Node && gap.Reason !== 'not-recorded'));
  return [
    usage.OnlyNode && `${usage.OnlyNode} is not a manager, so this is only its own history. Connect to a manager to see the whole swarm.`,
    status()?.Stale && 'The swarm has no leader, so this manager may not reach the other nodes. Their history is missing until it does.',
    ...missingNodes(gaps),
    ...missingNodes(onlyEventsMissing).map((text) => `Events are missing. ${text}`),
  ].filter(Boolean);
}

/** @type {(data: Data, idle: string[]) => unknown} */
function footnotes({ usage }, idle) {
  const omitted = Object.entries(usage.Omitted ?? {}).map(([kind, n]) => count(n, `less busy ${kind}`));
  return h('.footnotes',
    omitted.length > 0 && h('p', `Not shown: ${omitted.join(', ')}. Enter a name or choose a node to see its charts.`),
    idle.length > 0 && h('p', `Zero for the whole period: ${idle.join(', ')}.`),
    h('p', { id: 'chart-help' }, 'A solid line shows the mean of each step, a faint line its peak, and a dashed line a limit. ',
      'Growth is the largest increase from a mean to a peak. Times are local. ',
      'In a chart, the arrow keys move the cursor, Shift selects, Enter zooms to the selection, and + and - zoom in and out.'));
}

/**
 * containerLogs returns the command for a plain container's logs. Only its own node serves them.
 * @param {Data} data
 */
function containerLogs({ subject, usage, steps }) {
  const nodes = usage.Series.filter((s) => s.Kind === 'container' && s.Name === subject.name).flatMap((s) => s.Nodes);
  return nodes.length > 0 && section('Logs of this period', h('p', `Run this on ${nodes.join(' or ')}:`),
    command(skep('logs', '--timestamps', '--since', stamp(steps.since), '--until', stamp(steps.until), subject.name)));
}
