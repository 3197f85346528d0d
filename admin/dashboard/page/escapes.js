// The control sequences of xterm that shells, pagers and editors use, in both directions.
// Others are skipped. None reaches the clipboard, the title or a link.

import { plain, Screen } from './screen.js';

const token = /\x1b\[([<-?]?)([0-;]*)([ -/]*[@-~])|\x1b[\]P^_][^\x07\x1b]*(?:\x07|\x1b\\)|\x1b([ -/]*[0-~])|[^]/gu;
const unfinished = /\x1b(?:\[[ -?]{0,64}|[\]P^_][^\x07\x1b]{0,4096}\x1b?|[ -/]?)$/;
const lineDrawing = { j: '┘', k: '┐', l: '┌', m: '└', n: '┼', q: '─', t: '├', u: '┤', v: '┴', w: '┬', x: '│' };

const controls = {
  '\b': (s) => s.move(s.y, Math.min(s.x, s.width - 1) - 1),
  '\t': (s) => s.move(s.y, (s.x | 7) + 1),
  '\n': (s) => s.lineFeed(),
  '\r': (s) => s.move(s.y, 0),
};

const escapes = {
  7: (s) => s.save(),
  8: (s) => s.restore(),
  D: (s) => s.lineFeed(),
  M: (s) => (s.y === s.top ? s.scroll(-1) : s.move(s.y - 1, s.x)),
  c: (s) => Object.assign(s, new Screen(s.height, s.width), { drawing: false }),
  '(0': (s) => (s.drawing = true),
  '(B': (s) => (s.drawing = false),
};

// n is the first parameter, or 1.
const sequences = {
  '@': (s, n) => s.shift(n),
  A: (s, n) => s.move(s.y - n, s.x),
  B: (s, n) => s.move(s.y + n, s.x),
  C: (s, n) => s.move(s.y, s.x + n),
  D: (s, n) => s.move(s.y, s.x - n),
  E: (s, n) => s.move(s.y + n, 0),
  F: (s, n) => s.move(s.y - n, 0),
  G: (s, n) => s.move(s.y, n - 1),
  H: (s, n, [, x]) => s.move(n - 1, (x || 1) - 1),
  J: (s, _, [part]) => (part === 3 ? (s.scrollback = []) : s.eraseDisplay(part)),
  K: (s, _, [part]) => s.eraseLine(part),
  L: (s, n) => s.scroll(-n, s.y),
  M: (s, n) => s.scroll(n, s.y),
  P: (s, n) => s.shift(-n),
  S: (s, n) => s.scroll(n),
  T: (s, n) => s.scroll(-n),
  X: (s, n) => s.erase(s.y, s.x, s.x + n),
  Z: (s, n) => s.move(s.y, 8 * (Math.ceil(s.x / 8) - n)),
  b: (s, n) => Array(Math.min(n, s.width)).fill(s.rows[s.y][s.x - 1]?.text || ' ').forEach((text) => s.print(text)),
  c: (s, n, _, reply) => reply('\x1b[?1;2c'),
  d: (s, n) => s.move(n - 1, s.x),
  f: (...args) => sequences.H(...args),
  m: (s, _, codes) => (s.style = styled(s.style, codes)),
  n: (s, n, _, reply) => n === 6 && reply(`\x1b[${s.y + 1};${Math.min(s.x + 1, s.width)}R`),
  r: (s, n, [, bottom]) => s.setRegion(n - 1, (bottom || s.height) - 1),
  s: (s) => s.save(),
  u: (s) => s.restore(),
};

// interpreter returns the function that writes a program's output to a screen.
export function interpreter(screen, reply) {
  let rest = '';
  return (output) => {
    const text = rest + output;
    rest = text.match(unfinished)?.[0] ?? '';
    for (const [all, prefix, parameters, final, escape] of text.slice(0, text.length - rest.length).matchAll(token)) {
      const codes = parameters?.split(';').map(Number);
      if (final === 'h' || final === 'l') codes.forEach((code) => screen.setMode(prefix + code, final === 'h'));
      else if (final) sequences[prefix + final]?.(screen, codes[0] || 1, codes, reply);
      else if (escape) escapes[escape]?.(screen);
      else if (all < ' ' || all === '\x7f') controls[all]?.(screen);
      else screen.print((screen.drawing && lineDrawing[all]) || all);
    }
  };
}

const palette = ['#22262d', '#f07178', '#8fcf7e', '#e6c06c', '#6fa8f5', '#c792ea', '#62c9d3', '#d5d9e0',
  '#717a88', '#ff959b', '#b0e8a0', '#ffdb8e', '#9cc5ff', '#e0b6ff', '#92e6ee', '#ffffff'];
const attributes = {
  1: { bold: true }, 4: { underline: true }, 7: { inverse: true },
  22: { bold: false }, 24: { underline: false }, 27: { inverse: false }, 39: { fg: null }, 49: { bg: null },
};

function colour(n) {
  if (n < 16) return palette[n];
  const levels = n >= 232 ? Array(3).fill(8 + 10 * (n - 232)) : [36, 6, 1].map((step) => [0, 95, 135, 175, 215, 255][Math.floor((n - 16) / step) % 6]);
  return `rgb(${levels})`;
}

function styled(style, codes) {
  while (codes.length) {
    const code = codes.shift();
    const [side, first] = { 3: ['fg', 0], 4: ['bg', 0], 9: ['fg', 8], 10: ['bg', 8] }[Math.floor(code / 10)] ?? [];
    if (code === 0) style = plain;
    else if (code === 38 || code === 48) style = { ...style, [side]: codes.shift() === 5 ? colour(codes.shift()) : `rgb(${codes.splice(0, 3)})` };
    else if (side && code % 10 < 8) style = { ...style, [side]: colour(first + (code % 10)) };
    else style = { ...style, ...attributes[code] };
  }
  return style;
}

const cursorKeys = { ArrowUp: 'A', ArrowDown: 'B', ArrowRight: 'C', ArrowLeft: 'D', Home: 'H', End: 'F' };
const numberedKeys = { Insert: 2, Delete: 3, PageUp: 5, PageDown: 6, F5: 15, F6: 17, F7: 18, F8: 19, F9: 20, F10: 21 };
const otherKeys = { Enter: '\r', Backspace: '\x7f', Tab: '\t', Escape: '\x1b', F1: '\x1bOP', F2: '\x1bOQ', F3: '\x1bOR', F4: '\x1bOS' };

// keyInput returns what a key sends, or nothing if the browser is to handle it: text, pasting, shift-tab.
export function keyInput({ key, ctrlKey, altKey, shiftKey, metaKey, isComposing }, screen) {
  if (metaKey || isComposing || (ctrlKey && (altKey || shiftKey || key === 'v')) || (shiftKey && ['Tab', 'Insert'].includes(key))) return '';
  if (cursorKeys[key] && ctrlKey) return `\x1b[1;5${cursorKeys[key]}`;
  if (cursorKeys[key]) return `\x1b${screen.modes.has('?1') ? 'O' : '['}${cursorKeys[key]}`;
  if (numberedKeys[key]) return `\x1b[${numberedKeys[key]}~`;
  if (ctrlKey && /^[a-z[\\\] ]$/i.test(key)) return String.fromCharCode(key.charCodeAt(0) & 0x1f);
  if (altKey && /^[a-z.]$/.test(key)) return `\x1b${key}`;
  return otherKeys[key];
}

export function pasteInput(text, screen) {
  const input = text.replaceAll('\x1b', '').replace(/\r?\n/g, '\r');
  return screen.modes.has('?2004') ? `\x1b[200~${input}\x1b[201~` : input;
}
