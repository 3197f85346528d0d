// The cursor that all charts share, and the selection that becomes a zoom: by mouse, touch or keyboard.

import { h } from './dom.js';
import { placed, position, zoomBy, zoomTo } from './period.js';

/** @typedef {import('./period.js').Period & {step: number}} Steps a period of whole steps */

// A pointer that has moved fewer pixels than this has clicked or tapped.
const minDrag = 8;

// Cursor holds times, not pixels or steps, so it stays in place when the charts are refreshed.
export class Cursor {
  /** @type {number | null} */
  time = null;
  /** @type {number | null} the other end of the selection */
  anchor = null;
  // chart is the title of the chart that has the pointer or the focus.
  chart = '';
  #downX = 0;
  #changed;

  /** @param {() => void} changed */
  constructor(changed) {
    this.#changed = changed;
  }

  /**
   * stepIn returns the step at the cursor, or null.
   * @param {Steps} steps
   */
  stepIn({ since, until, step }) {
    return this.time !== null && this.time >= since && this.time < until ? Math.floor((this.time - since) / step) : null;
  }

  /**
   * selection returns the whole steps from the anchor to the cursor, or the step at the cursor.
   * @param {Steps} steps
   */
  selection(steps) {
    if (this.time === null || this.stepIn(steps) === null) return null;
    const ends = [this.time, this.anchor ?? this.time].map((time) => time - ((time - steps.since) % steps.step));
    return { since: Math.min(...ends), until: Math.max(...ends) + steps.step };
  }

  /** @param {Steps} steps */
  view(steps) {
    const selection = this.selection(steps);
    if (!selection) return null;
    if (this.anchor !== null) return h('.selection', placed(steps, selection));
    return h('.crosshair', { '--x': `${position(steps, selection.since + steps.step / 2)}%` });
  }

  /**
   * handlers returns the properties of a chart's plot area.
   * @param {string} chart
   * @param {Steps} steps
   */
  handlers(chart, steps) {
    /** @param {PointerEvent} event */
    const timeAt = (event) => {
      const { left, width } = /** @type {Element} */ (event.currentTarget).getBoundingClientRect();
      return within(steps, steps.since + ((event.clientX - left) / width) * (steps.until - steps.since));
    };
    /** @type {Record<string, (event: PointerEvent) => void>} */
    const pointer = {
      onpointerdown: (event) => {
        if (event.button !== 0) return;
        /** @type {Element} */ (event.currentTarget).setPointerCapture(event.pointerId);
        this.#downX = event.clientX;
        this.#move(chart, timeAt(event), timeAt(event));
      },
      onpointermove: (event) => this.#move(chart, timeAt(event), event.buttons ? this.anchor : null),
      onpointerup: (event) => {
        const isDrag = this.anchor !== null && Math.abs(event.clientX - this.#downX) >= minDrag;
        if (isDrag) this.#zoom(steps);
        else this.#move(chart, timeAt(event), null);
      },
      // The browser has taken the touch for scrolling.
      onpointercancel: () => this.#move('', null, null),
      // A finger leaves after each tap, and its values must stay readable.
      onpointerleave: (event) => event.pointerType === 'mouse' && this.#move('', null, null),
    };
    return { ...pointer, onkeydown: (/** @type {KeyboardEvent} */ event) => this.#key(event, chart, steps) };
  }

  /** @type {(event: KeyboardEvent, chart: string, steps: Steps) => void} */
  #key(event, chart, steps) {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    const time = this.selection(steps) && this.time !== null ? this.time : steps.until - 1;
    const page = Math.max(steps.step, (steps.until - steps.since) / 20);
    /** @param {number} to */
    const moveTo = (to) => () => this.#move(chart, within(steps, to), event.shiftKey ? this.anchor ?? time : null);
    /** @type {Record<string, (() => void) | undefined>} */
    const actions = {
      ArrowLeft: moveTo(time - steps.step), ArrowRight: moveTo(time + steps.step),
      PageUp: moveTo(time - page), PageDown: moveTo(time + page), Home: moveTo(steps.since), End: moveTo(steps.until),
      Enter: () => this.anchor !== null && this.#zoom(steps),
      '+': () => zoomBy(steps, 0.5, time), '-': () => zoomBy(steps, 2),
      Escape: () => this.#move('', null, null),
    };
    if (actions[event.key]) event.preventDefault();
    actions[event.key]?.();
  }

  /** @param {Steps} steps */
  #zoom(steps) {
    const selection = this.selection(steps);
    this.#move('', null, null);
    if (selection) zoomTo(selection);
  }

  /** @type {(chart: string, time: number | null, anchor: number | null) => void} */
  #move(chart, time, anchor) {
    Object.assign(this, { chart, time, anchor });
    this.#changed();
  }
}

/** @type {(steps: Steps, time: number) => number} */
const within = ({ since, until }, time) => Math.round(Math.max(since, Math.min(until - 1, time)));
