// A replica with handlers, on the built package of a checkout. Arguments: the checkout and the NATS URL.
// Its parent calls the actors through it. A call with `gate` waits until the parent opens that gate here.
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

const [checkout, nats] = process.argv.slice(2);
const { defineHandlers, serve } = createRequire(resolve(checkout, 'package.json'))('troupe/actors');
const [open, keys] = [new Set(), {}];
const handlers = {
  async add({ state, key, id, signal }, { gate, fails, ms = 0 }) {
    keys[id] = key;
    await sleep(ms);
    while (gate && !open.has(gate)) await sleep(20, undefined, { signal });
    if (fails) throw new RangeError('refused');
    return { count: ++state.count, key, checkout };
  },
};
const shared = { state: { count: 0 }, handlers };
const kinds = {
  Plain: defineHandlers({ kind: 'Plain', ...shared, requestIds: { retention: '1h' } }),
  Retried: defineHandlers({ kind: 'Retried', ...shared, retry: { timeoutMs: 600_000 } }),
};
const app = await serve({ nats, kinds: Object.values(kinds), drain: 0 });
const methods = {
  add: (kind, id, input, requestId) => kinds[kind].of(app, id).add(input, { requestId }),
  send: (kind, id) => app.actor(kinds[kind], id).send({ type: 'add', input: {} }),
  close: () => app.close(),
  open: async (gate) => void open.add(gate),
  async keyOf(id) {
    while (!keys[id]) await sleep(20);
    return keys[id];
  },
};
process.on('message', async ({ call, method, args }) => {
  const failure = ({ code, message, details }) => ({ code, message, name: details?.name });
  process.send({ call, value: await methods[method](...args).catch(failure) });
});
process.on('disconnect', () => process.exit(1));
process.send({ call: 'start' });
