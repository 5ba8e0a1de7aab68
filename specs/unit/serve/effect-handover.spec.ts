// A handover repeats no entry effect that has succeeded, and loses none that has not.
import { createMachine } from 'xstate';
import { ShardOwnership } from '../../../actors/runtime/sharding/shard-ownership.ts';
import { defineKind } from '../../../library/actors/index.ts';
import { meteredService } from '../../support/growth/service.ts';

async function started(firstRun: () => Promise<void>) {
  const mail = jest.fn(async () => {}).mockImplementationOnce(firstRun);
  const states = { idle: { on: { go: 'mailing' } }, mailing: { entry: 'mail' } };
  const Letter: any = defineKind({
    kind: 'Letter',
    machine: createMachine({ initial: 'idle', states }),
    effects: { mail },
  } as any);
  const service = meteredService();
  await service.run(service.start([Letter]));
  await service.run(service.client.actor(Letter, 'a').send({ type: 'go' }));
  return { ...service, mail, start: () => service.start([Letter]) };
}

test.each([
  ['succeeded', async () => {}, 1],
  ['failed', () => Promise.reject(new Error('no postman')), 2],
])('a rolling update follows an effect that has %s', async (_, firstRun, runs) => {
  const { run, start, stop, mail } = await started(firstRun);
  await run(start().then(stop));
  expect(mail).toHaveBeenCalledTimes(runs);
});

test('an effect that a crash has interrupted outlasts a replica that stops before it has read the actor', async () => {
  const { clock, run, start, stop, kill, mail } = await started(() => new Promise(() => {}));
  await run(start());
  let stopped: Promise<void> | undefined;
  const slowRead = jest.spyOn(ShardOwnership.prototype, 'resumeStored').mockImplementation(async () => {
    stopped ??= stop();
    await stopped;
    return false;
  });
  kill();
  await clock.advance(20_000);
  slowRead.mockRestore();
  expect(mail).toHaveBeenCalledTimes(1);
  await run(start());
  expect(mail).toHaveBeenCalledTimes(2);
});
