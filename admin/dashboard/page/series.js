// Turns the reply of GET /skep/history/usage (api.UsageHistory) into charts, each with its lines.

import { bytes } from './format.js';

/**
 * @typedef {(number | null)[]} Points one for each step; null where nothing was measured
 * @typedef {{Mean: number, Max: number, Values: Points, Peaks?: Points}} Metric
 * @typedef {{Kind: string, Name: string, Nodes: string[], Metrics: Record<string, Metric | undefined>}} Series
 * @typedef {{Node: string, Since: string, Until: string, Reason: string, Text: string}} Gap
 * @typedef {{Since: string, Until: string, StepSeconds: number, Series: Series[], Omitted?: Record<string, number>, Gaps?: Gap[], OnlyNode?: string}} Usage
 * @typedef {{name: string, node: string}} Subject a service, container or route, and a node; either may be empty
 *
 * @typedef {object} Unit
 * @property {(value: number) => string} format
 * @property {number} leastTop keeps an idle series from looking busy
 * @property {boolean} [isBinary] is set if round values are multiples of 1024
 *
 * @typedef {object} Spec
 * @property {string} title
 * @property {string} [note]
 * @property {string[]} kinds
 * @property {string[]} metrics
 * @property {Unit} unit
 * @property {boolean} [isLevel] is set for memory and disk space, which have a limit and can grow
 * @property {boolean} [isShare] draws each line in percent of its limit, so that a small disk is as visible as a large one
 *
 * @typedef {object} Line
 * @property {string} label
 * @property {Series} series
 * @property {Metric} metric
 * @property {Metric} [limit]
 * @property {number} height orders the lines
 * @property {number} growth is 0 unless the metric is a level
 * @typedef {Spec & {lines: Line[]}} Chart
 */

/** @param {number} value */
const digits = (value) => (value >= 100 ? Math.round(value) : Number(value.toPrecision(2))).toLocaleString('en', { maximumFractionDigits: 6 });

/** @type {Unit} */
export const percent = { format: (value) => `${digits(Number(value.toFixed(2)))}%`, leastTop: 10 };
/** @type {Unit} */
const size = { format: (value) => bytes(Math.round(value)), leastTop: 1 << 20, isBinary: true };
/** @type {Unit} */
const throughput = { format: (value) => `${size.format(value)}/s`, leastTop: 100 << 10, isBinary: true };
/** @type {Unit} */
const rate = { format: (value) => `${digits(value)}/s`, leastTop: 0.1 };
/** @type {Unit} */
const duration = { format: (value) => (value < 1 ? `${digits(value * 1000)} ms` : `${digits(value)} s`), leastTop: 0.01 };

/** @type {Record<string, string>} */
const metricNames = { cpu: 'in use', iowait: 'I/O wait' };
// The series with this name is the sum of the least busy ones (api.OtherSeries).
const otherSeries = '(other)';

/**
 * specsFor returns the charts in the order in which they explain most incidents.
 * @param {Subject} subject
 * @returns {Spec[]}
 */
function specsFor({ name, node }) {
  const workloads = ['service', 'container'];
  const byService = name ? '' : ' by service';
  const byNode = node ? ' of the node' : ' by node';
  const services = [
    { title: `CPU${byService}`, note: '100% is one CPU', kinds: workloads, metrics: ['cpu'], unit: percent },
    { title: `Memory${byService}`, note: 'usage and limit are sums over all tasks', kinds: workloads, metrics: ['memory'], unit: size, isLevel: true },
    { title: 'Latency', note: name ? '' : 'p95, by route', kinds: ['route'], metrics: name ? ['p99', 'p95', 'p50'] : ['p95'], unit: duration },
    { title: 'Errors', note: 'status 500 and above, or the client gave up', kinds: ['route'], metrics: ['errors'], unit: rate },
  ];
  const machines = [
    { title: 'Disk space', kinds: ['disk'], metrics: ['used'], unit: size, isLevel: true, isShare: true },
    { title: `CPU${byNode}`, note: '100% is all CPUs', kinds: ['node'], metrics: node ? ['cpu', 'iowait', 'steal'] : ['cpu'], unit: percent },
    { title: `Memory${byNode}`, kinds: ['node'], metrics: ['memory'], unit: size, isLevel: true },
  ];
  return [
    ...(node ? [...machines, ...services] : [...services, ...machines]),
    { title: 'Requests', kinds: ['route'], metrics: ['requests'], unit: rate },
    { title: `Disk writes${byService}`, kinds: workloads, metrics: ['written'], unit: throughput },
    { title: `Disk reads${byService}`, kinds: workloads, metrics: ['read'], unit: throughput },
    { title: 'CPU throttling', note: 'share of the time at the CPU limit', kinds: workloads, metrics: ['throttled'], unit: percent },
    { title: `Disk I/O${byNode}`, kinds: ['node'], metrics: ['written', 'read'], unit: throughput },
    { title: `Network${byNode}`, kinds: ['node'], metrics: ['received', 'sent'], unit: throughput },
    { title: 'I/O wait and steal by node', kinds: node ? [] : ['node'], metrics: ['iowait', 'steal'], unit: percent },
  ];
}

/**
 * chartsOf returns the charts that have lines.
 * @param {Usage} usage
 * @param {Subject} subject
 * @returns {Chart[]}
 */
export function chartsOf(usage, subject) {
  return specsFor(subject).map((spec) => {
    const lines = usage.Series.filter((series) => spec.kinds.includes(series.Kind)).flatMap((series) => linesOf(series, spec));
    return { ...spec, lines: mostNotableFirst(lines) };
  }).filter((chart) => chart.lines.length > 0);
}

/**
 * mostNotableFirst takes turns between the lines that have grown most and the highest ones. Else a leak in a small
 * service would be hidden behind the databases.
 * @param {Line[]} lines
 */
function mostNotableFirst(lines) {
  const highest = lines.toSorted((a, b) => b.height - a.height);
  // Every level moves a little, which is no reason to come first.
  const growing = highest.filter((line) => line.growth > line.metric.Max / 5).sort((a, b) => b.growth - a.growth);
  return [...new Set(highest.flatMap((line, i) => (i < growing.length ? [growing[i], line] : [line])))];
}

/**
 * growth returns the largest increase from a step's mean to its own peak or a later one. The last point minus the first
 * would miss a leak that has ended in an OOM kill, and the means alone one that is shorter than a step.
 * @param {Metric} metric
 * @param {number} lastStep
 */
export function growth({ Values, Peaks }, lastStep = Infinity) {
  let lowest = Infinity;
  let largest = 0;
  for (const [step, value] of Values.slice(0, lastStep + 1).entries()) {
    if (value === null) continue;
    const peak = Peaks?.[step] ?? value;
    // The mean is too low in a step in which the service has started or stopped.
    const isWholeStep = typeof Values[step - 1] === 'number' && typeof Values[step + 1] === 'number';
    lowest = Math.min(lowest, isWholeStep ? value : peak);
    largest = Math.max(largest, peak - lowest);
  }
  return largest;
}

/** @type {(series: Series, spec: Spec) => Line[]} */
function linesOf(series, spec) {
  // The legend may cut a long path off, so a disk's node comes first.
  const [node] = series.Nodes;
  const name = { disk: `${node}: ${series.Name}`, container: `${series.Name} on ${node}` }[series.Kind] ?? series.Name;
  const limit = spec.isLevel ? series.Metrics.limit : undefined;
  return spec.metrics.flatMap((key) => {
    const metric = series.Metrics[key];
    if (!metric || (spec.isShare && !limit)) return [];
    const label = spec.metrics.length > 1 ? `${name} ${metricNames[key] ?? key}` : name;
    // A short peak and a steady load both make a line worth showing.
    const height = (metric.Max + metric.Mean) / (spec.isShare && limit ? limit.Max : 1);
    return [{ label, series, metric, limit, height, growth: spec.isLevel ? growth(metric) : 0 }];
  });
}

/**
 * subjectOf returns the subject whose charts show a series alone, if there is one.
 * @param {Series} series
 */
export function subjectOf({ Kind, Name, Nodes }) {
  if (Name === otherSeries) return null;
  if (Kind === 'node' || Kind === 'disk') return { node: Nodes[0] };
  return Kind === 'container' ? { name: Name, node: Nodes[0] } : { name: Name };
}

/**
 * serviceIn returns the service's part of the name of a route.
 * @param {string} name
 */
export const serviceIn = (name) => name.split('/')[0];

/**
 * serviceOf returns the name of the service that has the logs of a series, if there is one.
 * @param {Series} series
 */
export const serviceOf = ({ Kind, Name }) => ['service', 'route'].includes(Kind) && Name !== otherSeries && serviceIn(Name);

/**
 * firstStep returns the first step that any series has measured, or Infinity.
 * @param {Usage} usage
 */
export function firstStep(usage) {
  const firsts = usage.Series.flatMap((series) => Object.values(series.Metrics).map((metric) => metric?.Values.findIndex((value) => value !== null) ?? -1));
  return Math.min(...firsts.filter((step) => step >= 0));
}
