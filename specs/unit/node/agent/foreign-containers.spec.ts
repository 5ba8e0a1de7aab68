import type { Runtime, RuntimeEvent } from '../../../../actors/node/ports/runtime.ts';
import { agentFixture, aPod } from '../../../support/fake-host.ts';

async function running() {
  const fixture = agentFixture();
  const agent = await fixture.start();
  await fixture.clock.until(agent.ready);
  await fixture.clock.until(fixture.host.run(aPod('web')));
  await fixture.clock.advance(1_000);
  const [sandbox] = await fixture.runtime.listPodSandbox();
  const [own] = await fixture.runtime.listContainers();
  const config = { name: 'intruder', attempt: 0, image: 'nginx' };
  const id = await fixture.runtime.createContainer(sandbox!.id, config, {} as never);
  await fixture.runtime.startContainer(id);
  const ids = async () => (await fixture.runtime.listContainers()).map((one) => one.id).sort();
  return { ...fixture, agent, own: own!.id, intruder: id, ids };
}

test("removes a foreign container from a pod's sandbox after two relists, and keeps the pod's own", async () => {
  const fixture = await running();
  await fixture.clock.advance(60_000);
  expect(await fixture.ids()).toEqual([fixture.own, fixture.intruder].sort());
  await fixture.clock.advance(60_000);
  expect(await fixture.ids()).toEqual([fixture.own]);
  expect(fixture.host.lastReportOf('web').status.containerStatuses).toMatchObject([
    { name: 'main', ready: true },
  ]);
  await fixture.agent.stop({ leavePods: true });
});

test('does not remove a foreign container after relists in quick succession, since it may be starting', async () => {
  const fixture = await running();
  await fixture.clock.advance(50_000);
  for (let attempt = 0; attempt < 3; attempt += 1) {
    fixture.runtime.kill();
    fixture.runtime.revive();
    await fixture.clock.advance(1_000);
  }
  expect(await fixture.ids()).toEqual([fixture.own, fixture.intruder].sort());
  await fixture.clock.advance(60_000);
  expect(await fixture.ids()).toEqual([fixture.own]);
  await fixture.agent.stop({ leavePods: true });
});

test("removes a foreign container after an agent restart, and adopts the pod's own", async () => {
  const fixture = await running();
  await fixture.agent.stop({ leavePods: true });
  const second = await fixture.start();
  await fixture.clock.until(second.ready);
  await fixture.clock.advance(121_000);
  expect(await fixture.ids()).toEqual([fixture.own]);
  await second.stop({ leavePods: true });
});

/** Wraps a runtime so that it emits no exit events. */
function withoutExitEvents(runtime: Runtime): Runtime {
  async function* events(signal: AbortSignal): AsyncGenerator<RuntimeEvent> {
    for await (const event of runtime.events(signal)) if (event.type !== 'exited') yield event;
  }
  return new Proxy(runtime, {
    get: (target, name: keyof Runtime) => (name === 'events' ? events : target[name]?.bind(target)),
  });
}

test('detects an exit without an event at the next relist', async () => {
  const fixture = agentFixture();
  const agent = await fixture.start({ runtime: withoutExitEvents(fixture.runtime) });
  await fixture.clock.until(agent.ready);
  await fixture.clock.until(fixture.host.run(aPod('web')));
  // Relists are a minute apart by then.
  await fixture.clock.advance(600_000);
  const [own] = await fixture.runtime.listContainers();
  fixture.runtime.exitContainer(own!.id, 3);
  await fixture.clock.advance(5_000);
  expect(fixture.host.lastReportOf('web').status.containerStatuses).toMatchObject([{ restartCount: 0 }]);
  await fixture.clock.advance(60_000);
  expect(fixture.host.lastReportOf('web').status.containerStatuses).toMatchObject([
    { restartCount: 1, lastState: { terminated: { exitCode: 3 } } },
  ]);
  await agent.stop({ leavePods: true });
});
