// The argument of an invoked promise behaves as under `createActor`.
import { Actor, assign, createActor, createMachine, fromPromise } from 'xstate';
import { MachineHost } from '../../support/machine-host.ts';

const machineOf = (src: any) =>
  createMachine({
    context: { notes: 0 },
    initial: 'working',
    on: { note: { actions: assign({ notes: ({ context }) => context.notes + 1 }) } },
    states: {
      working: {
        invoke: { id: 'work', systemId: 'named', src, input: 5, onDone: 'done', onError: 'failed' },
        on: { stop: 'stopped' },
      },
      done: {},
      failed: {},
      stopped: {},
    },
  });

async function inXstate(logic: unknown) {
  const actor = createActor(machineOf(logic)).start();
  return {
    stop: async () => actor.send({ type: 'stop' }),
    async status() {
      await new Promise(setImmediate);
      return { phase: actor.getSnapshot().value, context: actor.getSnapshot().context };
    },
  };
}

async function inTroupe(logic: unknown) {
  const { host, status } = await MachineHost.of(machineOf(logic));
  const kernel = host.service.hosts[0]!;
  return {
    stop: async () => kernel.deliver([...kernel.catalog.all][0]!.id, { type: 'stop' }),
    status: () => host.clock.advance(50).then(status),
  };
}

const CASES = ['at its start', 'while it runs', 'after its end'].flatMap((time) =>
  ['resolves', 'rejects', 'throws', 'is stopped'].map((end) => [end, time]),
);

test.each(CASES)('a promise that %s can use its argument %s', async (end, time) => {
  const observe = async (start: (logic: unknown) => Promise<any>) => {
    const seen: unknown[] = [];
    let args: any;
    let finish = () => {};
    const use = (isRunning: boolean) => {
      const { self, system, signal, emit, input } = { ...args };
      seen.push(
        Object.keys(args),
        input,
        self instanceof Actor,
        self.id,
        self.logic === logic,
        signal.aborted,
      );
      signal.addEventListener('abort', () => seen.push(signal.reason.name));
      if (!isRunning) return;
      self.on('told', (event: unknown) => seen.push(event));
      emit({ type: 'told' });
      seen.push(system === self.system, system.get('named').id, self.getSnapshot());
      self._parent.send({ type: 'note' });
    };
    const logic = fromPromise((given) => {
      args = given;
      if (time === 'at its start') use(true);
      if (end === 'throws') throw 'thrown';
      return new Promise((resolve, reject) => {
        finish = () => (end === 'rejects' ? reject('refused') : resolve(7));
      });
    });
    const { stop, status } = await start(logic);
    if (time === 'while it runs') use(end !== 'throws');
    await status();
    if (end === 'is stopped') await stop().then(status);
    finish();
    await status();
    if (time === 'after its end') use(false);
    args.emit = 'assigned';
    return [await status(), seen, { ...args.self.getSnapshot(), input: 0 }, args.signal.aborted, args.emit];
  };
  expect(await observe(inTroupe)).toEqual(await observe(inXstate));
});

test('logic that wraps the transition of a promise gets its events', async () => {
  const plain = fromPromise(async () => 7);
  const transition = jest.fn(plain.transition);
  const { status } = await inTroupe({ ...plain, transition });
  expect((await status()).phase).toBe('done');
  expect(transition.mock.calls[0]![1]).toMatchObject({ data: 7 });
});
