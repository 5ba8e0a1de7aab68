// A deleted actor stays until its outbox is empty, so it and an actor that asks it can wait for each other.
import { actorOf, askActor, defer, defineKind, serve } from 'troupe/actors';
import { createMachine, sendTo } from 'xstate';

const logger = { debug() {}, info() {}, warn() {}, error() {} };

test('an ask fails once the outbox of its deleted receiver is blocked by the asker', async () => {
  const notify = sendTo(() => actorOf('jobs.actors.troupe.dev', 'j') as any, { type: 'run' });
  const Wallet: any = defineKind({
    kind: 'Wallet',
    machine: createMachine({ on: { notify: { actions: notify }, pay: { actions: () => {} } } } as any),
  });
  const busy = { run: { actions: defer() } };
  const invoke = { id: 'pay', src: askActor(Wallet), input: { id: 'w', event: { type: 'pay' } } };
  const Job: any = defineKind({
    kind: 'Job',
    machine: createMachine({
      initial: 'idle',
      states: {
        idle: { on: { wait: 'waiting' } },
        waiting: { on: { ...busy, ask: 'asking' } },
        asking: { on: busy, invoke: { ...invoke, onDone: 'paid', onError: 'refused' } },
        paid: {},
        refused: { on: { run: 'ran' } },
        ran: { on: { run: { actions: () => {} } } },
      },
    } as any),
  });
  await using app = await serve({ kinds: [Wallet, Job], time: 'virtual', logger });
  const [wallet, job]: any[] = [app.actor(Wallet, 'w'), app.actor(Job, 'j')];
  await job.send({ type: 'wait' });
  // More than the job defers, so the rest stays in the outbox.
  for (let count = 0; count < 300; count += 1) await wallet.send({ type: 'notify' });
  await wallet.delete();
  await job.send({ type: 'ask' });
  await app.advance('4m');
  expect((await job.get()).status.phase).toBe('asking');
  await app.advance('4m');
  expect((await job.get()).status.phase).toBe('ran');
});
