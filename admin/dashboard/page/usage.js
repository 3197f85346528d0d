// The CPU and memory of tasks. The page requests their counters while it shows them, and keeps the history
// itself: a node measures nothing on its own.

import { h } from './dom.js';
import { bytes } from './format.js';
import { fetched } from './swarm.js';

/**
 * @typedef {{At: number, CPUSeconds: number, MemoryBytes: number, MemoryLimit?: number}} Reading
 * @typedef {Reading & {cpu?: number, received: number}} Sample cpu is 100 for one busy CPU
 * @typedef {{id: string, State: string}} Task
 */

// These are in milliseconds: the time between two requests, the longest gap that a chart bridges, and the
// least and the most that a chart spans.
const interval = 5000;
const maxGap = 20000;
const minSpan = 60000;
const maxSpan = 300000;

/** @type {Map<string, Sample[]>} */
const histories = new Map();
/** @type {WeakSet<object>} */
const recorded = new WeakSet();

/** @param {Record<string, Reading>} readings */
function record(readings) {
  const received = Date.now();
  recorded.add(readings);
  for (const [id, samples] of histories) {
    if (samples[samples.length - 1].received < received - maxSpan) histories.delete(id);
  }
  for (const [id, now] of Object.entries(readings)) {
    const samples = (histories.get(id) ?? []).filter(({ At }) => At > now.At - maxSpan && At < now.At);
    const last = samples.at(-1);
    const cpu = last && now.At - last.At <= maxGap ? Math.max(0, (1e5 * (now.CPUSeconds - last.CPUSeconds)) / (now.At - last.At)) : undefined;
    histories.set(id, [...samples, { ...now, cpu, received }]);
  }
}

/**
 * chart draws values as an area that ends now. Times without samples stay empty.
 * @param {Sample[]} samples
 * @param {(sample: Sample) => number | undefined} valueOf
 * @param {number} leastTop keeps an idle task from looking busy
 * @param {(value: number) => string} format
 */
function chart(samples, valueOf, leastTop, format) {
  const known = samples.filter((sample) => valueOf(sample) !== undefined);
  const values = known.map((sample) => valueOf(sample) ?? 0);
  if (known.at(-1) !== samples.at(-1)) return h('small', '…');
  const end = samples[samples.length - 1].At;
  const span = Math.max(minSpan, end - samples[0].At + interval);
  const peak = Math.max(...values);
  const points = known.flatMap(({ At }, i) => {
    const y = 95 - (85 * values[i]) / Math.max(peak, leastTop);
    /** @type {(at: number, height: number) => string} */
    const point = (at, height) => `${(100 - (100 * (end - at)) / span).toFixed(1)}% ${height.toFixed(0)}%`;
    const begins = i === 0 || At - known[i - 1].At > maxGap;
    const ends = i === known.length - 1 || known[i + 1].At - At > maxGap;
    return [...(begins ? [point(At - interval, 100), point(At - interval, y)] : []), point(At, y), ...(ends ? [point(At, 100)] : [])];
  });
  const title = `At most ${format(peak)} in the last ${Math.round(span / 60000)} min`;
  return h('span.usage', h('span.chart', { role: 'img', title, 'aria-label': title, '--points': points.join() }), h('span', format(values[values.length - 1])));
}

/** @type {(value: number) => string} */
const percent = (value) => `${value.toFixed(value < 10 ? 1 : 0)}%`;

/**
 * usageColumns returns the columns for a table of the tasks of a service or a node.
 * @param {string} path of that object, below /skep
 */
export function usageColumns(path) {
  const { value, error } = fetched(`/skep${path}/usage`, Math.floor(Date.now() / interval));
  const readings = error ? {} : value;
  if (readings && !recorded.has(readings)) record(readings);
  /** @type {(draw: (samples: Sample[]) => unknown) => (task: Task) => unknown} */
  const column = (draw) => ({ id, State }) => {
    const samples = readings?.[id] && histories.get(id);
    return State === 'running' && (samples ? draw(samples) : h('small', readings ? '–' : '…'));
  };
  return {
    CPU: column((samples) => chart(samples, (sample) => sample.cpu, 10, percent)),
    Memory: column((samples) => {
      const limit = samples[samples.length - 1].MemoryLimit;
      return [chart(samples, (sample) => sample.MemoryBytes, limit ?? 1 << 20, bytes), limit && h('small', ` of ${bytes(limit)}`)];
    }),
  };
}
