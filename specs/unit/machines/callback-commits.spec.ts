// The events of a callback share commits, and are still applied once and in order.
import { assign, createMachine, fromCallback } from 'xstate';
import { refuse } from '../../../index.ts';
import type { WriteFate } from '../../../messaging/memory/index.ts';
import { MachineHost } from '../../support/machine-host.ts';

const numbers = (length: number) => Array.from({ length }, (_, index) => index);
const tokens = (values: unknown[]) => values.map((value) => ({ type: 'token', value }));

async function stream(events: { type: string }[], fate: (commit: number) => WriteFate = () => 'ok') {
  const acted: unknown[] = [];
  const machine = createMachine({
    context: { got: [] as unknown[] },
    initial: 'idle',
    on: {
      token: {
        actions: [
          assign({ got: ({ context, event }) => [...context.got, event.value] }),
          ({ event }) => acted.push(event.value),
        ],
      },
      refused: { actions: refuse('no') },
      faulty: { actions: assign(() => JSON.parse('{')) },
    },
    states: {
      idle: { on: { start: 'streaming' } },
      streaming: {
        invoke: { src: fromCallback(({ sendBack }) => events.forEach(sendBack)) },
        on: { end: 'idle' },
      },
    },
  });
  const { host, send, status } = await MachineHost.of(machine);
  let commits = -1;
  let isInDoubt = false;
  const isThing = (key: string) => key.startsWith('things_') && key.endsWith('.default.a');
  host.world.network.faults = {
    onWrite(_client, _bucket, key) {
      if (!isThing(key) || ++commits === 0) return 'ok';
      const given = fate(commits);
      // Without reads, the activation cannot find out whether the write was stored.
      if (given !== 'ok' && !isInDoubt) host.clock.after(60_000, () => (isInDoubt = false));
      isInDoubt ||= given !== 'ok';
      return given;
    },
    onRead: (_client, _bucket, key) => (isInDoubt && isThing(key) ? 'lose' : 'ok'),
  };
  await send({ type: 'start' });
  while (isInDoubt) await host.clock.advance(80_000);
  await host.clock.advance(1_000);
  return { host, commits, acted, got: (await status()).context.got };
}

test('waiting events share a commit, and those after the end of the invocation are ignored', async () => {
  const result = await stream([...tokens(numbers(200)), { type: 'end' }, ...tokens(['late'])]);
  expect(result).toMatchObject({ commits: 2, got: numbers(200), acted: numbers(200) });
});

test('an event that fails is reported once, and does not affect the others', async () => {
  const { host, got } = await stream(
    ['faulty', 'refused', 'unhandled', 'end'].flatMap((type, index) => [...tokens([index]), { type }]),
  );
  expect(got).toEqual(numbers(4));
  expect((await host.warnings()).map((text) => text.split(':')[0]).sort()).toEqual([
    'EventFailed',
    'StepFailed',
  ]);
});

test.each(['loseReply', 'loseRequest'] as const)(
  'a commit with an unknown outcome repeats no event: %s',
  async (lost) => {
    const { got } = await stream(tokens(numbers(150)), (commit) => (commit <= 5 ? lost : 'ok'));
    expect(got).toEqual(numbers(150));
  },
);
