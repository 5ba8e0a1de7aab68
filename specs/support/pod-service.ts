// A replica that specs/system/actors-in-pods.spec.ts runs in pods. It knows nothing of its identity.
import { createServer } from 'node:http';
import { hostname } from 'node:os';
import { setTimeout } from 'node:timers/promises';
import { createMachine } from 'xstate';
import { Device } from '../../examples/kinds/device.ts';
import { defineHandlers, defineKind, publish, serve, toNodeListener } from '../../library/actors/index.ts';
import { unchecked } from './unchecked-inputs.ts';

const Counter = defineHandlers({
  kind: 'Counter',
  state: { count: 0 },
  inputs: unchecked('add', 'work'),
  handlers: {
    add: async ({ state }) => ({ count: ++state.count, pod: hostname() }),
    async work(_, ms: number) {
      console.log('working');
      await setTimeout(ms);
      return 'done';
    },
  },
});

const Notice = defineKind({
  kind: 'Notice',
  machine: createMachine({ on: { post: { actions: publish(({ event }: any) => event.message) } } }),
});

const app = await serve({
  nats: process.env.NATS_URL,
  kinds: [Counter, Device, Notice],
  streams: { TELEMETRY: ['devices.>'], ALERTS: ['alerts.>'] },
});
const handler = app.handler({ authorize: () => ({ caller: 'spec' }) });
const server = createServer(toNodeListener(handler)).listen(3000);
process.once('SIGTERM', () => server.close(() => app.close()));
