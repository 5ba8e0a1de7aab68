// An agent has its proxy drain a pod before the pod's containers stop, and reports what the proxy refuses.
import type { ManagedAgent } from '../../../../actors/node/agent/agent-handle.ts';
import type { NatsRefusal } from '../../../../actors/node/ports/proxy.ts';
import { HAS_NATS_IDENTITY } from '../../../../schemas/protocols/nats-identity.ts';
import { agentFixture, aPod } from '../../../support/fake-host.ts';

async function running(limits = {}) {
  const fixture = agentFixture();
  const { clock, host } = fixture;
  const drain = jest.fn(() => clock.sleep(4_000));
  const agent = await fixture.start({ limits, natsRelay: { urlForPods: async (url) => url, drain } });
  await clock.until(agent.ready);
  const pod = aPod('web');
  await clock.until(host.run(pod));
  await clock.advance(10_000);
  const stopContainer = jest.spyOn(fixture.runtime, 'stopContainer');
  return { recordedEvents: fixture.recordedEvents, clock, host, agent, pod, drain, stopContainer };
}

test.each([undefined, true])('SIGTERM waits for the drain (the last replica: %s)', async (isLastReplica) => {
  const { clock, host, pod, drain, stopContainer } = await running();
  const { uid, name, namespace } = pod.metadata;
  await clock.until(
    host.request('stop', { uid, name, namespace, graceSeconds: 30, fence: 999, isLastReplica }),
  );
  await clock.advance(3_900);
  expect(drain.mock.calls).toEqual([[uid, { withinMs: 15_000, keepsQueues: isLastReplica }]]);
  expect(stopContainer).not.toHaveBeenCalled();
  await clock.advance(200);
  expect(stopContainer.mock.calls).toEqual([[expect.any(String), 26]]);
});

test.each([
  [8, true],
  [9, false],
])('a drain of 4 s in a grace period of %d s is reported: %s', async (graceSeconds, isReported) => {
  const { clock, host, pod, recordedEvents } = await running();
  const { uid, name, namespace } = pod.metadata;
  await clock.until(host.request('stop', { uid, name, namespace, graceSeconds, fence: 999 }));
  await clock.advance(5_000);
  expect(JSON.stringify(recordedEvents).includes('NatsDrainTimedOut')).toBe(isReported);
});

test('the Kubernetes profile omits the drain', async () => {
  const { clock, host, pod, drain, stopContainer } = await running({ drainMs: 0 });
  await clock.until(host.stop(pod));
  await clock.advance(100);
  expect([drain.mock.calls.length, stopContainer.mock.calls.length]).toEqual([0, 1]);
});

async function refusing() {
  const fixture = agentFixture();
  const { clock, host, start, recordedEvents } = fixture;
  const onRefusal = jest.fn((_: (refusal: NatsRefusal) => void) => () => {});
  await clock.until((await start({ natsRelay: { urlForPods: async (url) => url, onRefusal } })).ready);
  const pod = aPod('web');
  const annotations = { [HAS_NATS_IDENTITY]: 'unknown' };
  await clock.until(host.run({ ...pod, metadata: { ...pod.metadata, annotations } }));
  await clock.advance(30_000);
  const [listener] = onRefusal.mock.calls[0]!;
  const refuse = (reason: string, source = host.lastReportOf('web').status.podIP!) =>
    listener({ source, reason });
  return {
    ...fixture,
    refuse,
    refusals: () => JSON.stringify(recordedEvents).match(/(?<=was refused: )[\w ]+/g),
  };
}

test('a pod gets an Event for a refused connection from its own address', async () => {
  const { clock, refuse, refusals } = await refusing();
  refuse('of another pod', '10.244.1.200');
  refuse('full');
  await clock.advance(1_000);
  expect(refusals()).toEqual(['full']);
});

test('the last refusal while the node has no NATS is recorded when it reconnects', async () => {
  const { clock, disconnect, reconnect, refuse, refusals } = await refusing();
  for (const reasons of [['first', 'last'], []]) {
    disconnect('agent-1');
    await clock.advance(1_000);
    for (const reason of reasons) refuse(reason);
    reconnect('agent-1');
    await clock.advance(1_000);
    expect(refusals()).toEqual(['last']);
  }
});

test('a node that shuts down drains its pods', async () => {
  const { clock, agent, pod, drain } = await running();
  await clock.until((agent as ManagedAgent).suspend('regular'));
  expect(drain.mock.calls).toEqual([[pod.metadata.uid, { withinMs: 3_000 }]]);
});
