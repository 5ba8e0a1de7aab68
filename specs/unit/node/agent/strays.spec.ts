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

test("removes a foreign container from a pod's sandbox after two relists, and keeps the pod's own", async () => {
  const all = await running();
  await all.clock.advance(60_000);
  expect(await all.ids()).toEqual([all.own, all.intruder].sort());
  await all.clock.advance(60_000);
  expect(await all.ids()).toEqual([all.own]);
  expect(all.host.lastOf('web').status.containerStatuses).toMatchObject([{ name: 'main', ready: true }]);
  await all.agent.stop({ leavePods: true });
});

test("does not remove a foreign container after relists in quick succession, since it may be starting", async () => {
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

test("removes a foreign container after an agent restart, and adopts the pod's own", async () => {
  const all = await running();
  await all.agent.stop({ leavePods: true });
  const second = await all.start();
  await all.clock.until(second.ready);
  await all.clock.advance(121_000);
  expect(await all.ids()).toEqual([all.own]);
  await second.stop({ leavePods: true });
});

/** Wraps a runtime so that it emits no exit events. */
function silent(runtime: Runtime): Runtime {
  async function* events(signal: AbortSignal): AsyncGenerator<RuntimeEvent> {
    for await (const event of runtime.events(signal)) if (event.type !== 'exited') yield event;
  }
  return new Proxy(runtime, {
    get: (target, name: keyof Runtime) => (name === 'events' ? events : target[name].bind(target)),
  });
}

test("detects an exit without an event at the next relist", async () => {
  const all = stage();
  const agent = await all.start({ runtime: silent(all.runtime) });
  await all.clock.until(agent.ready);
  await all.clock.until(all.host.run(aPod('web')));
  // Relists are a minute apart by then.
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
