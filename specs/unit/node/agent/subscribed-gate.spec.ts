// The readiness gate for NATS subscriptions, on an agent whose proxy the spec plays.
import { subscribedGateOf } from '../../../../actors/node/agent/pod/subscribed-gates.ts';
import { SUBSCRIBED } from '../../../../schemas/pod/subscribed-gate.ts';
import { HAS_NATS_IDENTITY } from '../../../../schemas/protocols/nats-identity.ts';
import type { PodTraffic } from '../../../../schemas/protocols/nats-traffic.ts';
import { agentFixture, aPod } from '../../../support/fake-host.ts';
import { consumer, podTraffic, subscription } from '../../../support/scripted-traffic.ts';

const SERVING = { subscriptions: [subscription('prices.get')] };

async function gated() {
  const run = ({ attempt }: { attempt: number }) =>
    attempt === 0 ? { exitAfterMs: 100_000, exitCode: 1 } : {};
  const fixture = agentFixture({ runtime: { images: { nginx: { run } } } });
  const { clock, host } = fixture;
  const listeners = new Set<(uid: string) => void>();
  let counted = podTraffic();
  const natsRelay = {
    urlForPods: async (url: string) => url,
    traffic: jest.fn(async () => new Map([['uid-web', counted]])),
    onSubscribed(listener: (uid: string) => void) {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
  };
  const start = async () => {
    const agent = await fixture.start({ natsRelay });
    await clock.until(agent.ready);
    return agent;
  };
  const agent = await start();
  const pod = aPod('web', {}, { readinessGates: [{ conditionType: SUBSCRIBED }] });
  // The fake host signs no credential, and such a pod starts without one.
  const annotations = { [HAS_NATS_IDENTITY]: 'unknown' };
  await clock.until(host.run({ ...pod, metadata: { ...pod.metadata, annotations } }));
  await clock.advance(30_000);
  const gateIn = ({ status }: any) => status.conditions.find(({ type }: any) => type === SUBSCRIBED).status;
  const gate = () => gateIn(host.lastReportOf('web'));
  const count = async (traffic: Partial<PodTraffic>) => {
    counted = podTraffic(traffic);
    for (const listener of listeners) listener('uid-web');
    await clock.advance(20);
    return gate();
  };
  return { ...fixture, agent, start, natsRelay, gate, gateIn, count };
}

test.each([
  ['a subscription', SERVING],
  ['a pull', { consumers: [consumer('ORDERS/booker')] }],
])('the gate opens at once for %s, and not for what a program does before', async (_, traffic) => {
  const { count } = await gated();
  const early = {
    subscriptions: [subscription('$SRV.PING'), subscription('refused', { isOpen: false })],
    consumers: [consumer('KV_settings/watch')],
  };
  expect(await count(early)).toBe('False');
  expect(await count(traffic)).toBe('True');
});

test('it stays open through a reconnect and a restart of the agent, and closes when the container restarts', async () => {
  const { count, gate, gateIn, agent, start, host, clock, natsRelay } = await gated();
  await count(SERVING);
  const reported = host.reports.length;
  natsRelay.traffic.mockClear();
  await count({});
  await agent.stop({ leavePods: true });
  await start();
  await clock.advance(10_000);
  expect([...new Set(host.reports.slice(reported).map(gateIn))]).toEqual(['True']);
  expect(natsRelay.traffic).not.toHaveBeenCalled();

  await clock.advance(150_000);
  expect(host.lastReportOf('web').status.containerStatuses![0]).toMatchObject({
    restartCount: 1,
    ready: true,
  });
  expect(gate()).toBe('False');
  expect(await count(SERVING)).toBe('True');
});

test('the gate opens although the notice of the proxy was lost', async () => {
  const { gate, clock, natsRelay } = await gated();
  natsRelay.traffic.mockResolvedValue(new Map([['uid-web', podTraffic(SERVING)]]));
  await clock.advance(5_100);
  expect(gate()).toBe('True');
});

test.each([
  [false, 'true', 'NotIsolated'],
  [true, 'true', 'NotSubscribed'],
  [true, 'false', 'NotSubscribed'],
  [undefined, 'false', 'NotIsolated'],
])('a pod that uses the proxy (%s) with isolated: %s has the reason %s', (isIsolated, declared, reason) => {
  const pod = aPod('web', {}, { readinessGates: [{ conditionType: SUBSCRIBED }] });
  const annotations = { [HAS_NATS_IDENTITY]: 'true', 'nats.troupe.dev/isolated': declared };
  const worker: any = {
    pod: { ...pod, metadata: { annotations } },
    node: { natsIdentities: {} },
    checkpoint: {},
    volumes: { natsIdentity: { isIsolated } },
    runningContainerId: () => 'id',
  };
  expect(subscribedGateOf(worker)?.reason).toBe(reason);
});

test('a failed reading is repeated', async () => {
  const { count, gate, clock, natsRelay } = await gated();
  natsRelay.traffic.mockRejectedValueOnce(new Error('the proxy does not run'));
  expect(await count(SERVING)).toBe('False');
  await clock.advance(1_100);
  expect(gate()).toBe('True');
});
