// The address holds the view and its filters, so that both can be bookmarked: #/view/id?filter=value.

import { changed } from './swarm.js';

const address = () => new URL(`route:/${location.hash.replace(/^#\/*/, '')}`);

export const href = (...parts) => `#/${parts.map(encodeURIComponent).join('/')}`;
export const param = (name) => address().searchParams.get(name) ?? '';

export function path() {
  try {
    return address().pathname.slice(1).split('/').map(decodeURIComponent);
  } catch {
    return ['malformed'];
  }
}

let arrival = {};

// go opens a view. It shows the warnings of the action that leads there, until the user leaves it.
export function go(to, warnings = /** @type {string[] | null} */ (null)) {
  arrival = { to, warnings };
  location.assign(to);
}

export function warnings() {
  if (arrival.to !== href(...path())) arrival = {};
  return arrival.warnings ?? [];
}

export function setParam(name, value) {
  const url = address();
  if (value) url.searchParams.set(name, value);
  else url.searchParams.delete(name);
  history.replaceState(null, '', `#${url.pathname}${url.search}`);
  changed();
}
