// The agent's cluster DNS server: its address, endpoint changes, an unreachable cluster, and a port that is in use.
import { MemoryDnsSockets } from '../../../../drivers/dns/memory-sockets.ts';
import type { KubeObject } from '../../../../schemas/object.ts';
import { resolveService } from '../../../support/dns.ts';
import { type AgentFixture, agentFixture, aPod } from '../../../support/fake-host.ts';
import { sliceOf } from '../../../support/fake-service-view.ts';

const SERVER_ADDRESS = { address: '10.244.1.1', port: 53 };
const service = (name: string, spec: object) =>
  ({ apiVersion: 'v1', kind: 'Service', metadata: { name, namespace: 'default' }, spec }) as KubeObject;

let fixture: AgentFixture;
let sockets: MemoryDnsSockets;

beforeEach(() => {
  fixture = agentFixture();
  sockets = new MemoryDnsSockets(fixture.clock);
});

async function started(more: object = {}) {
  const agent = await fixture.start({ names: sockets, ...more });
  await fixture.clock.until(agent.ready);
  await fixture.clock.advance(10);
  return agent;
}

const addresses = (name: string) =>
  fixture.clock.until(resolveService(sockets, SERVER_ADDRESS.address, name));

test("pods get the node's bridge address as their nameserver, and it follows endpoint changes", async () => {
  const { clock, host, runtime } = fixture;
  host.setServiceObject(service('db', { clusterIP: 'None' }));
  const runSandbox = jest.spyOn(runtime, 'runPodSandbox');
  const agent = await started();
  await clock.until(host.run(aPod('web')));
  await clock.advance(500);
  expect(runSandbox.mock.calls[0]![0].dns).toEqual({
    servers: ['10.244.1.1'],
    searches: ['default.svc.cluster.local', 'svc.cluster.local', 'cluster.local'],
    options: ['ndots:5'],
  });
  expect(await addresses('db.default')).toEqual([]);
  host.setServiceObject(sliceOf('db', ['10.244.1.5']));
  await clock.advance(1);
  expect(await addresses('db.default')).toEqual(['10.244.1.5']);
  host.setServiceObject(sliceOf('db', [{ addresses: ['10.244.1.5'], conditions: { ready: false } }]));
  await clock.advance(1);
  expect(await addresses('db.default')).toEqual([]);
  await agent.stop({ leavePods: true });
  expect(clock.armed).toBe(0);
});

test('keeps resolving names while the cluster is unreachable, even after an agent restart', async () => {
  const { clock, host } = fixture;
  host.setServiceObject(service('web', { clusterIP: '10.96.0.7' }));
  const agent = await started();
  await clock.advance(3_000);
  fixture.disconnect('agent-1');
  await clock.advance(60_000);
  expect(await addresses('web.default')).toEqual(['10.96.0.7']);
  await agent.stop({ leavePods: true });
  fixture.disconnect('agent-2');
  const next = await fixture.start({ names: sockets });
  await clock.advance(2_000);
  expect(await addresses('web.default')).toEqual(['10.96.0.7']);
  await next.stop({ leavePods: true });
});

test('reports one Event and a condition if the port is in use, and serves DNS once it is free', async () => {
  const { clock, host, recordedEvents } = fixture;
  host.setServiceObject(service('web', { clusterIP: '10.96.0.7' }));
  const other = await sockets.listen(SERVER_ADDRESS, async () => undefined);
  const agent = await started();
  await clock.advance(60_000);
  const message = 'Cannot serve cluster DNS: cannot listen on 10.244.1.1:53: address already in use';
  expect(recordedEvents).toEqual([{ reason: 'NameServerFailed', message, name: 'n1' }]);
  const condition = () =>
    host.nodeReports.at(-1).status.conditions.find((one: any) => one.type === 'DNSUnavailable');
  expect(condition()).toMatchObject({ status: 'True', message: expect.stringContaining('already in use') });
  await other.close();
  await clock.advance(31_000);
  expect(condition()).toMatchObject({ status: 'False' });
  expect(await addresses('web.default')).toEqual(['10.96.0.7']);
  await agent.stop({ leavePods: true });
});
