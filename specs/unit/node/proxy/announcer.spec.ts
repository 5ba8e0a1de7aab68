// A node announces the load balancer IPs that are assigned to it, for as long as it is connected to the cluster.
import { AGENT_LIMITS } from '../../../../actors/node/agent/limits.ts';
import { LIVENESS } from '../../../../actors/node/liveness.ts';
import { ADDRESS_LIFETIME_SECONDS } from '../../../../actors/node/ports/announced-addresses.ts';
import { MemoryAnnouncedAddresses } from '../../../../drivers/network/memory-announced-addresses.ts';
import { agentFixture } from '../../../support/fake-host.ts';

const { disconnectThresholdMs, reconnectGraceMs, heartbeatMs, rulesCheckMs, addressAttempts } = AGENT_LIMITS;

const balancer = (name: string, announcedBy: string | undefined, ...ips: string[]) =>
  ({
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name, namespace: 'default' },
    spec: { type: 'LoadBalancer', ports: [{ port: 80 }] },
    status: { loadBalancer: { announcedBy, ingress: ips.map((ip) => ({ ip })) } },
  }) as never;

async function setup() {
  const fixture = agentFixture();
  const announcedAddresses = new MemoryAnnouncedAddresses();
  const start = async () => {
    const agent = await fixture.start({ announcedAddresses });
    await fixture.clock.until(agent.ready);
    return agent;
  };
  fixture.host.setServiceObject(balancer('one', 'n1', '192.0.2.7', 'no address'));
  fixture.host.setServiceObject(balancer('two', 'n2', '192.0.2.8'));
  return { ...fixture, announcedAddresses, start };
}

test('announces only its assigned IPs, and follows reassignments', async () => {
  const { clock, host, announcedAddresses, start } = await setup();
  const agent = await start();
  await clock.advance(reconnectGraceMs);
  expect(announcedAddresses.announced).toEqual(['192.0.2.7']);
  host.setServiceObject(balancer('two', 'n1', '192.0.2.8'));
  await clock.advance(10);
  expect(announcedAddresses.announced).toEqual(['192.0.2.7', '192.0.2.8']);
  host.setServiceObject(balancer('one', 'n3', '192.0.2.7'));
  await clock.advance(10);
  expect(announcedAddresses.announced).toEqual(['192.0.2.8']);
  await agent.stop({ leavePods: true });
  expect([announcedAddresses.announced, clock.armed]).toEqual([['192.0.2.8'], 0]);
});

test('restores an address that another program removed', async () => {
  const { clock, announcedAddresses, start } = await setup();
  const agent = await start();
  await clock.advance(reconnectGraceMs);
  announcedAddresses.announced = [];
  await clock.advance(rulesCheckMs);
  expect(announcedAddresses.announced).toEqual(['192.0.2.7']);
  await agent.stop({ leavePods: true });
  expect(clock.armed).toBe(0);
});

test("a crashed agent's addresses expire before failover, but outlast a restart", () => {
  const heldMs = ADDRESS_LIFETIME_SECONDS * 1_000;
  expect(heldMs).toBeLessThan(LIVENESS.silentMs - heartbeatMs);
  expect(heldMs).toBeGreaterThan(2 * rulesCheckMs + reconnectGraceMs);
});

test('releases its addresses during a long partition, and restores those still assigned to it afterwards', async () => {
  const { clock, host, announcedAddresses, start, disconnect: partition, reconnect: heal } = await setup();
  host.setServiceObject(balancer('two', 'n1', '192.0.2.8'));
  const agent = await start();
  await clock.advance(reconnectGraceMs);
  partition('agent-1');
  await clock.advance(disconnectThresholdMs - 1_000);
  heal('agent-1');
  await clock.advance(disconnectThresholdMs);
  expect(announcedAddresses.announced).toHaveLength(2);
  partition('agent-1');
  await clock.advance(disconnectThresholdMs);
  expect(announcedAddresses.announced).toEqual([]);
  host.setServiceObject(balancer('one', 'n2', '192.0.2.7'));
  const reconcile = jest.spyOn(announcedAddresses, 'reconcile');
  heal('agent-1');
  await clock.advance(20_000);
  expect(announcedAddresses.announced).toEqual(['192.0.2.8']);
  expect(reconcile.mock.calls.flat(2)).not.toContain('192.0.2.7');
  await agent.stop({ leavePods: true });
});

test('a restarted agent keeps its addresses until it has synced the assignments', async () => {
  const { clock, host, announcedAddresses, start } = await setup();
  const first = await start();
  await clock.advance(10_000);
  await first.stop({ leavePods: true });
  host.setServiceObject(balancer('one', 'n2', '192.0.2.7'));
  const reconcile = jest.spyOn(announcedAddresses, 'reconcile');
  const second = await start();
  await clock.advance(reconnectGraceMs - 500);
  expect(announcedAddresses.announced).toEqual(['192.0.2.7']);
  await clock.advance(1_000);
  expect(reconcile.mock.calls).toEqual([[[]]]);
  await second.stop({ leavePods: true });
});

describe('when the machine cannot add an address', () => {
  async function setupFailing() {
    const fixture = await setup();
    const { clock, host, announcedAddresses } = fixture;
    const condition = () => {
      const { conditions } = host.nodeReports.at(-1).status;
      return conditions.find(({ type }: { type: string }) => type === 'LoadBalancersUnavailable');
    };
    const agent = await fixture.start();
    await clock.advance(reconnectGraceMs);
    announcedAddresses.failure = 'no link';
    const reconcile = jest.spyOn(announcedAddresses, 'reconcile');
    const stop = async () => {
      await agent.stop({ leavePods: true });
      expect(clock.armed).toBe(0);
    };
    return { ...fixture, condition, reconcile, stop };
  }

  test('records a Service Event and a node condition after a few attempts, and clears the condition on success', async () => {
    const { clock, host, recordedEvents, announcedAddresses, condition, reconcile, stop } =
      await setupFailing();
    host.setServiceObject(balancer('two', 'n1', '192.0.2.8'));
    await clock.advance(10);
    expect([reconcile.mock.calls.length, condition()]).toEqual([1, undefined]);
    await clock.advance(20_000);
    expect(reconcile.mock.calls.length).toBeGreaterThan(addressAttempts);
    expect(condition()).toMatchObject({ status: 'True', reason: 'AddressesRefused', message: 'no link' });
    const message = 'Node n1 cannot announce 192.0.2.8: no link';
    expect(recordedEvents.filter(({ name }) => name === 'two')).toEqual([
      { name: 'two', reason: 'AddressNotAnnounced', message },
    ]);
    announcedAddresses.failure = undefined;
    await clock.advance(rulesCheckMs);
    expect(condition()).toMatchObject({ status: 'False', reason: 'AddressesKept' });
    expect(announcedAddresses.announced).toEqual(['192.0.2.7', '192.0.2.8']);
    await stop();
  });

  test('releases reassigned addresses immediately, and recovers even with none assigned', async () => {
    const { clock, host, announcedAddresses, condition, stop } = await setupFailing();
    host.setServiceObject(balancer('two', 'n1', '192.0.2.8'));
    await clock.advance(60_000);
    host.setServiceObject(balancer('one', 'n2', '192.0.2.7'));
    host.setServiceObject(balancer('two', 'n2', '192.0.2.8'));
    await clock.advance(10);
    expect(announcedAddresses.announced).toEqual([]);
    await clock.advance(60_000);
    expect(condition()).toMatchObject({ status: 'True', message: 'no link' });
    announcedAddresses.failure = undefined;
    await clock.advance(rulesCheckMs);
    expect([condition().status, announcedAddresses.announced]).toEqual(['False', []]);
    await stop();
  });
});
