// Reads Docker's log stream, requested with timestamps and details.

import { chunks, lines } from './api.js';

const headerSize = 8;

// Colours, titles and other control sequences are removed.
const controls = /\x1b\[[0-?]*[ -/]*[@-~]|\x1b\][^\x07\x1b]*(?:\x07|\x1b\\)|[\0-\x08\n-\x1f]/g;

// entries yields {time, task, node, stderr, text}. A service with a terminal has no frames.
export async function* entries(reply) {
  if (!reply.headers.get('Content-Type').includes('multiplexed')) {
    for await (const line of lines(reply.body)) yield parse(line, false);
    return;
  }
  const decoder = new TextDecoder();
  let rest = new Uint8Array();
  for await (const chunk of chunks(reply.body)) {
    const joined = new Uint8Array(rest.length + chunk.length);
    joined.set(rest);
    joined.set(chunk, rest.length);
    for (rest = joined; rest.length >= headerSize;) {
      const end = headerSize + new DataView(rest.buffer, rest.byteOffset).getUint32(4);
      if (rest.length < end) break;
      yield parse(decoder.decode(rest.subarray(headerSize, end)), rest[0] !== 1);
      rest = rest.subarray(end);
    }
  }
}

function parse(line, stderr) {
  const [, time = '', details = '', text = line] = line.match(/^(\S+) (\S*) (.*)$/s) ?? [];
  const values = new URLSearchParams(details.replaceAll(',', '&'));
  const id = (kind) => values.get(`com.docker.swarm.${kind}.id`) ?? '';
  return { time, task: id('task'), node: id('node'), stderr, text: text.replace(controls, '') };
}
