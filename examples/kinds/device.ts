// A device twin: one actor for each device, fed by the JetStream stream TELEMETRY. A reading creates the twin.
import { defineKind, publish, refuse } from 'troupe';
import { assign, setup } from 'xstate';

const MAX_CELSIUS = 80;

const machine = setup({
  types: {} as {
    context: { device?: string; celsius?: number; readings: number };
    events: { type: 'reading'; device: string; celsius: number };
  },
  guards: {
    isInvalid: ({ event }) => typeof event.celsius !== 'number',
    isHot: ({ event }) => event.celsius > MAX_CELSIUS,
  },
  actions: {
    record: assign(({ context, event: { device, celsius } }) => ({
      device,
      celsius,
      readings: context.readings + 1,
    })),
  },
}).createMachine({
  context: { readings: 0, device: undefined, celsius: undefined },
  initial: 'offline',
  on: {
    reading: [
      { guard: 'isInvalid', actions: refuse('celsius must be a number') },
      { guard: 'isHot', target: '.overheated', actions: 'record' },
      { target: '.online', actions: 'record' },
    ],
  },
  states: {
    offline: {},
    // Each reading enters the state again, which restarts the timer.
    online: { after: { 60000: 'offline' } },
    overheated: {
      entry: publish(({ context }) => ({
        stream: 'ALERTS',
        subject: `alerts.${context.device}`,
        data: context,
      })),
      // Further hot readings do not repeat the alert.
      on: { reading: { guard: 'isHot', actions: 'record' } },
    },
  },
});

export const Device = defineKind({
  kind: 'Device',
  machine,
  subscribes: [
    {
      stream: 'TELEMETRY',
      subject: 'devices.*.temperature',
      actor: ({ tokens }) => tokens[1],
      event: (message) => ({
        type: 'reading',
        device: message.tokens[1]!,
        celsius: message.json<{ celsius: number }>().celsius,
      }),
    },
  ],
  columns: [
    { name: 'Phase', path: '.status.phase' },
    { name: 'Celsius', path: '.status.context.celsius' },
  ],
});
