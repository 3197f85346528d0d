// The stack of charts for one reply, with the events above them.

import { h } from './dom.js';
import { periodText, position, ticks, timeText } from './period.js';
import { coloursFor, drawing, legend, nameCell } from './plot.js';
import { chartsOf } from './series.js';
import { laneDrawing, lanesOf, laneTexts, marksAt, overlay, unreadNodes } from './timeline.js';

/**
 * @typedef {import('./series.js').Chart} Chart
 * @typedef {import('./timeline.js').Mark} Mark
 * @typedef {import('./cursor.js').Cursor} Cursor
 * @typedef {import('./cursor.js').Steps} Steps
 * @typedef {{alone: Map<string, string>, expanded: Set<string>}} Choices by the title of a chart: its only line, and whether it has all lines
 */

// More lines than this cannot be told apart. The others are a click away.
const maxLines = 8;
const maxTipMarks = 3;

const showList = () => document.querySelector('skep-history > section')?.scrollIntoView();

// Charts describes everything that does not depend on the cursor once. render skips a description that it has seen, so
// a move of the cursor changes only the legends.
export class Charts {
  /**
   * @param {{usage: import('./series.js').Usage, subject: import('./series.js').Subject, steps: Steps, marks: Mark[]}} data
   * @param {Choices} choices
   * @param {() => void} chosen is called after a change to choices
   */
  constructor({ usage, subject, steps, marks }, choices, chosen) {
    this.steps = steps;
    this.marks = marks;
    this.choices = choices;
    this.chosen = chosen;
    this.lanes = lanesOf(marks);
    this.laneDrawing = laneDrawing(this.lanes, steps);
    this.overlay = overlay(marks, steps, unreadNodes(usage.Gaps ?? []));
    this.axis = h('.x-axis', ticks(steps).map(({ time, text }) => h('span', { '--x': `${position(steps, time)}%` }, text)));
    const all = chartsOf(usage, subject);
    const busy = all.filter((chart) => chart.lines.some((line) => line.metric.Max > 0));
    this.idle = all.filter((chart) => !busy.includes(chart)).map((chart) => chart.title);
    this.charts = busy.map((chart) => this.prepare(chart));
  }

  /** @param {Chart} chart */
  prepare(chart) {
    const { alone, expanded } = this.choices;
    const isExpanded = expanded.has(chart.title);
    const listed = isExpanded ? chart.lines : chart.lines.slice(0, maxLines);
    const only = listed.find((line) => line.label === alone.get(chart.title));
    const colours = coloursFor(listed);
    const rows = listed.map((line) => {
      const toggle = () => {
        alone.set(chart.title, line === only ? '' : line.label);
        this.chosen();
      };
      return { line, name: nameCell(line, { colour: colours.get(line.label), isAlone: line === only, toggle, period: this.steps }) };
    });
    const expand = () => {
      if (!expanded.delete(chart.title)) expanded.add(chart.title);
      this.chosen();
    };
    const more = chart.lines.length > maxLines && h('button.link', { onclick: expand }, isExpanded ? 'Show fewer' : `Show ${chart.lines.length - maxLines} more`);
    return { chart, rows, more, drawing: drawing(chart, only ? [only] : listed, colours) };
  }

  /** @param {Cursor} cursor */
  view(cursor) {
    const step = cursor.stepIn(this.steps);
    const selection = cursor.selection(this.steps);
    const atCursor = selection && marksAt(this.marks, this.steps, selection);
    const crosshair = cursor.view(this.steps);
    /** @type {(title: string, ...content: unknown[]) => unknown} */
    const plot = (title, ...content) => h('.plot',
      { tabindex: 0, role: 'group', 'aria-label': title, 'aria-describedby': 'chart-help', ...cursor.handlers(title, this.steps) },
      content, this.axis, crosshair,
      selection && atCursor && cursor.chart === title && this.tip(selection, atCursor));
    const when = step === null ? 'Whole period' : timeText(this.steps.since + step * this.steps.step);
    return [
      this.lanes.length > 0 && h('figure.graph.events',
        h('figcaption', h('h2', 'Events', h('button.link', { onclick: showList }, 'Go to the list'))),
        plot('Events', this.laneDrawing),
        laneTexts(this.lanes, atCursor, selection?.since ?? Infinity)),
      this.charts.map(({ chart, rows, more, drawing }) => h('figure.graph', { key: chart.title, 'data-chart': chart.title },
        h('figcaption', h('h2', chart.title, h('small', chart.note))),
        plot(chart.title, this.overlay, drawing),
        h('.side', legend(chart, rows, step, when), more))),
    ];
  }

  /**
   * tip returns the box next to the cursor, on the side that has more space.
   * @param {import('./period.js').Period} selection
   * @param {Mark[]} marks
   */
  tip(selection, marks) {
    const isLeft = position(this.steps, (selection.since + selection.until) / 2) > 50;
    return h('.tip', { role: 'status', 'data-left': isLeft, '--x': `${position(this.steps, isLeft ? selection.since : selection.until)}%` },
      h('b', periodText(selection)),
      marks.slice(0, maxTipMarks).map((mark) => h(`p.${mark.tone}`, mark.text)),
      marks.length > maxTipMarks && h('small', `and ${marks.length - maxTipMarks} more`));
  }
}
