// Views describe elements with h; render changes the document to match. Elements that
// stay keep their focus, selection and scroll position. Text never becomes markup.

// h('a.big', {href}, 'text') describes an element. Besides attributes, props has: key,
// which identifies it in a list; on… handlers; --… for CSS; and .… for properties.
export function h(selector, ...children) {
  const first = children[0];
  const props = first?.constructor === Object && !first.selector ? children.shift() : {};
  return { selector, props, children };
}

const svgTags = new Set(['svg', 'g', 'path']);
const described = new WeakMap();
const keyOf = (child) => (child.selector ? `${child.selector} ${child.props.key ?? ''}` : '');
const isSet = (value) => value !== undefined && value !== null && value !== false;

export function render(parent, ...children) {
  const wanted = children.flat(Infinity).filter((child) => isSet(child) && child !== '');
  const unused = Map.groupBy(parent.childNodes, (node) => keyOf(described.get(node) ?? ''));
  const nodes = wanted.map((child) => update(unused.get(keyOf(child))?.shift() ?? create(child), child));
  for (const rest of unused.values()) rest.forEach((node) => node.remove());
  let next = parent.firstChild;
  for (const node of nodes) {
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
  }
}

function create({ selector }) {
  if (!selector) return new Text();
  const [tag, ...classes] = selector.split('.');
  const element = svgTags.has(tag) ? document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag || 'div');
  element.classList.add(...classes);
  return element;
}

function update(node, child) {
  if (!child.selector) {
    if (node.data !== String(child)) node.data = child;
    return node;
  }
  const last = described.get(node);
  if (last === child) return node;
  described.set(node, child);
  if (!node.localName.includes('-')) render(node, child.children); // custom elements render their own
  for (const name in { ...last?.props, ...child.props }) {
    if (last?.props[name] !== child.props[name]) setProp(node, name, child.props[name]);
  }
  return node;
}

function setProp(element, name, value) {
  if (name === 'key') return;
  if (name.startsWith('--')) element.style.setProperty(name, isSet(value) ? value : '');
  else if (name.startsWith('on')) element[name] = value;
  else if (name.startsWith('.')) element[name.slice(1)] = value;
  else if (isSet(value)) element.setAttribute(name, value);
  else element.removeAttribute(name);
}

// perFrame returns a function that calls f before the next frame, once however often it is called.
export function perFrame(f) {
  let frame = 0;
  return () => {
    frame ||= requestAnimationFrame(() => {
      frame = 0;
      f();
    });
  };
}

// View is a custom element with state of its own. Subclasses have view(), and may have
// start(signal) for work that ends when the element is removed.
export class View extends HTMLElement {
  #connected;
  redraw = perFrame(() => this.draw());

  connectedCallback() {
    this.#connected = new AbortController();
    this.draw();
    this.start?.(this.#connected.signal);
  }

  disconnectedCallback() {
    this.#connected.abort();
  }

  draw() {
    render(this, this.view());
  }

  set(fields) {
    Object.assign(this, fields);
    this.draw();
  }
}
