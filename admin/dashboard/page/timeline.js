// The events of GET /skep/history/timeline (api.Timeline) and the gaps in the history: as lanes above the charts, as
// markers and bands in them, and as a list.

import { h } from './dom.js';
import { count, distinct, withoutAttempts } from './format.js';
import { badge, list, table } from './parts.js';
import { historyLink, minute, periodText, placed, position, timeText, zoomTo } from './period.js';

/**
 * @typedef {import('./period.js').Period} Period
 * @typedef {import('./series.js').Gap} Gap
 * @typedef {{Time: string, End?: string, Kind: string, Text: string, Failed?: boolean, Count?: number, Node?: string, Services?: string[], Container?: string}} Event
 * @typedef {{Events: Event[] | null, Omitted?: number, Gaps?: Gap[]}} Timeline
 * @typedef {Period & {kind: string, text: string, tone: string, gaps?: Gap[], event?: Event}} Mark an event or a gap
 */

export const eventKinds = ['release', 'crash', 'oom', 'reboot', 'start', 'node', 'election', 'failover', 'backup', 'job', 'deletion', 'problem', 'resolved'];

const maxNames = 5;
const maxBands = 100;
// With more events than this, lines across the charts would hide the data, so only their heads are drawn.
const maxMarkerLines = 30;
// The cursor shows the events within this share of the period.
const reach = 0.008;

/**
 * groupBy is Map.groupBy, which the type check's library does not have.
 * @type {<T>(items: T[], keyOf: (item: T) => string) => T[][]}
 */
function groupBy(items, keyOf) {
  const groups = new Map(items.map((item) => [keyOf(item), items.slice(0, 0)]));
  for (const item of items) groups.get(keyOf(item))?.push(item);
  return [...groups.values()];
}

/** @param {Gap[]} gaps */
function nodesOf(gaps) {
  const names = distinct(gaps.map((gap) => gap.Node));
  return names.length > maxNames ? `${names.slice(0, maxNames).join(', ')} and ${count(names.length - maxNames, 'more node')}` : names.join(', ');
}

/**
 * isUnread reports whether a node's history could not be read. Such a gap tells of now, and not of the period that it covers.
 * @param {Gap} gap
 */
const isUnread = (gap) => gap.Reason !== 'not-recorded';
/** @param {Gap[]} gaps */
export const unreadNodes = (gaps) => nodesOf(gaps.filter(isUnread));

/**
 * missingNodes returns a sentence for each reason why nodes have contributed nothing.
 * @param {Gap[]} gaps
 */
export function missingNodes(gaps) {
  const reason = (/** @type {Gap} */ gap) => withoutAttempts(gap.Text);
  return groupBy(gaps.filter(isUnread), reason).map((same) => `No history of ${nodesOf(same)}: ${reason(same[0])}.`);
}

/**
 * marksOf returns the events and the gaps in the samples, the oldest first. Nodes with the same gap share one mark.
 * @param {Event[]} events
 * @param {Gap[]} gaps
 * @returns {Mark[]}
 */
export function marksOf(events, gaps) {
  /** @type {Mark[]} */
  const ofEvents = events.map((event) => ({
    since: Date.parse(event.Time), until: Date.parse(event.End ?? event.Time), kind: event.Kind, event,
    text: event.Text + (event.Count ? ` (${count(event.Count, 'time')})` : ''), tone: event.Failed ? 'bad' : 'plain',
  }));
  const ofGaps = groupBy(gaps.filter((gap) => !isUnread(gap)), (gap) => [gap.Since, gap.Until, gap.Text].join()).map((same) => ({
    since: Date.parse(same[0].Since), until: Date.parse(same[0].Until), kind: 'gap', tone: 'warn',
    text: `${nodesOf(same)}: ${same[0].Text}`, gaps: same,
  }));
  return ofEvents.concat(ofGaps).sort((a, b) => a.since - b.since);
}

/**
 * marksAt returns the events near a time, and the gaps around it. Bad news comes first.
 * @type {(marks: Mark[], period: Period, at: Period) => Mark[]}
 */
export function marksAt(marks, period, at) {
  const margin = reach * (period.until - period.since);
  const near = marks.filter((mark) => mark.since < at.until + margin && mark.until >= at.since - margin);
  return near.sort((a, b) => Number(b.tone === 'bad') - Number(a.tone === 'bad'));
}

/**
 * overlay returns the bands and markers that every chart has.
 * @param {Mark[]} marks
 * @param {Period} period
 * @param {string} unread the nodes whose history could not be read
 */
export function overlay(marks, period, unread) {
  /** @param {Mark} mark */
  const width = (mark) => position(period, mark.until) - position(period, mark.since);
  const longest = marks.filter((mark) => !mark.event).sort((a, b) => width(b) - width(a)).slice(0, maxBands);
  // A node that is missing all the time would cover the shorter gaps of the others, so it gets a strip of its own.
  const lasting = longest.filter((gap) => width(gap) > 90);
  const bands = longest.filter((gap) => !lasting.includes(gap)).sort((a, b) => a.since - b.since);
  const label = (/** @type {Mark[]} */ some) => some.length > 0 && `${nodesOf(some.flatMap((mark) => mark.gaps ?? []))}: no samples`;
  const strip = [unread && `${unread}: history not available`, label(lasting)].filter(Boolean).join('; ');
  const events = marks.filter((mark) => mark.event);
  /** @type {(tone: string, length: number) => string} */
  const lines = (tone, length) => distinct(events.filter((e) => e.tone === tone).map((e) => `M${position(period, e.since).toFixed(1)} 0v${length}`)).join('');
  return h('.overlay',
    strip && h('.band.lasting', h('span', strip)),
    bands.map((gap, i) => {
      // A label may be wider than its band, and ends at the next one. So it also names the earlier bands that continue.
      const end = bands[i + 1]?.since ?? period.until;
      const overlapping = bands.filter(({ since, until }) => since <= gap.since && until > gap.since);
      return [h('.band', placed(period, gap)), h('span.band-label', placed(period, { since: gap.since, until: end }), label(overlapping))];
    }),
    h('svg', { viewBox: '0 0 100 100', preserveAspectRatio: 'none', 'aria-hidden': true }, ['plain', 'bad'].map((tone) => [
      events.length <= maxMarkerLines && h(`path.marker.${tone}`, { d: lines(tone, 100) }),
      h(`path.marker-head.${tone}`, { d: lines(tone, 3) }),
    ])));
}

/**
 * lanesOf returns the marks by their kind.
 * @param {Mark[]} marks
 */
export function lanesOf(marks) {
  const order = [...eventKinds, 'gap'];
  return groupBy(marks, (mark) => mark.kind).sort((a, b) => order.indexOf(a[0].kind) - order.indexOf(b[0].kind));
}

/** @type {(lanes: Mark[][], period: Period) => unknown} */
export const laneDrawing = (lanes, period) => h('.lanes', lanes.map((lane) => h('.lane', { key: lane[0].kind },
  h('span', lane[0].kind),
  lane.map((mark) => h(`i.${mark.tone}`, placed(period, mark))))));

/**
 * laneTexts returns a line for each lane: its event at the cursor, or else the last one before the cursor, which may be
 * the cause of what the cursor shows.
 * @param {Mark[][]} lanes
 * @param {Mark[] | null} atCursor
 * @param {number} time of the cursor, or Infinity
 */
export function laneTexts(lanes, atCursor, time) {
  return h('ul.lane-texts', lanes.map((lane) => {
    const near = atCursor?.find((mark) => mark.kind === lane[0].kind);
    const mark = near ?? lane.findLast(({ since }) => since < time);
    return h('li', { key: lane[0].kind, title: mark?.text, 'data-past': atCursor !== null && !near }, mark && [
      h('time', timeText(mark.since)), h('span', mark.text), lane.length > 1 && h('small', `${lane.indexOf(mark) + 1} of ${lane.length}`),
    ]);
  }));
}

/**
 * eventTable lists the marks, the newest first.
 * @param {Mark[]} marks
 */
export function eventTable(marks) {
  const margin = 15 * minute;
  /** @type {Record<string, (mark: Mark) => unknown>} */
  const columns = {
    Time: (mark) => h('button.link', { title: 'Zoom to this time', onclick: () => {
      zoomTo({ since: mark.since - margin, until: mark.until + margin });
      scrollTo(0, 0);
    } }, mark.until - mark.since >= minute ? periodText(mark) : timeText(mark.since)),
    Kind: (mark) => badge(mark.kind, mark.tone),
    Event: (mark) => h('.reason', mark.text),
    Charts: ({ event }) => event && list([
      ...(event.Services ?? []).slice(0, maxNames).map((name) => h('a', { href: historyLink({ name }) }, name)),
      !event.Services && event.Container && h('a', { href: historyLink({ name: event.Container, node: event.Node }) }, event.Container),
      event.Node && h('a', { href: historyLink({ node: event.Node }) }, event.Node),
    ].filter(Boolean)),
  };
  return table(marks.toReversed(), columns, 'No events are known for this period.');
}
