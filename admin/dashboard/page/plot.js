// Draws one chart and its legend. The SVG is stretched to its box, so neither a resize nor a change of theme needs a
// redraw. Its x is the step, and its y counts down from the top of the axis. All text is HTML around it.

import { h } from './dom.js';
import { historyLink, logsLink } from './period.js';
import { growth, percent, serviceOf, subjectOf } from './series.js';
import { status } from './swarm.js';

/**
 * @typedef {import('./series.js').Chart} Chart
 * @typedef {import('./series.js').Line} Line
 * @typedef {import('./series.js').Points} Points
 * @typedef {import('./period.js').Period} Period
 * @typedef {Map<string, string>} Colours by the labels of lines
 */

const height = 1000;
const colourCount = 10;
// A run of points that is shorter than this share of the chart gets a dot. A nightly job would else be one pixel.
const shortRun = 0.01;
// A line that has points in less than this share of the steps is filled, so that it stands out from the steady ones.
const seldom = 0.25;
// The axis reaches up to a limit only if that is at most this many times the highest value.
const maxHeadroom = 4;

/** @type {Map<string, number>} */
const lastColours = new Map();

/**
 * coloursFor gives the lines of a chart different colours. A line keeps its colour from chart to chart, and from one
 * refresh to the next, unless a higher line of the chart has taken it.
 * @param {Line[]} lines
 * @returns {Colours}
 */
export function coloursFor(lines) {
  const taken = new Set();
  return new Map(lines.map(({ label }) => {
    if (taken.size === colourCount) taken.clear();
    let colour = lastColours.get(label) ?? lastColours.size % colourCount;
    if (!lastColours.has(label)) lastColours.set(label, colour);
    while (taken.has(colour)) colour = (colour + 1) % colourCount;
    taken.add(colour);
    return [label, `var(--series-${colour})`];
  }));
}

/**
 * axisTop returns a round value above all lines.
 * @param {Chart} chart
 * @param {Line[]} lines
 */
function axisTop({ unit, isShare }, lines) {
  if (isShare) return 100;
  const highest = Math.max(unit.leastTop, ...lines.map((line) => line.metric.Max));
  const nearLimits = lines.flatMap(({ limit, metric }) => (limit && limit.Max <= maxHeadroom * metric.Max ? [limit.Max] : []));
  const needed = Math.max(highest, ...nearLimits);
  const prefix = unit.isBinary ? 1024 ** Math.floor(Math.log2(needed) / 10) : 1;
  const power = prefix * 10 ** Math.floor(Math.log10(needed / prefix));
  const top = power * ([1, 1.2, 1.6, 2, 3, 4, 5, 6, 8].find((factor) => factor * power >= needed) ?? 10);
  return unit.isBinary && top >= 1000 * prefix ? 1024 * prefix : top;
}

/**
 * trace returns SVG paths for points: the line, which is interrupted at each null, its dots, and the area below it.
 * @param {Points} points
 * @param {(value: number) => number} y
 */
function trace(points, y) {
  let line = '';
  let dots = '';
  let area = '';
  for (let step = 0; step < points.length; step++) {
    const first = step;
    const run = [];
    for (; step < points.length && points[step] !== null; step++) run.push(y(points[step] ?? 0));
    if (run.length === 0) continue;
    const part = `M${first} ${run[0]}L${run.map((at, i) => `${first + i}.5 ${at}`).join(' ')}H${step}`;
    line += part;
    area += `${part}V${height}H${first}Z`;
    if (run.length > shortRun * points.length) continue;
    const top = Math.min(...run);
    dots += `M${first + run.indexOf(top)}.5 ${top}h0`;
  }
  return { line, dots, area };
}

/**
 * drawing returns the lines of a chart and the labels of its axis.
 * @param {Chart} chart
 * @param {Line[]} lines
 * @param {Colours} colours
 */
export function drawing(chart, lines, colours) {
  const top = axisTop(chart, lines);
  // The time before the first sample does not count, or every line of a new swarm would be filled.
  const recorded = Math.max(...chart.lines.map(({ metric: { Values } }) => Values.length - Values.findIndex((value) => value !== null)));
  const paths = lines.toReversed().map(({ label, metric, limit }) => {
    const scale = chart.isShare && limit ? limit.Max : top;
    /** @param {number} value */
    const y = (value) => Math.round(height * (1 - value / scale));
    const means = trace(metric.Values, y);
    const peaks = metric.Peaks && trace(metric.Peaks, y);
    // A limit of 0 means that there was none in that step.
    const limits = limit && limit.Max <= scale && trace(limit.Values.map((value) => value || null), y);
    const isSeldom = metric.Values.filter((value) => value !== null).length < seldom * recorded;
    return h('g', { key: label, 'data-line': label, '--colour': colours.get(label) },
      isSeldom && h('path.area', { d: (peaks ?? means).area }),
      limits && h('path.limit', { d: limits.line }),
      peaks && h('path.peak', { d: peaks.line }),
      h('path.mean', { d: means.line }),
      h('path.dots', { d: (peaks ?? means).dots }));
  });
  const { format } = chart.isShare ? percent : chart.unit;
  return [
    h('.y-axis', [top, top / 2, 0].map((value) => h('span', value ? format(value) : '0'))),
    h('svg', { viewBox: `0 0 ${lines[0].metric.Values.length} ${height}`, preserveAspectRatio: 'none', 'aria-hidden': true }, paths),
  ];
}

/**
 * valueColumns returns the legend's columns: for the whole period, or for the step at the cursor.
 * @param {Chart} chart
 * @param {number | null} step
 * @returns {[string, (line: Line) => string | false][]}
 */
function valueColumns({ unit, lines, isLevel, isShare }, step) {
  /** @param {number | null | undefined} value */
  const text = (value) => (typeof value === 'number' ? unit.format(value) : '–');
  /** @param {number} value */
  const signed = (value) => (value ? `+${text(value)}` : '0');
  const hasPeaks = lines.some((line) => line.metric.Peaks);
  /** @type {[string, (line: Line) => string | false][]} */
  const columns = [
    [hasPeaks ? 'Mean' : 'Value', ({ metric }) => text(step === null ? metric.Mean : metric.Values[step])],
    [hasPeaks ? 'Peak' : 'Worst step', ({ metric }) => (step === null ? text(metric.Max) : hasPeaks && text(metric.Peaks?.[step]))],
  ];
  if (isLevel) columns.push(['Growth', (line) => signed(step === null ? line.growth : growth(line.metric, step))]);
  if (lines.some((line) => line.limit)) {
    columns.push([isShare ? 'Size' : 'Limit', ({ limit }) => text((step === null ? limit?.Values.findLast(Boolean) : limit?.Values[step]) || null)]);
  }
  return columns;
}

/**
 * nameCell returns a line's name with its links, and a button that shows it alone.
 * @param {Line} line
 * @param {{colour?: string, isAlone: boolean, toggle: () => void, period: Period}} options
 */
export function nameCell({ label, series }, { colour, isAlone, toggle, period }) {
  const subject = subjectOf(series);
  const service = !status()?.Unavailable && serviceOf(series); // only a manager serves logs
  const title = `Show only ${label}`;
  return h('th', { scope: 'row' }, h('div',
    h('button.swatch', { title, 'aria-label': title, 'aria-pressed': String(isAlone), '--colour': colour, onclick: toggle }),
    h('a.name', { href: subject && historyLink(subject), title: label }, label),
    service && h('a.logs', { href: logsLink(service, period), title: `Logs of ${service} in this period` }, 'logs')));
}

/**
 * legend returns the table of a chart's lines.
 * @param {Chart} chart
 * @param {{line: Line, name: unknown}[]} rows
 * @param {number | null} step
 * @param {string} when
 */
export function legend(chart, rows, step, when) {
  const columns = valueColumns(chart, step);
  return h('table.values',
    h('thead', h('tr', h('th', when), columns.map(([title]) => h('th', title)))),
    h('tbody', rows.map(({ line, name }) => h('tr', { key: line.label }, name, columns.map(([, cell]) => h('td', cell(line)))))));
}
