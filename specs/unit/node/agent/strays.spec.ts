import type { Runtime, RuntimeEvent } from '../../../../actors/node/ports/runtime.ts';
import { aPod, stage } from '../../../support/fake-host.ts';

async function running() {
  const all = stage();
  const agent = await all.start();
  await all.clock.until(agent.ready);
  await all.clock.until(all.host.run(aPod('web')));
  await all.clock.advance(1_000);
  const [sandbox] = await all.runtime.listPodSandbox();
  const [own] = await all.runtime.listContainers();
  const config = { name: 'intruder', attempt: 0, image: 'nginx' };
  const id = await all.runtime.createContainer(sandbox!.id, config, {} as never);
  await all.runtime.startContainer(id);
  const ids = async () => (await all.runtime.listContainers()).map((one) => one.id).sort();
  return { ...all, agent, own: own!.id, intruder: id, ids };
}

test('a container that somebody made in our sandbox is removed after two looks; ours goes on', async () => {
  const all = await running();
  await all.clock.advance(60_000);
  expect(await all.ids()).toEqual([all.own, all.intruder].sort());
  await all.clock.advance(60_000);
  expect(await all.ids()).toEqual([all.own]);
  expect(all.host.lastOf('web').status.containerStatuses).toMatchObject([{ name: 'main', ready: true }]);
  await all.agent.stop({ leavePods: true });
});

test('two looks shortly after each other are no proof: it might be a container that is being made', async () => {
  const all = await running();
  await all.clock.advance(50_000);
  for (let look = 0; look < 3; look += 1) {
    all.runtime.kill();
    all.runtime.revive();
    await all.clock.advance(1_000);
  }
  expect(await all.ids()).toEqual([all.own, all.intruder].sort());
  await all.clock.advance(60_000);
  expect(await all.ids()).toEqual([all.own]);
  await all.agent.stop({ leavePods: true });
});

test('it is removed after a restart of the agent, too, with the container adopted', async () => {
  const all = await running();
  await all.agent.stop({ leavePods: true });
  const second = await all.start();
  await all.clock.until(second.ready);
  await all.clock.advance(121_000);
  expect(await all.ids()).toEqual([all.own]);
  await second.stop({ leavePods: true });
});

/** A runtime that forgets to announce exits. */
function silent(runtime: Runtime): Runtime {
  async function* events(signal: AbortSignal): AsyncGenerator<RuntimeEvent> {
    for await (const event of runtime.events(signal)) if (event.type !== 'exited') yield event;
  }
  return new Proxy(runtime, {
    get: (target, name: keyof Runtime) => (name === 'events' ? events : target[name].bind(target)),
  });
}

test('an exit that was never announced is noticed by the next look', async () => {
  const all = stage();
  const agent = await all.start({ runtime: silent(all.runtime) });
  await all.clock.until(agent.ready);
  await all.clock.until(all.host.run(aPod('web')));
  // Looks are a minute apart by then.
  await all.clock.advance(600_000);
  const [own] = await all.runtime.listContainers();
  all.runtime.exitContainer(own!.id, 3);
  await all.clock.advance(5_000);
  expect(all.host.lastOf('web').status.containerStatuses).toMatchObject([{ restartCount: 0 }]);
  await all.clock.advance(60_000);
  expect(all.host.lastOf('web').status.containerStatuses).toMatchObject([
    { restartCount: 1, lastState: { terminated: { exitCode: 3 } } },
  ]);
  await agent.stop({ leavePods: true });
});
