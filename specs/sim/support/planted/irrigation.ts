import { defineKind } from 'troupe/actors';
import type { ExploredApp } from 'troupe/lab';
import { assign, fromPromise, setup } from 'xstate';

export const IRRIGATION_BUGS = [
  'close-in-action',
  'stop-while-opening',
  'error-means-shut',
  'mean-of-none',
] as const;
type Bug = (typeof IRRIGATION_BUGS)[number];
type Command = { id: string; serial: number; open: boolean };
type Zone = { id: string; serial: number; readings: number[]; mean: number };
type Event = { type: 'reading'; percent: number } | { type: 'water' } | { type: 'stop' };
const MINUTE = 60_000;

function kindOf(bug: Bug | undefined, command: (command: Command) => Promise<void>) {
  const meanOf = ({ readings, mean }: Zone) =>
    readings.length === 0 && bug !== 'mean-of-none'
      ? mean
      : readings.reduce((a, b) => a + b, 0) / readings.length;
  const machine = setup({
    types: {} as { context: Zone; events: Event },
    actors: { setValve: fromPromise<void, Command>(({ input }) => command(input)) },
    actions: {
      count: assign({ serial: ({ context }) => context.serial + 1 }),
      average: assign(({ context }) => ({ mean: meanOf(context), readings: [] })),
      close: ({ context: { id, serial } }) => void command({ id, serial, open: false }),
    },
  }).createMachine({
    context: ({ self }) => ({ id: self.id, serial: 0, readings: [], mean: 50 }),
    initial: 'idle',
    on: {
      reading: {
        actions: assign({
          readings: ({ context, event }) => [...context.readings, event.percent].slice(-10),
        }),
      },
    },
    states: {
      idle: {
        on: { water: 'opening' },
        after: { [360 * MINUTE]: { target: 'deciding', actions: 'average' } },
      },
      deciding: {
        always: [{ guard: ({ context }) => context.mean < 30, target: 'opening' }, { target: 'idle' }],
      },
      opening: {
        entry: 'count',
        invoke: {
          src: 'setValve',
          input: ({ context: { id, serial } }) => ({ id, serial, open: true }),
          onDone: 'watering',
          onError: bug === 'error-means-shut' ? 'idle' : 'closing',
        },
        on: { stop: bug === 'stop-while-opening' ? 'idle' : 'closing' },
      },
      watering: {
        after: { [20 * MINUTE]: 'closing' },
        on: { stop: bug === 'close-in-action' ? { target: 'idle', actions: ['count', 'close'] } : 'closing' },
      },
      closing: {
        entry: 'count',
        invoke: {
          src: 'setValve',
          input: ({ context: { id, serial } }) => ({ id, serial, open: false }),
          onDone: 'idle',
          onError: 'jammed',
        },
      },
      jammed: { after: { [MINUTE]: 'closing' } },
    },
  });
  return defineKind({ kind: 'Zone', machine });
}

/** A controller waters dry zones. A valve ignores a command that is older than its last one. */
export function irrigation(bug?: Bug): ExploredApp {
  const valves = new Map<string, Command>();
  const command = async (next: Command) => {
    if (next.serial > (valves.get(next.id)?.serial ?? 0)) valves.set(next.id, next);
  };
  return {
    kinds: [kindOf(bug, command)],
    events: {
      Zone: [
        ...[10, 60].map((percent) => ({ type: 'reading', percent })),
        { type: 'water' },
        { type: 'stop' },
      ],
    },
    safeToRepeat: ['Zone.setValve'],
    whenIdle: ({ actors }) =>
      actors('Zone').every(({ id, value }) => value !== 'idle' || !valves.get(id)?.open),
  };
}
