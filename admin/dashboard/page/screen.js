// The screen of a terminal: rows of cells, and a cursor. A cell is {text, style}; the second
// cell of a wide character has no text.

const maxScrollback = 2000;
const wide = /[\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uf900-\ufaff\uff01-\uff60\u{20000}-\u{3fffd}\p{Emoji_Presentation}]/u;
const combining = /[\p{Mn}\p{Me}\p{Cf}]/u;
const clamp = (n, low, high) => Math.max(low, Math.min(high, n));

export const plain = {};

export class Screen {
  rows = [];
  scrollback = [];
  // x is width after a character in the last column: the next one begins a new row.
  x = 0;
  y = 0;
  style = plain;
  // modes has the numbers of the modes that are set, private ones with their "?".
  modes = new Set(['?7', '?25']);
  // main holds the usual rows while a program uses the alternate screen.
  main = null;

  constructor(height, width) {
    this.resize(height, width);
  }

  blanks(n) {
    return Array(Math.max(0, n)).fill({ text: ' ', style: this.style.bg ? { bg: this.style.bg } : plain });
  }

  resize(height, width) {
    for (; this.y >= height; this.y--) this.keep(this.rows.shift());
    const fit = (row = []) => [...row.slice(0, width), ...this.blanks(width - row.length)];
    Object.assign(this, { height, width, top: 0, bottom: height - 1, rows: Array.from({ length: height }, (_, y) => fit(this.rows[y])) });
    this.move(this.y, this.x);
  }

  keep(row) {
    if (!this.main && this.scrollback.push(row) > maxScrollback) this.scrollback.shift();
  }

  move(y, x) {
    this.y = clamp(y, 0, this.height - 1);
    this.x = clamp(x, 0, this.width - 1);
  }

  print(text) {
    if (combining.test(text)) {
      const cell = this.rows[this.y][this.x - 1];
      if (cell?.text.length < 8) this.rows[this.y][this.x - 1] = { ...cell, text: cell.text + text };
      return;
    }
    const cells = wide.test(text) ? [{ text, style: { ...this.style, wide: true } }, { text: '', style: this.style }] : [{ text, style: this.style }];
    if (this.x + cells.length > this.width) {
      if (this.modes.has('?7')) this.lineFeed();
      this.x = this.modes.has('?7') ? 0 : this.width - cells.length;
    }
    if (this.modes.has('4')) this.shift(cells.length);
    for (const cell of cells) this.rows[this.y][this.x++] = cell;
  }

  lineFeed() {
    if (this.y !== this.bottom) return this.move(this.y + 1, this.x);
    if (this.top === 0) this.keep(this.rows[0]);
    this.scroll(1);
  }

  // scroll moves the rows from top to the end of the scrolling region up, or down if n is negative.
  scroll(n, top = this.top) {
    if (top < this.top || top > this.bottom) return;
    for (let i = Math.min(Math.abs(n), this.height); i > 0; i--) {
      this.rows.splice(n > 0 ? top : this.bottom, 1);
      this.rows.splice(n > 0 ? this.bottom : top, 0, this.blanks(this.width));
    }
  }

  // shift inserts blanks at the cursor, or deletes cells if n is negative.
  shift(n) {
    const row = this.rows[this.y].toSpliced(this.x, -n, ...this.blanks(Math.min(n, this.width)));
    this.rows[this.y] = [...row, ...this.blanks(this.width)].slice(0, this.width);
  }

  erase(y, from, to) {
    this.rows[y].fill(this.blanks(1)[0], from, to);
  }

  // In eraseLine and eraseDisplay, part 0 is from the cursor, 1 up to it, and 2 all.
  eraseLine(part) {
    this.erase(this.y, part === 0 ? this.x : 0, part === 1 ? this.x + 1 : this.width);
  }

  eraseDisplay(part) {
    this.eraseLine(part);
    this.rows.forEach((_, y) => [y > this.y, y < this.y, true][part] && this.erase(y));
  }

  setRegion(top, bottom) {
    if (top < bottom && bottom < this.height) Object.assign(this, { top, bottom, x: 0, y: 0 });
  }

  save() {
    this.saved = { x: this.x, y: this.y, style: this.style };
  }

  restore() {
    Object.assign(this, this.saved);
    this.move(this.y, this.x);
  }

  setMode(mode, on) {
    this.modes[on ? 'add' : 'delete'](mode);
    if (!['?47', '?1047', '?1049'].includes(mode) || on === Boolean(this.main)) return;
    Object.assign(this, on ? { main: { rows: this.rows, x: this.x, y: this.y }, rows: [] } : { ...this.main, main: null });
    this.resize(this.height, this.width);
  }
}
