// <skep-logs> follows the logs of a service's tasks, ordered by time. Its properties are
// service, tasks (a Map) and task: the ID of the only one to follow.

import { follow, request } from './api.js';
import { h, View } from './dom.js';
import { contains, count, skep } from './format.js';
import { entries } from './logstream.js';
import { choice, command, failure, search } from './parts.js';
import { periodError, periodText, stamp, zoom } from './period.js';
import { param, pushParams } from './route.js';
import { swarm, taskName } from './swarm.js';

// The last maxKept lines that match are kept, and the last maxShown of those are in the document.
const maxKept = 10000;
const maxShown = 1000;
const maxGaps = 10;
const drawInterval = 200;
const clock = new Intl.DateTimeFormat('en-GB', { month: 'short', day: '2-digit', hour: '2-digit', minute: '2-digit', second: '2-digit' });

customElements.define('skep-logs', class extends View {
  lines = [];
  serial = 0;
  // gaps are the warnings about unread logs that the filter would hide.
  gaps = new Set();
  // paused holds the lines that are shown while the reader has scrolled up.
  paused = null;

  start(signal) {
    const update = () => {
      // A search reads the logs anew, so it waits for a pause in the typing.
      const wanted = JSON.stringify([this.task, ...['hours', 'since', 'until', 'q', 'stream'].map(param)]);
      if (wanted !== this.opened && wanted === (this.wanted ?? wanted)) this.open(signal, wanted);
      this.wanted = wanted;
      if (this.drawn !== this.serial) this.redraw();
    };
    const timer = setInterval(update, drawInterval);
    signal.addEventListener('abort', () => clearInterval(timer));
    swarm.addEventListener('change', this.redraw, { signal });
    update();
  }

  // Without a filter, the last lines of each task fill the view. A filter or a period has to see all of them.
  open(signal, opened) {
    this.reading?.abort();
    const last = this.task ? maxShown : Math.max(10, Math.floor(maxShown / (this.service.tasks.length || 1)));
    const period = zoom();
    const tail = period || param('q') || param('stream') ? 'all' : last;
    this.set({ reading: new AbortController(), opened, matches: filter(), searched: 0, hours: param('hours'), period, tail, lines: [], paused: null });
    follow((ended) => this.read(ended), (error) => this.set({ error: error.message }), AbortSignal.any([signal, this.reading.signal]));
  }

  async read(signal) {
    const source = this.task ? `/tasks/${encodeURIComponent(this.task)}` : `/services/${encodeURIComponent(this.service.id)}`;
    const recent = Number(this.hours) > 0 ? `&since=${Math.floor(Date.now() / 1000 - this.hours * 3600)}` : '';
    const period = this.period ? `&since=${stamp(this.period.since)}&until=${stamp(this.period.until)}` : recent;
    const reply = await request('GET', `${source}/logs?follow=1&stdout=1&stderr=1&timestamps=1&details=1&tail=${this.tail}${period}`, undefined, signal);
    this.set({ lines: [], searched: 0, error: '', gaps: new Set() });
    for await (const line of entries(reply)) {
      if (signal.aborted) return;
      this.serial++;
      this.searched++;
      if (this.matches(line)) this.lines.push({ ...line, key: this.serial });
      else if (tellsOfGap(line) && this.gaps.size < maxGaps) this.gaps.add(line.text);
      if (this.lines.length > 2 * maxKept) this.trim();
    }
    // The log of one task ends with the task, and that of a period with the period.
    if (this.task || this.period) await new Promise((resolve) => signal.addEventListener('abort', resolve));
  }

  trim() {
    this.lines = this.lines.sort((a, b) => (a.time > b.time) - (a.time < b.time)).slice(-maxKept);
  }

  draw() {
    this.trim();
    this.drawn = this.serial;
    super.draw();
    const log = this.querySelector('.log');
    if (!this.paused) log.scrollTop = log.scrollHeight;
    this.top = log.scrollTop;
  }

  scrolled({ scrollHeight, scrollTop, clientHeight }) {
    const atEnd = scrollHeight - scrollTop - clientHeight < 4;
    if (atEnd && this.paused) this.set({ paused: null });
    else if (!atEnd && !this.paused && scrollTop < this.top) this.set({ paused: [...this.lines] });
  }

  source(id, node) {
    const task = this.tasks.get(id);
    return `${task ? taskName(task) : id.slice(0, 12)}@${swarm.nodes.get(node)?.Name ?? ''}`;
  }

  row(line, q) {
    const source = this.source(line.task, line.node);
    if (line.row && line.q === q && line.source === source) return line.row;
    const row = h('.line', { key: line.key, 'data-stderr': line.stderr },
      h('time', { title: line.time }, clock.format(Date.parse(line.time) || 0)), ' ', h('span.source', source), ' ', h('span.text', marked(line.text, q)));
    return Object.assign(line, { row, q, source }).row;
  }

  view() {
    const q = param('q');
    const found = (this.paused ?? this.lines).filter(filter());
    const scope = this.tail === 'all' ? ` among ${count(this.searched, 'line')} read` : `, starting with the last ${this.tail} of each task`;
    return [
      h('.filters',
        search('Search'),
        choice('task', 'All tasks', [...this.tasks.values()].filter((t) => t.Node).map((t) => [t.id, `${this.source(t.id, t.Node)} (${t.State})`])),
        this.period
          ? h('button', { title: 'Show the newest lines instead', onclick: () => pushParams({ since: '', until: '' }) }, `${periodText(this.period)} ✕`)
          : choice('hours', 'Past tasks to include', [['24', 'All tasks of the last day'], ['336', 'All tasks of the last 14 days']]),
        choice('stream', 'Both streams', ['stdout', 'stderr']),
        h('button', { onclick: () => this.set({ paused: this.paused ? null : [...this.lines] }) }, this.paused ? 'Follow' : 'Pause'),
        this.period && found.length > maxShown && h('button', { onclick: () => this.endAt(found.at(-maxShown)) }, 'Earlier lines'),
        h('small', found.length > maxShown && `The last ${maxShown.toLocaleString('en')} of `, found.length >= maxKept && 'at least ', count(found.length, 'line'), scope)),
      failure(periodError() || this.error || [...this.gaps].join('; ')),
      h('.card.log', { tabindex: 0, role: 'region', 'aria-label': 'Log', onscroll: (e) => this.scrolled(e.target) }, found.slice(-maxShown).map((line) => this.row(line, q))),
      command(skep('service', 'logs', this.flags(), this.task || this.service.Name)),
    ];
  }

  // endAt ends the period after a line. Its time has nanoseconds, which Date.parse cuts off.
  endAt(line) {
    pushParams({ since: stamp(this.period.since), until: stamp(Date.parse(line.time) + 1) });
  }

  flags() {
    if (this.period) return ['--timestamps', '--since', stamp(this.period.since)]; // the command has no --until
    return ['--follow', '--timestamps', '--tail', String(this.tail), ...(this.hours ? ['--since', `${this.hours}h`] : [])];
  }
});

function filter() {
  const [q, stream] = ['q', 'stream'].map(param);
  return (line) => (!stream || line.stderr === (stream === 'stderr')) && (!q || contains(line.text, q));
}

/** @param {{stderr: boolean, text: string}} line */
function tellsOfGap(line) {
  return line.stderr && line.text.startsWith('warning: incomplete log stream: ');
}

function marked(text, q) {
  if (!q) return text;
  const pattern = new RegExp(`(${q.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')})`, 'i');
  return text.split(pattern).map((part, i) => (i % 2 ? h('mark', part) : part));
}
